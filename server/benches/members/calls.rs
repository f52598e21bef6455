//! Single calls to a member, none of which waits for ever.

use std::time::Duration;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_api::etcdserverpb::maintenance_client::MaintenanceClient;
use mettle_server::transport::Channel;
use tokio::time::timeout;
use tonic::{Response, Status};

/// How long a call may take.
pub(crate) const PATIENCE: Duration = Duration::from_mins(1);
/// No lease runs out while it is measured (s).
pub(crate) const TTL: i64 = 3600;

/// The answer to a call, or why none came in time.
pub(crate) async fn within<T>(
    limit: Duration,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, String> {
    match timeout(limit, Box::pin(call)).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) => Err(format!("{:?}: {}", status.code(), status.message())),
        Err(_) => Err(format!("no answer within {} s", limit.as_secs())),
    }
}

/// The answer to a call that must not fail.
pub(crate) async fn answer<T>(call: impl Future<Output = Result<Response<T>, Status>>) -> T {
    within(PATIENCE, Box::pin(call)).await.unwrap_or_else(|why| panic!("{why}"))
}

pub(crate) async fn status(channel: Channel) -> Result<pb::StatusResponse, String> {
    let mut maintenance = MaintenanceClient::new(channel);
    within(PATIENCE, maintenance.status(pb::StatusRequest {})).await
}

/// Asks for a lease, which nobody gives back; answers its id.
pub(crate) async fn grant(client: &mut LeaseClient<Channel>) -> i64 {
    let lease = answer(client.lease_grant(pb::LeaseGrantRequest { ttl: TTL, id: 0 })).await;
    assert_eq!((lease.ttl, lease.error.as_str()), (TTL, ""), "a lease as it was asked for");
    lease.id
}

/// The revision that a member has applied.
pub(crate) async fn revision(channel: Channel) -> Result<i64, String> {
    Ok(status(channel).await?.header.unwrap().revision)
}

/// Compacts at the current revision. A physical compaction is answered when the old records are removed.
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
