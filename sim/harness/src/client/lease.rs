//! Lease RPCs. Each keep-alive uses its own stream, with one request and one response.

use std::time::Duration;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_checker::history::{
    Blob, LeaseGrantResponse, LeaseKeepAliveResponse, LeaseLeasesResponse, LeaseRevokeResponse,
    LeaseStatus, LeaseTimeToLiveResponse, Request, Response,
};
use mettle_platform::hook::ALTERED_ID;
use mettle_platform::transport::Dial;
use tonic::Status;

use super::from_wire::header;
use super::{Converted, opened, timed};

/// Sends a lease request, and returns the response and the connection that it arrived on.
pub(super) async fn send(
    channel: Converted,
    request: &Request,
    deadline: Duration,
) -> Result<(Response, Dial), Status> {
    let mut leases = LeaseClient::new(channel);
    Ok(match request {
        Request::LeaseGrant(grant) => {
            let asked = pb::LeaseGrantRequest { id: grant.id, ttl: grant.ttl };
            let (answer, dial) = opened(leases.lease_grant(timed(asked, deadline)).await?);
            let pb::LeaseGrantResponse { header: said, id, ttl, .. } = answer;
            (Response::LeaseGrant(LeaseGrantResponse { header: said.map(header), id, ttl }), dial)
        }
        Request::LeaseRevoke(lease) => {
            let asked = pb::LeaseRevokeRequest { id: lease.id };
            let (answer, dial) = opened(leases.lease_revoke(timed(asked, deadline)).await?);
            let header = answer.header.map(header);
            (Response::LeaseRevoke(LeaseRevokeResponse { header }), dial)
        }
        Request::LeaseKeepAlive(lease) => {
            let asked = tokio_stream::once(pb::LeaseKeepAliveRequest { id: lease.id });
            let (mut answers, dial) =
                opened(leases.lease_keep_alive(timed(asked, deadline)).await?);
            let ended = || Status::internal("the keep-alive stream ended without a response");
            let answer = answers.message().await?.ok_or_else(ended)?;
            let pb::LeaseKeepAliveResponse { header: said, id, ttl } = answer;
            let answer = LeaseKeepAliveResponse { header: said.map(header), id, ttl };
            (Response::LeaseKeepAlive(answer), dial)
        }
        Request::LeaseTimeToLive(lease) => {
            let asked = pb::LeaseTimeToLiveRequest { id: lease.id, keys: lease.keys };
            let (answer, dial) = opened(leases.lease_time_to_live(timed(asked, deadline)).await?);
            let pb::LeaseTimeToLiveResponse { header: said, id, ttl, granted_ttl, keys } = answer;
            let keys = keys.iter().map(|key| Blob::from(&key[..])).collect();
            let header = said.map(header);
            let answer = LeaseTimeToLiveResponse { header, id, ttl, granted_ttl, keys };
            (Response::LeaseTimeToLive(answer), dial)
        }
        Request::LeaseLeases(_) => {
            let asked = pb::LeaseLeasesRequest {};
            let (answer, dial) = opened(leases.lease_leases(timed(asked, deadline)).await?);
            // The fault `alter_state` adds this lease, and checks for itself that it disappears.
            let ids = answer
                .leases
                .iter()
                .map(|lease| lease.id)
                .filter(|id| *id != i64::from(ALTERED_ID));
            let leases = ids.map(|id| LeaseStatus { id }).collect();
            let header = answer.header.map(header);
            (Response::LeaseLeases(LeaseLeasesResponse { header, leases }), dial)
        }
        other => unreachable!("{} is not a lease request", other.op().name()),
    })
}
