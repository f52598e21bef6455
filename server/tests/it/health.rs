//! Tests that gRPC health checking covers exactly the services that a member serves to clients.

use mettle_api::health::health_check_response::ServingStatus;
use mettle_api::health::health_client::HealthClient;
use mettle_api::health::{HealthCheckRequest, HealthListRequest};
use prost_reflect::DescriptorPool;
use tonic::Code;

use super::ranges::serve;

#[test]
#[tokio::main(flavor = "current_thread")]
async fn health_covers_the_server_and_each_client_service() {
    serve("health-by-name", async |channel| {
        let mut client = HealthClient::new(channel);
        let protos = DescriptorPool::decode(mettle_api::DESCRIPTORS).unwrap();
        let (of_peers, mut known): (Vec<String>, Vec<String>) = protos
            .services()
            .map(|service| service.full_name().to_owned())
            .partition(|name| name.starts_with("mettle.peer."));
        known.push(String::new());
        for service in known {
            let request = HealthCheckRequest { service };
            let mut updates = client.watch(request.clone()).await.unwrap().into_inner();
            // The health status can lag behind the first successful put by one tick.
            loop {
                match updates.message().await.unwrap().unwrap().status() {
                    ServingStatus::Serving => break,
                    status => assert_eq!(status, ServingStatus::NotServing, "{request:?}"),
                }
            }
            let checked = client.check(request.clone()).await.unwrap().into_inner();
            assert_eq!(checked.status(), ServingStatus::Serving, "{request:?}");
            let listed = client.list(HealthListRequest::default()).await.unwrap().into_inner();
            assert_eq!(listed.statuses.get(&request.service), Some(&checked), "{request:?}");
        }
        let others = ["KV", "etcdserverpb", "etcdserverpb.KV.Range"].map(str::to_owned);
        for service in of_peers.into_iter().chain(others) {
            let request = HealthCheckRequest { service };
            let refused = client.check(request.clone()).await.unwrap_err();
            assert_eq!(refused.code(), Code::NotFound, "{request:?}");
            let listed = client.list(HealthListRequest::default()).await.unwrap().into_inner();
            assert_eq!(listed.statuses.get(&request.service), None);
            let mut updates = client.watch(request).await.unwrap().into_inner();
            let first = updates.message().await.unwrap().unwrap();
            assert_eq!(first.status(), ServingStatus::ServiceUnknown);
        }
    })
    .await;
}
