//! Sends a request to a member and normalizes the response, so that two clusters can be compared.

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_server::transport::Channel;
use tonic::Status;

use super::calls::Call;
use super::maintenance::send_other;

/// A response without the cluster id, member id and term, which differ between clusters.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Reply {
    Range(pb::RangeResponse),
    Put(pb::PutResponse),
    DeleteRange(pb::DeleteRangeResponse),
    Txn(pb::TxnResponse),
    Compact(pb::CompactionResponse),
    Grant(pb::LeaseGrantResponse),
    Revoke(pb::LeaseRevokeResponse),
    Renew(pb::LeaseKeepAliveResponse),
    TimeLeft(pb::LeaseTimeToLiveResponse),
    Leases(pb::LeaseLeasesResponse),
    /// The summary of a membership or maintenance response.
    Summary(String),
    Rejected(i32, String),
    /// The responses to a sequence of related requests.
    Several(Vec<Reply>),
}

impl From<Status> for Reply {
    fn from(status: Status) -> Reply {
        Reply::Rejected(status.code().into(), status.message().to_owned())
    }
}

pub(super) fn strip_ids(header: &mut Option<pb::ResponseHeader>) {
    let header = header.as_mut().expect("every response has a header");
    assert!(header.cluster_id != 0 && header.member_id != 0 && header.raft_term != 0);
    *header = pb::ResponseHeader { revision: header.revision, ..Default::default() };
}

/// Sends a lease request. Reduces the remaining TTL to its sign, and sorts the lists in the response.
async fn send_lease_call(channel: &Channel, call: Call) -> Result<Reply, Status> {
    let mut client = LeaseClient::new(channel.clone());
    Ok(match call {
        Call::Grant(request) => {
            let mut reply = client.lease_grant(request).await?.into_inner();
            strip_ids(&mut reply.header);
            Reply::Grant(reply)
        }
        Call::Revoke(request) => {
            let mut reply = client.lease_revoke(request).await?.into_inner();
            strip_ids(&mut reply.header);
            Reply::Revoke(reply)
        }
        Call::Renew(request) => {
            let mut replies =
                client.lease_keep_alive(tokio_stream::once(request)).await?.into_inner();
            let mut reply = replies.message().await?.unwrap();
            strip_ids(&mut reply.header);
            Reply::Renew(reply)
        }
        Call::TimeLeft(request) => {
            let mut reply = client.lease_time_to_live(request).await?.into_inner();
            strip_ids(&mut reply.header);
            reply.ttl = reply.ttl.signum();
            reply.keys.sort();
            Reply::TimeLeft(reply)
        }
        Call::Leases(request) => {
            let mut reply = client.lease_leases(request).await?.into_inner();
            strip_ids(&mut reply.header);
            reply.leases.sort_by_key(|lease| lease.id);
            Reply::Leases(reply)
        }
        other => unreachable!("{other:?} is not a lease request"),
    })
}

/// Sends `call` and returns the normalized response.
pub(super) async fn send_call(channel: &Channel, call: Call) -> Reply {
    let mut client = KvClient::new(channel.clone());
    macro_rules! reply {
        ($method:ident, $request:ident, $kind:ident) => {
            client.$method($request).await.map(|response| {
                let mut response = response.into_inner();
                strip_ids(&mut response.header);
                Reply::$kind(response)
            })
        };
    }
    let reply = match call {
        Call::Range(request) => reply!(range, request, Range),
        Call::Put(request) => reply!(put, request, Put),
        Call::DeleteRange(request) => reply!(delete_range, request, DeleteRange),
        Call::Txn(request) => reply!(txn, request, Txn),
        Call::Compact(request) => reply!(compact, request, Compact),
        Call::Other(other) => return Box::pin(send_other(channel, other)).await,
        lease => send_lease_call(channel, lease).await,
    };
    reply.unwrap_or_else(Reply::from)
}
