//! Maps each client-facing error to its gRPC code and etcd's exact text. Clients match on both.

use tonic::Code::{
    DataLoss, FailedPrecondition, InvalidArgument, NotFound, OutOfRange, ResourceExhausted,
    Unavailable,
};
use tonic::{Code, Status};

use crate::command::{AuthError, Rejected};
use crate::node::NodeError;
use crate::probe;

const IS_ARBITER: &str = "etcdserver: this member is an arbiter and serves no clients";
const NOT_IN_STEP: &str =
    "etcdserver: can only promote a learner member which is in sync with leader";
const NOT_ENOUGH_STARTED: &str =
    "etcdserver: re-configuration failed due to not enough started members";
const STREAM_SORTED: &str = "RangeStream does not support custom sort orders";
const STREAM_FILTERED: &str = "RangeStream does not support revision filters";

/// An error returned to a client.
///
/// # Source
/// etcd `rpctypes/error.go`, for both codes and texts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// A key is empty.
    EmptyKey,
    /// `ignore_value` or `ignore_lease` is set for a missing key, or a transaction operation is empty.
    KeyNotFound,
    /// `ignore_value` is set, but a value was provided.
    ValueProvided,
    /// `ignore_lease` is set, but a lease was provided.
    LeaseProvided,
    /// The sort order or sort target is unknown.
    InvalidSortOption,
    /// A comparison has an unknown target or result. etcd does not reject these.
    InvalidCompare,
    /// A transaction has too many operations, counting nested ones.
    TooManyOps,
    /// A transaction modifies the same key twice.
    DuplicateKey,
    /// The request exceeds the size limit.
    RequestTooLarge,
    /// The requested revision has been compacted.
    Compacted,
    /// The requested revision is in the future.
    FutureRevision,
    /// The lease does not exist.
    LeaseNotFound,
    /// A lease with this id already exists.
    LeaseExists,
    /// The requested TTL exceeds the maximum.
    LeaseTooLong,
    /// A member with this id already exists.
    MemberExists,
    /// Another member has one of these peer URLs.
    PeerUrlExists,
    /// The peer URLs are missing or invalid.
    BadMemberUrls,
    /// The member does not exist.
    MemberNotFound,
    /// The member to promote is already a voter.
    NotALearner,
    /// The learner to promote has not caught up with the leader.
    LearnerNotReady,
    /// The cluster already has the maximum number of learners.
    TooManyLearners,
    /// The membership change would leave too few started members for a quorum.
    NotEnoughStarted,
    /// Too many members are unreachable for a safe membership change.
    Unhealthy,
    /// `RangeStream` was called with a sort order other than ascending by key.
    StreamSorted,
    /// `RangeStream` was called with a revision filter.
    StreamFiltered,
    /// The backend is over its quota.
    NoSpace,
    /// A `CORRUPT` alarm is active.
    Corrupt,
    /// The member knows no leader.
    NoLeader,
    /// This member is not the leader.
    NotLeader,
    /// The target of a leadership transfer is not a voting member.
    BadTransferee,
    /// The leadership transfer timed out.
    TransferTimeout,
    /// The downgrade target is not a version of the form `3.5`.
    BadVersionFormat,
    /// The cluster cannot be downgraded to the target version.
    BadDowngradeTarget,
    /// There is no downgrade to cancel.
    NoDowngrade,
    /// A downgrade is already enabled.
    DowngradeUnderWay,
    /// The downgrade action is unknown.
    UnknownMethod,
    /// The request timed out.
    Timeout,
    /// The member is stopping.
    Stopped,
    /// The member is overloaded.
    TooManyRequests,
    /// A client tried to authenticate, but authentication is disabled.
    AuthNotEnabled,
    /// A health check named an unknown service.
    UnknownService,
    /// The call is part of etcd's API but is not implemented.
    Unimplemented,
    /// Authentication or authorization failed, or a change to users or roles is invalid.
    Auth(AuthError),
    /// The member is an arbiter. Not in etcd.
    Arbiter,
}

