//! Lease RPCs. Each keep-alive uses its own stream, with one request and one response.

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_checker::history::{
    Blob, LeaseGrantResponse, LeaseKeepAliveResponse, LeaseLeasesResponse, LeaseRevokeResponse,
    LeaseStatus, LeaseTimeToLiveResponse, Request, Response,
};
use mettle_platform::hook::ALTERED_ID;
use tonic::Status;

use super::from_wire::header;
use super::{Converted, timed};

/// Sends a lease request.
pub(super) async fn send(
    channel: Converted,
    request: &Request,
    deadline_ns: u64,
) -> Result<tonic::Response<Response>, Status> {
    let mut leases = LeaseClient::new(channel);
    Ok(match request {
        Request::LeaseGrant(grant) => {
            let request = pb::LeaseGrantRequest { id: grant.id, ttl: grant.ttl };
            leases.lease_grant(timed(request, deadline_ns)).await?.map(granted)
        }
        Request::LeaseRevoke(lease) => {
            let request = pb::LeaseRevokeRequest { id: lease.id };
            leases.lease_revoke(timed(request, deadline_ns)).await?.map(revoked)
        }
        Request::LeaseKeepAlive(lease) => {
            let request = tokio_stream::once(pb::LeaseKeepAliveRequest { id: lease.id });
            let mut stream = leases.lease_keep_alive(timed(request, deadline_ns)).await?;
            let ended = || Status::internal("the keep-alive stream ended without a response");
            let first = stream.get_mut().message().await?.ok_or_else(ended)?;
            stream.map(|_| renewed(first))
        }
        Request::LeaseTimeToLive(lease) => {
            let request = pb::LeaseTimeToLiveRequest { id: lease.id, keys: lease.keys };
            leases.lease_time_to_live(timed(request, deadline_ns)).await?.map(time_to_live)
        }
        Request::LeaseLeases(_) => {
            leases.lease_leases(timed(pb::LeaseLeasesRequest {}, deadline_ns)).await?.map(listed)
        }
        other => unreachable!("{} is neither a key nor a lease request", other.op().name()),
    })
}

pub(super) fn granted(response: pb::LeaseGrantResponse) -> Response {
    let header = response.header.map(header);
    Response::LeaseGrant(LeaseGrantResponse { header, id: response.id, ttl: response.ttl })
}

pub(super) fn revoked(response: pb::LeaseRevokeResponse) -> Response {
    Response::LeaseRevoke(LeaseRevokeResponse { header: response.header.map(header) })
}

pub(super) fn renewed(response: pb::LeaseKeepAliveResponse) -> Response {
    let header = response.header.map(header);
    Response::LeaseKeepAlive(LeaseKeepAliveResponse { header, id: response.id, ttl: response.ttl })
}

fn time_to_live(response: pb::LeaseTimeToLiveResponse) -> Response {
    let pb::LeaseTimeToLiveResponse { id, ttl, granted_ttl, .. } = response;
    let keys = response.keys.iter().map(|key| Blob::from(&key[..])).collect();
    let header = response.header.map(header);
    Response::LeaseTimeToLive(LeaseTimeToLiveResponse { header, id, ttl, granted_ttl, keys })
}

fn listed(response: pb::LeaseLeasesResponse) -> Response {
    // The fault `alter_state` adds this lease, and checks for itself that it disappears.
    let leases = response.leases.iter().filter(|lease| lease.id != i64::from(ALTERED_ID));
    let leases = leases.map(|lease| LeaseStatus { id: lease.id }).collect();
    Response::LeaseLeases(LeaseLeasesResponse { header: response.header.map(header), leases })
}
