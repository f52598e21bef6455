//! Requests, responses and replicated commands, independent of protobuf.
//!
//! `api/` converts these types to and from the wire format, the Raft log stores them (as the bytes of
//! [`Command::encode`]), and `apply` turns them into changes to the `mvcc` store.

use serde::{Deserialize, Serialize};

use crate::planted;

mod auth;
mod codec;
mod downgrade;
mod draft;
#[cfg(test)]
mod golden;
mod lease;
mod lineage;
mod member_state;
mod membership;
mod proposable;
mod rejected;
mod request;
mod response;
mod revision_skip;

pub use auth::{AuthChange, AuthError, Login, PasswordHash, Permission};
pub use codec::{CommandDecodeError, VERSION};
pub use downgrade::Downgrade;
pub use draft::Draft;
pub use lease::{Granted, LeaseExpire, LeaseGrant, LeaseNote, LeaseRevoke, LeaseVersion};
pub use lineage::{LeaderTerm, Lineage};
pub use member_state::{Alarm, Attributes, CorruptAlarm, DigestReport, Rejoin};
pub use membership::{MemberChange, MemberChangeKind, MemberRecord};
pub use proposable::Proposable;
pub use rejected::Rejected;
pub use request::{
    CompactRequest, Compare, CompareResult, CompareTarget, DeleteRangeRequest, KeyRange,
    PutRequest, RangeRequest, RequestOp, SortOrder, SortTarget, TxnRequest,
};
pub use response::{
    Applied, DeleteRangeResponse, KeyValue, PutResponse, RangeResponse, ResponseOp, TxnResponse,
};
pub use revision_skip::RevisionSkip;

/// The decoded payload of a Raft log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// The proposal id and the user.
    pub header: Header,
    /// The operation to apply.
    pub body: Body,
}

/// The origin of a command: its proposal id and its user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// The proposal id, used to route the response to the waiting client and to skip duplicates.
    pub id: ProposalId,
    /// The user that sent the request; empty without auth.
    pub user: String,
    /// The auth store revision at which the user's permissions were checked; 0 without auth.
    pub auth_revision: u64,
}

impl Header {
    /// Returns a header with no auth information.
    pub fn of(id: ProposalId) -> Header {
        Header { id, user: String::new(), auth_revision: 0 }
    }
}

/// A cluster-wide unique proposal id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ProposalId {
    /// The id of the proposing member.
    pub member: u64,
    /// The proposing member's boot count, which increases with each process start.
    pub boot: u64,
    /// A per-boot proposal counter. It starts at a random value, which identifies the process.
    pub sequence: u64,
}

/// The operation of a command. Add variants only at the end: existing logs store the variant index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Body {
    /// Puts one key.
    Put(PutRequest),
    /// Deletes a key range.
    DeleteRange(DeleteRangeRequest),
    /// Evaluates comparisons, then runs the success or the failure branch.
    Txn(TxnRequest),
    /// Discards history below a revision.
    Compact(CompactRequest),
    /// Publishes a member's name and client URLs.
    Publish(Attributes),
    /// Readmits a member that has lost its log, as a new incarnation (same member id, empty log).
    Rejoin(Rejoin),
    /// Publishes a member's state digest.
    Audit(DigestReport),
    /// Grants a lease.
    LeaseGrant(LeaseGrant),
    /// Revokes a lease and deletes its attached keys.
    LeaseRevoke(LeaseRevoke),
    /// Revokes a lease whose TTL has expired on the leader.
    LeaseExpire(LeaseExpire),
    /// Checkpoints the remaining TTL of leases.
    LeaseNote(LeaseNote),
    /// Raises or clears a member's NOSPACE alarm.
    Alarm(Alarm),
    /// Adds, removes, promotes or updates a member.
    Member(MemberChange),
    /// Raises or clears a member's CORRUPT alarm.
    Corruption(CorruptAlarm),
    /// Changes users, roles, or whether authentication is enabled.
    Auth(AuthChange),
    /// Registers a simple token.
    Login(Login),
    /// Publishes the first lineage marker of a history that may lack acknowledged writes, and skips their revisions.
    NewHistory(Attributes, RevisionSkip),
}

impl Body {
    /// Returns whether the command changes only keys and leases.
    pub(crate) fn concerns_keys(&self) -> bool {
        matches!(
            self,
            Body::Put(_)
                | Body::DeleteRange(_)
                | Body::Txn(_)
                | Body::Compact(_)
                | Body::LeaseGrant(_)
                | Body::LeaseRevoke(_)
                | Body::LeaseExpire(_)
                | Body::LeaseNote(_)
        )
    }

    /// Returns whether this is a client write, which is rejected while a CORRUPT alarm is raised.
    ///
    /// # Source
    /// etcd `apply/uber_apply.go`, `applierV3Corrupt`.
    pub fn is_write(&self) -> bool {
        if planted!("txn_ignores_corrupt_alarm") && matches!(self, Body::Txn(_)) {
            return false;
        }
        match self {
            Body::Put(_)
            | Body::DeleteRange(_)
            | Body::Txn(_)
            | Body::Compact(_)
            | Body::LeaseGrant(_)
            | Body::LeaseRevoke(_) => true,
            Body::Publish(_)
            | Body::Rejoin(_)
            | Body::Audit(_)
            | Body::LeaseExpire(_)
            | Body::LeaseNote(_)
            | Body::Alarm(_)
            | Body::Member(_)
            | Body::Corruption(_)
            | Body::Auth(_)
            | Body::NewHistory(..)
            | Body::Login(_) => false,
        }
    }
}