impl Refusal {
    /// All variants but `Auth` and `Arbiter`. Clients match on their codes and texts, so change one only when etcd does.
    pub const ALL: [Refusal; 42] = [
        Refusal::EmptyKey,
        Refusal::KeyNotFound,
        Refusal::ValueProvided,
        Refusal::LeaseProvided,
        Refusal::InvalidSortOption,
        Refusal::InvalidCompare,
        Refusal::TooManyOps,
        Refusal::DuplicateKey,
        Refusal::RequestTooLarge,
        Refusal::Compacted,
        Refusal::FutureRevision,
        Refusal::LeaseNotFound,
        Refusal::LeaseExists,
        Refusal::LeaseTooLong,
        Refusal::MemberExists,
        Refusal::PeerUrlExists,
        Refusal::BadMemberUrls,
        Refusal::MemberNotFound,
        Refusal::NotALearner,
        Refusal::LearnerNotReady,
        Refusal::TooManyLearners,
        Refusal::NotEnoughStarted,
        Refusal::Unhealthy,
        Refusal::StreamSorted,
        Refusal::StreamFiltered,
        Refusal::NoSpace,
        Refusal::Corrupt,
        Refusal::NoLeader,
        Refusal::NotLeader,
        Refusal::BadTransferee,
        Refusal::TransferTimeout,
        Refusal::BadVersionFormat,
        Refusal::BadDowngradeTarget,
        Refusal::NoDowngrade,
        Refusal::DowngradeUnderWay,
        Refusal::UnknownMethod,
        Refusal::Timeout,
        Refusal::Stopped,
        Refusal::TooManyRequests,
        Refusal::AuthNotEnabled,
        Refusal::UnknownService,
        Refusal::Unimplemented,
    ];

    /// Returns the gRPC status code and error text.
    pub const fn code_and_text(self) -> (Code, &'static str) {
        match self {
            Refusal::EmptyKey => (InvalidArgument, "etcdserver: key is not provided"),
            Refusal::KeyNotFound => (InvalidArgument, "etcdserver: key not found"),
            Refusal::ValueProvided => (InvalidArgument, "etcdserver: value is provided"),
            Refusal::LeaseProvided => (InvalidArgument, "etcdserver: lease is provided"),
            Refusal::InvalidSortOption => (InvalidArgument, "etcdserver: invalid sort option"),
            Refusal::InvalidCompare => (InvalidArgument, "etcdserver: invalid compare"),
            Refusal::TooManyOps => {
                (InvalidArgument, "etcdserver: too many operations in txn request")
            }
            Refusal::DuplicateKey => {
                (InvalidArgument, "etcdserver: duplicate key given in txn request")
            }
            Refusal::RequestTooLarge => (InvalidArgument, "etcdserver: request is too large"),
            Refusal::Compacted => {
                (OutOfRange, "etcdserver: mvcc: required revision has been compacted")
            }
            Refusal::FutureRevision => {
                (OutOfRange, "etcdserver: mvcc: required revision is a future revision")
            }
            Refusal::LeaseNotFound => (NotFound, "etcdserver: requested lease not found"),
            Refusal::LeaseExists => (FailedPrecondition, "etcdserver: lease already exists"),
            Refusal::LeaseTooLong => (OutOfRange, "etcdserver: too large lease TTL"),
            Refusal::MemberExists => (FailedPrecondition, "etcdserver: member ID already exist"),
            Refusal::PeerUrlExists => (FailedPrecondition, "etcdserver: Peer URLs already exists"),
            Refusal::BadMemberUrls => {
                (InvalidArgument, "etcdserver: given member URLs are invalid")
            }
            Refusal::MemberNotFound => (NotFound, "etcdserver: member not found"),
            Refusal::NotALearner => {
                (FailedPrecondition, "etcdserver: can only promote a learner member")
            }
            Refusal::LearnerNotReady => (FailedPrecondition, NOT_IN_STEP),
            Refusal::TooManyLearners => {
                (FailedPrecondition, "etcdserver: too many learner members in cluster")
            }
            // etcd declares `FailedPrecondition` for this error but actually returns it as `Unknown`.
            Refusal::NotEnoughStarted => (Code::Unknown, NOT_ENOUGH_STARTED),
            Refusal::Unhealthy => (Unavailable, "etcdserver: unhealthy cluster"),
            Refusal::StreamSorted => (Code::Unimplemented, STREAM_SORTED),
            Refusal::StreamFiltered => (Code::Unimplemented, STREAM_FILTERED),
            Refusal::NoSpace => (ResourceExhausted, "etcdserver: mvcc: database space exceeded"),
            Refusal::Corrupt => (DataLoss, "etcdserver: corrupt cluster"),
            Refusal::NoLeader => (Unavailable, "etcdserver: no leader"),
            Refusal::NotLeader => (FailedPrecondition, "etcdserver: not leader"),
            Refusal::BadTransferee => (FailedPrecondition, "etcdserver: bad leader transferee"),
            // etcd assigns no gRPC code to this error.
            Refusal::TransferTimeout => {
                (Code::Unknown, "etcdserver: request timed out, leader transfer took too long")
            }
            Refusal::BadVersionFormat => {
                (InvalidArgument, "etcdserver: wrong downgrade target version format")
            }
            Refusal::BadDowngradeTarget => {
                (InvalidArgument, "etcdserver: invalid downgrade target version")
            }
            Refusal::NoDowngrade => (FailedPrecondition, "etcdserver: no inflight downgrade job"),
            Refusal::DowngradeUnderWay => {
                (FailedPrecondition, "etcdserver: cluster has a downgrade job in progress")
            }
            Refusal::UnknownMethod => (Code::Unknown, "etcdserver: unknown method"),
            Refusal::Timeout => (Unavailable, "etcdserver: request timed out"),
            Refusal::Stopped => (Unavailable, "etcdserver: server stopped"),
            Refusal::TooManyRequests => (ResourceExhausted, "etcdserver: too many requests"),
            Refusal::AuthNotEnabled => {
                (FailedPrecondition, "etcdserver: authentication is not enabled")
            }
            Refusal::UnknownService => (NotFound, "unknown service"),
            Refusal::Unimplemented => (Code::Unimplemented, "not implemented"),
            // `Unavailable` makes etcd's clients turn to another endpoint.
            Refusal::Arbiter => (Unavailable, IS_ARBITER),
            Refusal::Auth(error) => (auth_code(error), error.text()),
        }
    }
}

