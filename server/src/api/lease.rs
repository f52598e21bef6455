//! The Lease service: grant, revoke, keep-alive, time-to-live and list.

mod keep_alive;

use std::pin::Pin;

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use mettle_api::etcdserverpb::lease_server;
use mettle_api::{Call, etcdserverpb as pb};
use mettle_core::command::{AuthError, LeaseGrant, LeaseRevoke};
use mettle_core::node::Handle;
use tokio_stream::Stream;
use tonic::{Request, Response, Status, Streaming};

use super::access::{Credentials, Permit, authorize, open};
use super::response::{header, read};
use super::{Refusal, require_leader};
use crate::{planted, probe};
use keep_alive::KeepAliveBatcher;

/// Maximum lease TTL, in seconds.
///
/// # Source
/// etcd `lease/lessor.go`, `MaxLeaseTTL`.
const TTL_MAX: i64 = 9_000_000_000;

/// The Lease service of a member.
pub(super) struct Lease {
    node: Handle,
    piles: KeepAliveBatcher,
}

impl Lease {
    pub(super) fn new(node: Handle) -> Self {
        Lease { node, piles: KeepAliveBatcher::new() }
    }

    /// Waits for a read index, so that the local store has the current keys of every lease.
    async fn sync_leases(&self) -> Result<(), Refusal> {
        if planted!("lease_keys_read_locally") {
            return Ok(());
        }
        self.node.read_index().await?;
        Ok(())
    }
}

/// Grants a lease, and returns it with the store's revision. If `id` is 0, picks a random one.
pub(super) async fn grant(
    node: &Handle,
    permit: &Permit<'_>,
    id: i64,
    ttl: i64,
) -> Result<(LeaseGrant, i64), Refusal> {
    let ttl = ttl.max(min_ttl(node.config().election_timeout));
    loop {
        let entropy = &node.platform().entropy;
        let picked = if id == 0 { (entropy.next_u64() >> 1).max(1) as i64 } else { id };
        let lease = LeaseGrant { id: picked, ttl };
        match permit.propose(lease).await {
            Err(Refusal::LeaseExists) if id == 0 => {}
            granted => return Ok((lease, granted?.revision)),
        }
    }
}

/// Handles one keep-alive request. The response has TTL 0 if the lease does not exist.
async fn renewal(
    node: Handle,
    credentials: Credentials,
    asked: Result<pb::LeaseKeepAliveRequest, Status>,
) -> Result<pb::LeaseKeepAliveResponse, Status> {
    let request = asked?;
    let requested_ns = probe::true_time_ns();
    authorize(&node, &credentials, Call::LeaseKeepAlive(&request)).await?;
    let id = request.id;
    // Read the revision before renewing, as etcd does: a later revision might already include the lease's revocation.
    let revision = node.store().revision();
    let time = node.lease_time(id, true).await.map_err(Refusal::from)?;
    let ttl = time.map_or(0, |time| time.granted);
    probe::storage(probe::StorageEvent::LeaseRenewed { id, ttl, requested_ns });
    let header = Some(header(&node, revision));
    Ok(pb::LeaseKeepAliveResponse { header, id, ttl })
}

#[tonic::async_trait]
impl lease_server::Lease for Lease {
    async fn lease_grant(
        &self,
        request: Request<pb::LeaseGrantRequest>,
    ) -> Result<Response<pb::LeaseGrantResponse>, Status> {
        let (credentials, request) = open(request);
        let permit = authorize(&self.node, &credentials, Call::LeaseGrant(&request)).await?;
        let pb::LeaseGrantRequest { ttl, id } = request;
        if ttl > TTL_MAX {
            return Err(Refusal::LeaseTooLong.into());
        }
        let (LeaseGrant { id, ttl }, revision) = grant(&self.node, &permit, id, ttl).await?;
        let header = Some(header(&self.node, revision));
        Ok(Response::new(pb::LeaseGrantResponse { header, id, ttl, error: String::new() }))
    }

