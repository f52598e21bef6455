//! Reasons for which the state machine rejects a command.

use super::AuthError;

/// The reason a command was rejected without changing anything. It depends only on the log, so all members agree.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejected {
    /// The requested revision has been compacted.
    #[error("required revision has been compacted")]
    Compacted,
    /// The requested revision is higher than the current one.
    #[error("required revision is a future revision")]
    FutureRevision,
    /// A lease with this id already exists.
    #[error("lease already exists")]
    LeaseExists,
    /// The request refers to a lease that does not exist.
    #[error("requested lease not found")]
    LeaseNotFound,
    /// `ignore_value` or `ignore_lease` on a key that does not exist.
    #[error("key not found")]
    KeyNotFound,
    /// The backend is over its quota.
    #[error("database space exceeded")]
    NoSpace,
    /// A CORRUPT alarm is raised.
    #[error("corrupt cluster")]
    Corrupt,
    /// A member with this id already exists.
    #[error("member ID already exist")]
    MemberExists,
    /// Another member has one of these peer URLs.
    #[error("Peer URLs already exists")]
    PeerUrlExists,
    /// No such member.
    #[error("member not found")]
    MemberNotFound,
    /// The member to promote is already a voter.
    #[error("can only promote a learner member")]
    NotALearner,
    /// The learner to promote has not caught up with the leader.
    #[error("can only promote a learner member which is in sync with leader")]
    LearnerNotReady,
    /// The cluster already has the maximum number of learners.
    #[error("too many learner members in cluster")]
    TooManyLearners,
    /// Too few voters have started, so the change could lose the quorum.
    #[error("re-configuration failed due to not enough started members")]
    NotEnoughStarted,
    /// Too many members are unreachable.
    #[error("unhealthy cluster")]
    Unhealthy,
    /// The user may not run the command, or a change to users or roles is invalid.
    #[error(transparent)]
    Auth(AuthError),
}
