//! gRPC health knows the services that a member serves to clients, and no others.

use mettle_api::health::HealthCheckRequest;
use mettle_api::health::health_check_response::ServingStatus;
use mettle_api::health::health_client::HealthClient;
use prost_reflect::DescriptorPool;
use tonic::Code;

use super::ranges::serve;

#[test]
#[tokio::main(flavor = "current_thread")]
async fn health_answers_for_the_whole_and_for_each_service() {
    serve("health-by-name", async |channel| {
        let mut client = HealthClient::new(channel);
        let protos = DescriptorPool::decode(mettle_api::DESCRIPTORS).unwrap();
        let (of_peers, mut known): (Vec<String>, Vec<String>) = protos
            .services()
            .map(|service| service.full_name().to_owned())
            .partition(|name| name.starts_with("mettle.peer."));
        known.push(String::new());
        for service in known {
            let asked = HealthCheckRequest { service };
            let mut told = client.watch(asked.clone()).await.unwrap().into_inner();
            // A member that takes puts says so at its next tick.
            loop {
                match told.message().await.unwrap().unwrap().status() {
                    ServingStatus::Serving => break,
                    status => assert_eq!(status, ServingStatus::NotServing, "{asked:?}"),
                }
            }
            let checked = client.check(asked.clone()).await.unwrap().into_inner();
            assert_eq!(checked.status(), ServingStatus::Serving, "{asked:?}");
        }
        let others = ["KV", "etcdserverpb", "etcdserverpb.KV.Range"].map(str::to_owned);
        for service in of_peers.into_iter().chain(others) {
            let asked = HealthCheckRequest { service };
            let refused = client.check(asked.clone()).await.unwrap_err();
            assert_eq!(refused.code(), Code::NotFound, "{asked:?}");
            let mut told = client.watch(asked).await.unwrap().into_inner();
            let first = told.message().await.unwrap().unwrap();
            assert_eq!(first.status(), ServingStatus::ServiceUnknown);
        }
    })
    .await;
}
