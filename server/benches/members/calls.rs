//! Single RPCs with timeouts.

use std::time::Duration;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_api::etcdserverpb::maintenance_client::MaintenanceClient;
use mettle_server::transport::Channel;
use tokio::time::timeout;
use tonic::{Response, Status};

/// Default RPC timeout.
pub(crate) const RPC_TIMEOUT: Duration = Duration::from_mins(1);
/// Lease TTL in seconds, long enough that no lease expires during a benchmark.
pub(crate) const TTL: i64 = 3600;

/// Returns the response to `call`, or an error message if it fails or takes longer than `limit`.
pub(crate) async fn within<T>(
    limit: Duration,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, String> {
    match timeout(limit, Box::pin(call)).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) => Err(format!("{:?}: {}", status.code(), status.message())),
        Err(_) => Err(format!("no response within {} s", limit.as_secs())),
    }
}

/// Returns the response to `call`. Panics if it fails or times out.
pub(crate) async fn expect_ok<T>(call: impl Future<Output = Result<Response<T>, Status>>) -> T {
    within(RPC_TIMEOUT, Box::pin(call)).await.unwrap_or_else(|why| panic!("{why}"))
}

pub(crate) async fn status(channel: Channel) -> Result<pb::StatusResponse, String> {
    let mut maintenance = MaintenanceClient::new(channel);
    within(RPC_TIMEOUT, maintenance.status(pb::StatusRequest {})).await
}

/// Grants a lease and returns its id. The lease is never revoked.
pub(crate) async fn grant(client: &mut LeaseClient<Channel>) -> i64 {
    let lease = expect_ok(client.lease_grant(pb::LeaseGrantRequest { ttl: TTL, id: 0 })).await;
    assert_eq!((lease.ttl, lease.error.as_str()), (TTL, ""), "unexpected lease grant response");
    lease.id
}

/// Returns the member's current revision.
pub(crate) async fn revision(channel: Channel) -> Result<i64, String> {
    Ok(status(channel).await?.header.unwrap().revision)
}

/// Compacts at the current revision. A physical compaction returns only after the old records are removed.
pub(crate) async fn compact(
    channel: Channel,
    physical: bool,
    limit: Duration,
) -> Result<(), String> {
    let revision = revision(channel.clone()).await?;
    let mut kv = KvClient::new(channel);
    within(limit, kv.compact(pb::CompactionRequest { revision, physical })).await?;
    Ok(())
}
