//! The calls of the Lock and Election services, and the writes that they imply in the history.

use mettle_api::etcdserverpb::ResponseHeader;
use mettle_api::v3electionpb::{self as election, LeaderKey};
use mettle_api::v3lockpb::LockRequest;
use mettle_checker::history::{Blob, PutRequest, Request, RequestOp};
use mettle_checker::model::Span;
use tonic::Status;

use super::actor::Actor;
use super::requests::if_created;
use crate::generator::build;

pub(super) fn revision(header: Option<ResponseHeader>) -> i64 {
    header.unwrap_or_default().revision
}

/// Returns the key of a contender.
pub(in crate::workload) fn key_of(name: &str, lease: i64) -> Blob {
    format!("{name}/{}{:x}", if lease < 0 { "-" } else { "" }, lease.unsigned_abs()).into()
}

/// Describes the call with which a contender joins the queue of `name`.
pub(super) fn describe_join(name: &str, campaign: bool) -> String {
    format!("{} {name}", if campaign { "Campaign" } else { "Lock" })
}

/// Returns the write with which a contender leaves a queue, only from `create_revision` if there is one.
pub(in crate::workload) fn leave(key: &Blob, create_revision: Option<i64>) -> Request {
    let delete = build::delete(Span::one(key), false);
    match create_revision {
        Some(it) => Request::Txn(if_created(key, it, RequestOp::DeleteRange(delete))),
        None => Request::DeleteRange(delete),
    }
}

impl Actor {
    /// See [`Client::implied`](crate::client::Client::implied).
    pub(super) fn implied(&self, request: Request) -> impl FnOnce(bool) + use<> {
        self.client.implied(self.member, request)
    }

    /// Calls `Campaign` or `Lock` with the lease and value of `put`. Returns the leader key and the revision.
    pub(super) async fn join(
        &self,
        name: &str,
        put: &PutRequest,
        campaign: bool,
    ) -> Result<(Option<LeaderKey>, i64), Status> {
        let (name, lease, value) = (name.to_owned().into(), put.lease, put.value.to_vec().into());
        if campaign {
            let won = self.call(election::CampaignRequest { name, lease, value }).await?;
            return Ok((won.leader, revision(won.header)));
        }
        let held = self.call(LockRequest { name, lease }).await?;
        Ok((Some(LeaderKey { key: held.key, ..LeaderKey::default() }), revision(held.header)))
    }
}
