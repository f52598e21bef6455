//! Asks a member, and leaves out of its answers what differs between clusters.

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_server::transport::Channel;
use tonic::Status;

use super::calls::Call;
use super::others::ask_other;

/// An answer without what differs between clusters: who answered, and in which term.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Answer {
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
    /// What is told of members and upkeep.
    Told(String),
    Refused(i32, String),
    /// The answers to calls that belong together.
    Several(Vec<Answer>),
}

impl From<Status> for Answer {
    fn from(status: Status) -> Answer {
        Answer::Refused(status.code().into(), status.message().to_owned())
    }
}

pub(super) fn anonymous(header: &mut Option<pb::ResponseHeader>) {
    let header = header.as_mut().expect("every answer has a header");
    assert!(header.cluster_id != 0 && header.member_id != 0 && header.raft_term != 0);
    *header = pb::ResponseHeader { revision: header.revision, ..Default::default() };
}

/// Without the time that is left, and in one order.
async fn ask_of_leases(channel: &Channel, call: Call) -> Result<Answer, Status> {
    let mut client = LeaseClient::new(channel.clone());
    Ok(match call {
        Call::Grant(request) => {
            let mut answer = client.lease_grant(request).await?.into_inner();
            anonymous(&mut answer.header);
            Answer::Grant(answer)
        }
        Call::Revoke(request) => {
            let mut answer = client.lease_revoke(request).await?.into_inner();
            anonymous(&mut answer.header);
            Answer::Revoke(answer)
        }
        Call::Renew(request) => {
            let mut answers =
                client.lease_keep_alive(tokio_stream::once(request)).await?.into_inner();
            let mut answer = answers.message().await?.unwrap();
            anonymous(&mut answer.header);
            Answer::Renew(answer)
        }
        Call::TimeLeft(request) => {
            let mut answer = client.lease_time_to_live(request).await?.into_inner();
            anonymous(&mut answer.header);
            answer.ttl = answer.ttl.signum();
            answer.keys.sort();
            Answer::TimeLeft(answer)
        }
        Call::Leases(request) => {
            let mut answer = client.lease_leases(request).await?.into_inner();
            anonymous(&mut answer.header);
            answer.leases.sort_by_key(|lease| lease.id);
            Answer::Leases(answer)
        }
        other => unreachable!("{other:?} is about no lease"),
    })
}

/// What a member answers.
pub(super) async fn ask(channel: &Channel, call: Call) -> Answer {
    let mut client = KvClient::new(channel.clone());
    macro_rules! answer {
        ($method:ident, $request:ident, $kind:ident) => {
            client.$method($request).await.map(|response| {
                let mut response = response.into_inner();
                anonymous(&mut response.header);
                Answer::$kind(response)
            })
        };
    }
    let answer = match call {
        Call::Range(request) => answer!(range, request, Range),
        Call::Put(request) => answer!(put, request, Put),
        Call::DeleteRange(request) => answer!(delete_range, request, DeleteRange),
        Call::Txn(request) => answer!(txn, request, Txn),
        Call::Compact(request) => answer!(compact, request, Compact),
        Call::Other(other) => return Box::pin(ask_other(channel, other)).await,
        lease => ask_of_leases(channel, lease).await,
    };
    answer.unwrap_or_else(Answer::from)
}
