//! Checks a command's permissions when it is applied, against the policy at its place in the log.
//!
//! The proposer checked them too, but its policy may have been stale, or may have changed since.

use crate::auth::Access;
use crate::command::{AuthError, Body, Header, PutRequest, RequestOp, TxnRequest};
use crate::mvcc::Writer;
use crate::planted;

/// Returns whether the user in `header` may run `body`.
pub(super) fn authorize(
    writer: &Writer<'_>,
    header: &Header,
    body: &Body,
) -> Result<(), AuthError> {
    let access = writer.auth().policy().access(&header.user, header.auth_revision);
    if access.is_exempt() {
        return Ok(());
    }
    let rules = Rules { writer, access };
    match body {
        Body::Put(request) => rules.put(request),
        Body::DeleteRange(request) => {
            access.write(&request.range.key, &request.range.range_end, request.prev_kv)
        }
        Body::Txn(request) => rules.txn(request),
        Body::Compact(_) => access.current_user().and_then(|()| access.admin()),
        Body::LeaseGrant(_) | Body::Login(_) => access.current_user(),
        Body::LeaseRevoke(request) => rules.revoke(request.id),
        // Skip the auth revision check: each change advances the revision, and would invalidate concurrent changes.
        // Instead, the proposer validates the credentials after a read index.
        Body::Auth(_) => access.admin(),
        // Not checked here: members propose these commands themselves. Membership changes are authorized only in the
        // API, because Raft acts on them before they are applied.
        Body::Publish(_)
        | Body::NewHistory(..)
        | Body::Rejoin(_)
        | Body::Audit(_)
        | Body::LeaseExpire(_)
        | Body::LeaseNote(_)
        | Body::Alarm(_)
        | Body::Member(_)
        | Body::Corruption(_) => Ok(()),
    }
}

struct Rules<'a> {
    writer: &'a Writer<'a>,
    access: Access<'a>,
}

impl Rules<'_> {
    fn put(&self, request: &PutRequest) -> Result<(), AuthError> {
        self.access.write(&request.key, &[], request.prev_kv)?;
        if planted!("put_attaches_to_foreign_lease") {
            return Ok(());
        }
        self.lease(request.lease)
    }

    fn revoke(&self, lease: i64) -> Result<(), AuthError> {
        self.access.current_user()?;
        if planted!("revoke_needs_no_write") {
            return Ok(());
        }
        self.lease(lease)
    }

    /// Requires write permission on every key of a lease.
    fn lease(&self, id: i64) -> Result<(), AuthError> {
        if id == 0 || self.access.admin().is_ok() {
            return Ok(());
        }
        self.access.write_all(&self.writer.lease_keys(id))
    }

    /// Checks both branches, so that a denial does not reveal the result of the comparisons.
    fn txn(&self, request: &TxnRequest) -> Result<(), AuthError> {
        for compare in &request.compare {
            self.access.read(&compare.range.key, &compare.range.range_end)?;
        }
        request.success.iter().chain(&request.failure).try_for_each(|op| match op {
            RequestOp::Range(read) => self.access.read(&read.range.key, &read.range.range_end),
            RequestOp::Put(put) => self.put(put),
            RequestOp::DeleteRange(delete) => {
                self.access.write(&delete.range.key, &delete.range.range_end, delete.prev_kv)
            }
            RequestOp::Txn(nested) => self.nested(nested),
        })
    }

    fn nested(&self, request: &TxnRequest) -> Result<(), AuthError> {
        if planted!("nested_txn_unchecked") {
            return Ok(());
        }
        self.txn(request)
    }
}
