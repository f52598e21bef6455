//! Reflection, asked as grpcurl asks it: a client that has no protos lists, describes and calls.

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_server::transport::Channel;
use prost::Message as _;
use prost_reflect::prost_types::{FileDescriptorProto, FileDescriptorSet};
use prost_reflect::{DescriptorPool, DynamicMessage};
use tonic::Code;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;
use tonic_reflection::pb::{v1, v1alpha};

use super::ranges::serve;

const SERVICES: [&str; 9] = [
    "etcdserverpb.Auth",
    "etcdserverpb.Cluster",
    "etcdserverpb.KV",
    "etcdserverpb.Lease",
    "etcdserverpb.Maintenance",
    "etcdserverpb.Watch",
    "grpc.health.v1.Health",
    "grpc.reflection.v1.ServerReflection",
    "grpc.reflection.v1alpha.ServerReflection",
];

/// Asks all questions on one stream.
async fn ask(channel: &Channel, questions: Vec<MessageRequest>) -> Vec<MessageResponse> {
    let request =
        |asked| v1::ServerReflectionRequest { host: String::new(), message_request: Some(asked) };
    let requests: Vec<_> = questions.into_iter().map(request).collect();
    let mut client = ServerReflectionClient::new(channel.clone());
    let told = client.server_reflection_info(tokio_stream::iter(requests)).await;
    let (mut told, mut answers) = (told.unwrap().into_inner(), Vec::new());
    while let Some(answer) = told.message().await.unwrap() {
        answers.push(answer.message_response.unwrap());
    }
    answers
}

fn symbol(name: &str) -> MessageRequest {
    MessageRequest::FileContainingSymbol(name.to_owned())
}

/// The files of one answer, which must lack no import.
fn protos(answer: &MessageResponse) -> DescriptorPool {
    let MessageResponse::FileDescriptorResponse(files) = answer else { panic!("{answer:?}") };
    let files = files.file_descriptor_proto.iter();
    let file = files.map(|bytes| FileDescriptorProto::decode(bytes.as_slice()).unwrap()).collect();
    DescriptorPool::from_file_descriptor_set(FileDescriptorSet { file }).unwrap()
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_client_without_protos_lists_describes_and_calls() {
    serve("reflection", async |channel| {
        let listed = ask(&channel, vec![MessageRequest::ListServices(String::new())]).await;
        let MessageResponse::ListServicesResponse(list) = &listed[0] else { panic!("{listed:?}") };
        let names: Vec<&str> = list.service.iter().map(|service| service.name.as_str()).collect();
        assert_eq!(names, SERVICES);
        let described = ask(&channel, SERVICES.map(symbol).into()).await;
        assert_eq!(described.len(), SERVICES.len());
        for (name, answer) in SERVICES.into_iter().zip(&described) {
            assert!(protos(answer).get_service_by_name(name).is_some(), "{name}");
        }

        let told = ask(&channel, vec![symbol("etcdserverpb.KV.Range")]).await;
        let kind = protos(&told[0]).get_message_by_name("etcdserverpb.RangeRequest").unwrap();
        let mut json = serde_json::Deserializer::from_str(r#"{"key":"azAwMA=="}"#);
        let range = DynamicMessage::deserialize(kind, &mut json).unwrap();
        let range: pb::RangeRequest = range.transcode_to().unwrap();
        let found = KvClient::new(channel).range(range).await.unwrap().into_inner();
        assert_eq!(found.kvs[0].key, "k000");
    })
    .await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn an_unknown_name_is_answered_and_the_stream_goes_on() {
    serve("reflection-unknown", async |channel| {
        let file = |name: &str| MessageRequest::FileByFilename(name.to_owned());
        let questions = vec![
            symbol("etcdserverpb.KV.Nothing"),
            file("mettle/peer/v1/peer.proto"),
            file("mvccpb/kv.proto"),
        ];
        let told = ask(&channel, questions).await;
        for answer in &told[..2] {
            let MessageResponse::ErrorResponse(error) = answer else { panic!("{answer:?}") };
            assert_eq!(Code::from(error.error_code), Code::NotFound);
        }
        assert!(protos(&told[2]).get_message_by_name("mvccpb.KeyValue").is_some());
    })
    .await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn the_earlier_version_is_answered_too() {
    use v1alpha::server_reflection_client::ServerReflectionClient;
    use v1alpha::server_reflection_request::MessageRequest;
    use v1alpha::server_reflection_response::MessageResponse;

    serve("reflection-alpha", async |channel| {
        let message_request = Some(MessageRequest::ListServices(String::new()));
        let asked = v1alpha::ServerReflectionRequest { host: String::new(), message_request };
        let mut client = ServerReflectionClient::new(channel);
        let told = client.server_reflection_info(tokio_stream::once(asked)).await;
        let told = told.unwrap().into_inner().message().await.unwrap().unwrap().message_response;
        let Some(MessageResponse::ListServicesResponse(list)) = told else { panic!("{told:?}") };
        let names: Vec<&str> = list.service.iter().map(|service| service.name.as_str()).collect();
        assert_eq!(names, SERVICES);
    })
    .await;
}