/// The errors that [`Refusal::ALL`] leaves out.
pub const ACCESS_REFUSALS: [Refusal; 21] = [
    Refusal::Arbiter,
    Refusal::Auth(AuthError::UserEmpty),
    Refusal::Auth(AuthError::RoleEmpty),
    Refusal::Auth(AuthError::AuthFailed),
    Refusal::Auth(AuthError::PermissionNotGiven),
    Refusal::Auth(AuthError::InvalidManagement),
    Refusal::Auth(AuthError::OldRevision),
    Refusal::Auth(AuthError::NoRootUser),
    Refusal::Auth(AuthError::NoRootRole),
    Refusal::Auth(AuthError::UserExists),
    Refusal::Auth(AuthError::UserNotFound),
    Refusal::Auth(AuthError::RoleExists),
    Refusal::Auth(AuthError::RoleNotFound),
    Refusal::Auth(AuthError::RoleNotGranted),
    Refusal::Auth(AuthError::PermissionNotGranted),
    Refusal::Auth(AuthError::Denied),
    Refusal::Auth(AuthError::InvalidToken),
    Refusal::Auth(AuthError::NoPassword),
    Refusal::Auth(AuthError::LongPassword),
    Refusal::Auth(AuthError::NotCapable),
    Refusal::Auth(AuthError::CannotSign),
];

const fn auth_code(error: AuthError) -> Code {
    match error {
        AuthError::UserEmpty
        | AuthError::RoleEmpty
        | AuthError::AuthFailed
        | AuthError::PermissionNotGiven
        | AuthError::InvalidManagement
        | AuthError::OldRevision => InvalidArgument,
        AuthError::NoRootUser
        | AuthError::NoRootRole
        | AuthError::UserExists
        | AuthError::UserNotFound
        | AuthError::RoleExists
        | AuthError::RoleNotFound
        | AuthError::RoleNotGranted
        | AuthError::PermissionNotGranted
        | AuthError::NotEnabled
        | AuthError::NotCapable => FailedPrecondition,
        AuthError::Denied => Code::PermissionDenied,
        AuthError::InvalidToken => Code::Unauthenticated,
        AuthError::NoPassword | AuthError::LongPassword | AuthError::CannotSign => Code::Unknown,
    }
}

impl From<AuthError> for Refusal {
    fn from(error: AuthError) -> Refusal {
        match error {
            AuthError::NotEnabled => Refusal::AuthNotEnabled,
            error => Refusal::Auth(error),
        }
    }
}

impl From<Refusal> for Status {
    /// Also hits a coverage probe named after the text, so that a simulator sweep can report errors never returned.
    fn from(refusal: Refusal) -> Status {
        let (code, text) = refusal.code_and_text();
        probe::reached(text);
        Status::new(code, text)
    }
}

