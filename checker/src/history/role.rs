//! Classifies records for the linearizability check by the revision that each one wrote or read.

use super::{
    Header, Op, Outcome, PlainResponse, Record, Request, RequestOp, Response, TxnResponse,
};

/// The pseudo process id of lease expiries, which are writes that no client requested.
pub const EXPIRY_PROCESS: u64 = u64::MAX;

/// How a record relates to the store's sequence of revisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// A write that produced this revision.
    Mutator(i64),
    /// A linearizable read of this revision.
    Observer(i64),
    /// A serializable read of this revision, served from one member's local store.
    Local(i64),
    /// An indeterminate write: it may have taken effect.
    Unknown,
    /// A compaction that succeeded or whose outcome is unknown.
    Compaction,
    /// A request that definitely failed.
    Error,
    /// A record that does not constrain the write order, such as an indeterminate read or a watch record.
    Nothing,
    /// A successful operation whose response carries no revision.
    NoRevision,
}

/// Returns whether a member serves the request from its local store, which may be stale.
///
/// # Source
/// etcd `server/etcdserver/txn`, `IsTxnSerializable`: a transaction is local if both branches
/// contain only serializable ranges. An empty transaction is therefore local too.
#[inline]
pub(crate) fn is_local(request: &Request) -> bool {
    match request {
        Request::Range(range) => range.serializable,
        Request::Txn(txn) => {
            let mut ops = txn.success.iter().chain(&txn.failure);
            ops.all(|op| matches!(op, RequestOp::Range(range) if range.serializable))
        }
        _ => false,
    }
}

/// Returns whether the request is a lease keep-alive or query. These are not ordered with the writes.
#[inline]
fn is_lease_query_or_renewal(request: &Request) -> bool {
    let op = request.op();
    matches!(op, Op::LeaseKeepAlive | Op::LeaseTimeToLive | Op::LeaseLeases)
}

pub(crate) fn is_revocation(record: &Record) -> bool {
    matches!(record.request, Request::LeaseRevoke(_))
}

fn writes(response: &TxnResponse) -> bool {
    response.answers().any(|answer| match answer {
        PlainResponse::Range(_) => false,
        PlainResponse::Put(_) => true,
        PlainResponse::DeleteRange(delete) => delete.deleted > 0,
    })
}

/// Classifies a record by its request and response.
#[inline]
pub(crate) fn role(record: &Record) -> Role {
    match (&record.request, record.outcome) {
        (request, _) if !request.op().is_operation() => Role::Nothing,
        (Request::Compact(_), Outcome::Ok | Outcome::Unknown) => Role::Compaction,
        (_, Outcome::Fail) => Role::Error,
        (request, _) if is_lease_query_or_renewal(request) => Role::Nothing,
        (Request::Range(_) | Request::LeaseGrant(_), Outcome::Unknown) => Role::Nothing,
        (Request::Txn(txn), Outcome::Unknown) if !txn.may_write() => Role::Nothing,
        (_, Outcome::Unknown) => Role::Unknown,
        (_, Outcome::Ok) => answered(record).unwrap_or(Role::NoRevision),
    }
}

#[inline]
fn answered(record: &Record) -> Option<Role> {
    let revision = |header: Option<Header>| header.map(|header| header.revision);
    Some(match record.response.as_ref()? {
        Response::Range(range) if is_local(&record.request) => Role::Local(revision(range.header)?),
        Response::Range(range) => Role::Observer(revision(range.header)?),
        Response::Put(put) => Role::Mutator(revision(put.header)?),
        Response::DeleteRange(delete) if delete.deleted > 0 => {
            Role::Mutator(revision(delete.header)?)
        }
        Response::DeleteRange(delete) => Role::Observer(revision(delete.header)?),
        Response::Txn(txn) if is_local(&record.request) => Role::Local(revision(txn.header)?),
        Response::Txn(txn) if writes(txn) => Role::Mutator(revision(txn.header)?),
        Response::Txn(txn) => Role::Observer(revision(txn.header)?),
        Response::LeaseGrant(grant) => Role::Observer(revision(grant.header)?),
        Response::LeaseRevoke(revoke) => Role::Observer(revision(revoke.header)?),
        _ => return None,
    })
}

/// Returns whether the response shows that the operation produced the revision in its header.
pub(crate) fn makes_revision(record: &Record) -> bool {
    matches!(role(record), Role::Mutator(_))
}