    async fn lease_revoke(
        &self,
        request: Request<pb::LeaseRevokeRequest>,
    ) -> Result<Response<pb::LeaseRevokeResponse>, Status> {
        let (credentials, request) = open(request);
        let mut permit = authorize(&self.node, &credentials, Call::LeaseRevoke(&request)).await?;
        let id = request.id;
        // As in etcd, the age of a signed token matters only if a key's permission must be checked.
        if permit.access().current_user() == Err(AuthError::OldRevision) {
            self.sync_leases().await?;
            if permit.access().admin().is_ok()
                || read(&self.node, move |store| store.lease_keys(id).map(Ok)).await?.is_empty()
            {
                permit.ignore_age();
            }
        }
        let header = Some(header(&self.node, permit.propose(LeaseRevoke { id }).await?));
        Ok(Response::new(pb::LeaseRevokeResponse { header }))
    }

    type LeaseKeepAliveStream =
        Pin<Box<dyn Stream<Item = Result<pb::LeaseKeepAliveResponse, Status>> + Send>>;

    /// Responds to keep-alives in order. With `hasleader`, the stream ends when the cluster loses its leader.
    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<pb::LeaseKeepAliveRequest>>,
    ) -> Result<Response<Self::LeaseKeepAliveStream>, Status> {
        let node = self.node.clone();
        let needs_leader = require_leader::asks(request.metadata().as_ref());
        let (credentials, requests) = open(request);
        let meters = node.meters().clone();
        let requests = requests.inspect_err(move |error| {
            meters.readings.streams.keep_alive_receive_failures.count(error);
        });
        let answer = move |asked| renewal(node.clone(), credentials.clone(), asked);
        let answers = self.piles.clone().answers(requests, answer);
        Ok(Response::new(require_leader::guard(&self.node, needs_leader, answers)))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<pb::LeaseTimeToLiveRequest>,
    ) -> Result<Response<pb::LeaseTimeToLiveResponse>, Status> {
        let (credentials, request) = open(request);
        let permit = authorize(&self.node, &credentials, Call::LeaseTimeToLive(&request)).await?;
        let pb::LeaseTimeToLiveRequest { id, keys } = request;
        let time = self.node.lease_time(id, false).await.map_err(Refusal::from)?;
        // The TTL comes from the leader, and the keys from the local store.
        self.sync_leases().await?;
        let store = self.node.store();
        let header = Some(header(&self.node, store.revision()));
        // The lease may have been revoked since the leader responded, at or before the header's revision.
        let exists = time.is_some() && store.lease(id).is_some();
        let exists = if planted!("lease_keys_read_locally") { true } else { exists };
        let Some(time) = time.filter(|_| exists) else {
            let gone = pb::LeaseTimeToLiveResponse { header, id, ttl: -1, ..Default::default() };
            return Ok(Response::new(gone));
        };
        let keys: Vec<Bytes> = if keys {
            read(&self.node, move |store| store.lease_keys(id).map(Ok)).await?
        } else {
            vec![]
        };
        let permit = permit.confirm(Call::LeaseTimeToLive(&request)).await?;
        let checked = &keys[..];
        let checked = if planted!("lease_keys_need_no_read") { &[] } else { checked };
        permit.access().read_all(checked).map_err(Refusal::from)?;
        let ttl = time.left.as_secs() as i64;
        let granted_ttl = time.granted;
        Ok(Response::new(pb::LeaseTimeToLiveResponse { header, id, ttl, granted_ttl, keys }))
    }

    async fn lease_leases(
        &self,
        request: Request<pb::LeaseLeasesRequest>,
    ) -> Result<Response<pb::LeaseLeasesResponse>, Status> {
        let (credentials, request) = open(request);
        authorize(&self.node, &credentials, Call::LeaseLeases(&request)).await?;
        // Served from the local store without a read index, as in etcd.
        let store = self.node.store();
        let leases = store.leases().into_keys().map(|id| pb::LeaseStatus { id }).collect();
        let header = Some(header(&self.node, store.revision()));
        Ok(Response::new(pb::LeaseLeasesResponse { header, leases }))
    }
}

/// Returns 1.5 election timeouts in seconds, rounded up, so that a lease survives an election (etcd `server.go`,
/// `minTTL`).
fn min_ttl(election_timeout: std::time::Duration) -> i64 {
    (election_timeout * 3 / 2).as_nanos().div_ceil(1_000_000_000) as i64
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    #[test]
    fn the_minimum_ttl_is_rounded_up() {
        let ttls = [666, 667, 1000, 2000].map(|ms| super::min_ttl(Duration::from_millis(ms)));
        assert_eq!(ttls, [1, 2, 2, 3]);
    }
}