impl From<Rejected> for Refusal {
    fn from(rejected: Rejected) -> Refusal {
        match rejected {
            Rejected::Compacted => Refusal::Compacted,
            Rejected::FutureRevision => Refusal::FutureRevision,
            Rejected::LeaseNotFound => Refusal::LeaseNotFound,
            Rejected::LeaseExists => Refusal::LeaseExists,
            Rejected::KeyNotFound => Refusal::KeyNotFound,
            Rejected::NoSpace => Refusal::NoSpace,
            Rejected::Corrupt => Refusal::Corrupt,
            Rejected::MemberExists => Refusal::MemberExists,
            Rejected::PeerUrlExists => Refusal::PeerUrlExists,
            Rejected::MemberNotFound => Refusal::MemberNotFound,
            Rejected::NotALearner => Refusal::NotALearner,
            Rejected::LearnerNotReady => Refusal::LearnerNotReady,
            Rejected::TooManyLearners => Refusal::TooManyLearners,
            Rejected::NotEnoughStarted => Refusal::NotEnoughStarted,
            Rejected::Unhealthy => Refusal::Unhealthy,
            Rejected::Auth(error) => error.into(),
        }
    }
}

impl From<NodeError> for Refusal {
    fn from(error: NodeError) -> Refusal {
        match error {
            NodeError::NoLeader => Refusal::NoLeader,
            NodeError::NotLeader => Refusal::NotLeader,
            NodeError::BadTransferee => Refusal::BadTransferee,
            NodeError::TransferTimeout => Refusal::TransferTimeout,
            NodeError::Timeout => Refusal::Timeout,
            NodeError::Stopped => Refusal::Stopped,
            NodeError::TooManyRequests => Refusal::TooManyRequests,
        }
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::Refusal;

    #[test]
    fn every_refusal_has_etcds_code_and_text() {
        let lines = Refusal::ALL
            .map(Refusal::code_and_text)
            .map(|(code, text)| format!("{code:?}: {text}"));
        expect![[r"
            InvalidArgument: etcdserver: key is not provided
            InvalidArgument: etcdserver: key not found
            InvalidArgument: etcdserver: value is provided
            InvalidArgument: etcdserver: lease is provided
            InvalidArgument: etcdserver: invalid sort option
            InvalidArgument: etcdserver: invalid compare
            InvalidArgument: etcdserver: too many operations in txn request
            InvalidArgument: etcdserver: duplicate key given in txn request
            InvalidArgument: etcdserver: request is too large
            OutOfRange: etcdserver: mvcc: required revision has been compacted
            OutOfRange: etcdserver: mvcc: required revision is a future revision
            NotFound: etcdserver: requested lease not found
            FailedPrecondition: etcdserver: lease already exists
            OutOfRange: etcdserver: too large lease TTL
            FailedPrecondition: etcdserver: member ID already exist
            FailedPrecondition: etcdserver: Peer URLs already exists
            InvalidArgument: etcdserver: given member URLs are invalid
            NotFound: etcdserver: member not found
            FailedPrecondition: etcdserver: can only promote a learner member
            FailedPrecondition: etcdserver: can only promote a learner member which is in sync with leader
            FailedPrecondition: etcdserver: too many learner members in cluster
            Unknown: etcdserver: re-configuration failed due to not enough started members
            Unavailable: etcdserver: unhealthy cluster
            Unimplemented: RangeStream does not support custom sort orders
            Unimplemented: RangeStream does not support revision filters
            ResourceExhausted: etcdserver: mvcc: database space exceeded
            DataLoss: etcdserver: corrupt cluster
            Unavailable: etcdserver: no leader
            FailedPrecondition: etcdserver: not leader
            FailedPrecondition: etcdserver: bad leader transferee
            Unknown: etcdserver: request timed out, leader transfer took too long
            InvalidArgument: etcdserver: wrong downgrade target version format
            InvalidArgument: etcdserver: invalid downgrade target version
            FailedPrecondition: etcdserver: no inflight downgrade job
            FailedPrecondition: etcdserver: cluster has a downgrade job in progress
            Unknown: etcdserver: unknown method
            Unavailable: etcdserver: request timed out
            Unavailable: etcdserver: server stopped
            ResourceExhausted: etcdserver: too many requests
            FailedPrecondition: etcdserver: authentication is not enabled
            NotFound: unknown service
            Unimplemented: not implemented
        "]]
        .assert_eq(&(lines.join("\n") + "\n"));
    }
}
