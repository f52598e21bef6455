//! Tests gRPC reflection as grpcurl uses it: a client without proto files lists, describes and calls services.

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

const SERVICES: [&str; 11] = [
    "etcdserverpb.Auth",
    "etcdserverpb.Cluster",
    "etcdserverpb.KV",
    "etcdserverpb.Lease",
    "etcdserverpb.Maintenance",
    "etcdserverpb.Watch",
    "grpc.health.v1.Health",
    "grpc.reflection.v1.ServerReflection",
    "grpc.reflection.v1alpha.ServerReflection",
    "v3electionpb.Election",
    "v3lockpb.Lock",
];

/// Sends all requests on one stream and returns the responses.
async fn exchange(channel: &Channel, queries: Vec<MessageRequest>) -> Vec<MessageResponse> {
    let request =
        |query| v1::ServerReflectionRequest { host: String::new(), message_request: Some(query) };
    let requests: Vec<_> = queries.into_iter().map(request).collect();
    let mut client = ServerReflectionClient::new(channel.clone());
    let replies = client.server_reflection_info(tokio_stream::iter(requests)).await;
    let (mut replies, mut responses) = (replies.unwrap().into_inner(), Vec::new());
    while let Some(response) = replies.message().await.unwrap() {
        responses.push(response.message_response.unwrap());
    }
    responses
}

fn symbol(name: &str) -> MessageRequest {
    MessageRequest::FileContainingSymbol(name.to_owned())
}

/// Decodes the file descriptors in a response. Panics if an import is missing.
fn protos(response: &MessageResponse) -> DescriptorPool {
    let MessageResponse::FileDescriptorResponse(files) = response else { panic!("{response:?}") };
    let files = files.file_descriptor_proto.iter();
    let file = files.map(|bytes| FileDescriptorProto::decode(bytes.as_slice()).unwrap()).collect();
    DescriptorPool::from_file_descriptor_set(FileDescriptorSet { file }).unwrap()
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_client_without_protos_lists_describes_and_calls() {
    serve("reflection", async |channel| {
        let listed = exchange(&channel, vec![MessageRequest::ListServices(String::new())]).await;
        let MessageResponse::ListServicesResponse(list) = &listed[0] else { panic!("{listed:?}") };
        let mut names: Vec<&str> = list.service.iter().map(|it| it.name.as_str()).collect();
        names.sort_unstable();
        assert_eq!(names, SERVICES);
        let described = exchange(&channel, SERVICES.map(symbol).into()).await;
        assert_eq!(described.len(), SERVICES.len());
        for (name, response) in SERVICES.into_iter().zip(&described) {
            assert!(protos(response).get_service_by_name(name).is_some(), "{name}");
        }

        let replies = exchange(&channel, vec![symbol("grpc.health.v1.Health.List")]).await;
        let health = protos(&replies[0]).get_service_by_name("grpc.health.v1.Health").unwrap();
        assert!(health.methods().any(|method| method.name() == "List"));

        let replies = exchange(&channel, vec![symbol("etcdserverpb.KV.Range")]).await;
        let kind = protos(&replies[0]).get_message_by_name("etcdserverpb.RangeRequest").unwrap();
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
async fn an_unknown_name_gets_an_error_and_the_stream_continues() {
    serve("reflection-unknown", async |channel| {
        let file = |name: &str| MessageRequest::FileByFilename(name.to_owned());
        let queries = vec![
            symbol("etcdserverpb.KV.Nothing"),
            file("mettle/peer/v1/peer.proto"),
            file("mvccpb/kv.proto"),
        ];
        let replies = exchange(&channel, queries).await;
        for response in &replies[..2] {
            let MessageResponse::ErrorResponse(error) = response else { panic!("{response:?}") };
            assert_eq!(Code::from(error.error_code), Code::NotFound);
        }
        assert!(protos(&replies[2]).get_message_by_name("mvccpb.KeyValue").is_some());
    })
    .await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn v1alpha_is_served_too() {
    use v1alpha::server_reflection_client::ServerReflectionClient;
    use v1alpha::server_reflection_request::MessageRequest;
    use v1alpha::server_reflection_response::MessageResponse;

    serve("reflection-alpha", async |channel| {
        let message_request = Some(MessageRequest::ListServices(String::new()));
        let query = v1alpha::ServerReflectionRequest { host: String::new(), message_request };
        let mut client = ServerReflectionClient::new(channel);
        let replies = client.server_reflection_info(tokio_stream::once(query)).await;
        let replies =
            replies.unwrap().into_inner().message().await.unwrap().unwrap().message_response;
        let Some(MessageResponse::ListServicesResponse(list)) = replies else {
            panic!("{replies:?}")
        };
        let mut names: Vec<&str> = list.service.iter().map(|it| it.name.as_str()).collect();
        names.sort_unstable();
        assert_eq!(names, SERVICES);
    })
    .await;
}
