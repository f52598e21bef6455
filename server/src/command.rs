//! What a client may ask of the store and what it answers, free of protobuf.
//!
//! These are the words that `api/` translates to and from the wire, that the log carries (as
//! the bytes of [`Command::encode`]) and that `apply` turns into changes of `mvcc`.

use serde::{Deserialize, Serialize};

use crate::planted;

mod about_member;
mod answer;
mod downgrade;
mod draft;
#[cfg(test)]
mod golden;
mod image;
mod lease;
mod lineage;
mod member;
mod proposable;
mod rejected;
mod request;

pub use about_member::{Alarm, Attributes, Corruption, Rejoin, Statement};
pub use answer::{
    Applied, DeleteRangeResponse, KeyValue, PutResponse, RangeResponse, ResponseOp, TxnResponse,
};
pub use downgrade::Downgrade;
pub use draft::Draft;
pub use image::{ImageError, VERSION};
pub use lease::{Granted, LeaseExpire, LeaseGrant, LeaseMark, LeaseNote, LeaseRevoke};
pub use lineage::{Lineage, Tenure};
pub use member::{MemberChange, MemberChangeKind, MemberRecord};
pub use proposable::Proposable;
pub use rejected::Rejected;
pub use request::{
    CompactRequest, Compare, CompareResult, CompareTarget, DeleteRangeRequest, KeyRange,
    PutRequest, RangeRequest, RequestOp, SortOrder, SortTarget, TxnRequest,
};

/// One entry of the log, as the state machine sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// Who proposes, and for whom.
    pub header: Header,
    /// What to do.
    pub body: Body,
}

/// Who proposes a command, and for whom.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// Names the proposal: the member where a client waits can answer it, and a copy is not applied.
    pub id: ProposalId,
    /// The user in whose name the command is proposed; empty without auth.
    pub user: String,
    /// The auth store's revision at which the user's rights were looked up; 0 without auth.
    pub auth_revision: u64,
}

impl Header {
    /// A header without auth.
    pub fn of(id: ProposalId) -> Header {
        Header { id, user: String::new(), auth_revision: 0 }
    }
}

/// A proposal's name: no two proposals of a cluster share it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ProposalId {
    /// The member that proposed.
    pub member: u64,
    /// Which start of that member.
    pub boot: u64,
    /// Counts the proposals of that start from a random number, which names the process.
    pub sequence: u64,
}

/// The kinds of change. New kinds are added at the end: the log outlives the code.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Body {
    /// Put one key.
    Put(PutRequest),
    /// Delete a range.
    DeleteRange(DeleteRangeRequest),
    /// Compare, then do one of two lists.
    Txn(TxnRequest),
    /// Forget history below a revision.
    Compact(CompactRequest),
    /// A member says how it is called and where clients reach it.
    Publish(Attributes),
    /// A member that has lost its log is taken in anew.
    Rejoin(Rejoin),
    /// A member says what its state adds up to.
    Audit(Statement),
    /// Grant a lease.
    LeaseGrant(LeaseGrant),
    /// End a lease, and delete the keys that hang on it.
    LeaseRevoke(LeaseRevoke),
    /// A lease ran out.
    LeaseExpire(LeaseExpire),
    /// What leases have left.
    LeaseNote(LeaseNote),
    /// A member has no space for the state, or has space again.
    Alarm(Alarm),
    /// A member comes, goes, votes, or moves.
    Member(MemberChange),
    /// The state of a member is said to be damaged, or well again.
    Corruption(Corruption),
}

impl Body {
    /// Whether a client writes with it: not while a member is said to be damaged.
    ///
    /// # Source
    /// etcd `apply/uber_apply.go`, `applierV3Corrupt`.
    pub fn is_write(&self) -> bool {
        match self {
            Body::Txn(_) if planted!("M56") => false,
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
            | Body::Corruption(_) => false,
        }
    }
}
