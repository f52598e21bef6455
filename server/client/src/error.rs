//! The client's errors, and what a gRPC status says about the fate of a request.

use mettle_platform::transport::never_sent;
use tonic::{Code, Status};

/// An error of a client or a cache.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The request failed, and had no effect.
    #[error("{}", .0.message())]
    Failed(Status),
    /// A write was sent, but its response did not arrive. It may have been applied, or may be applied later.
    #[error("the write may or may not have been applied: {}", .0.message())]
    OutcomeUnknown(Status),
    /// The server has compacted the requested revision, or it has left the cache's history. List the keys again.
    #[error("the requested revision is no longer available")]
    Compacted,
    /// The cache has not listed its keys yet.
    #[error("the cache is not loaded yet")]
    NotLoaded,
    /// The requested keys are outside the cache's range.
    #[error("the keys are outside the cached range")]
    NotCached,
    /// The keys exceed this limit of the cache, in bytes.
    #[error("the keys exceed the cache's limit of {0} bytes")]
    TooLarge(usize),
    /// This client has lost its leadership. A fenced write had no effect.
    #[error("leadership was lost")]
    NotLeader,
    /// An endpoint or a TLS file is invalid.
    #[error("{0}")]
    Invalid(String),
}

impl From<Status> for Error {
    fn from(status: Status) -> Error {
        let is_compacted = status.message().ends_with("required revision has been compacted");
        if is_compacted { Error::Compacted } else { Error::Failed(status) }
    }
}

/// Returns whether logging in again may help.
pub(crate) fn needs_login(status: &Status) -> bool {
    ["invalid auth token", "revision of auth store is old", "user name is empty"]
        .iter()
        .any(|text| status.message().ends_with(text))
}

/// Returns whether the request failed because of the caller's credentials or permissions.
pub(crate) fn is_denial(status: &Status) -> bool {
    matches!(status.code(), Code::PermissionDenied | Code::InvalidArgument | Code::Unauthenticated)
}

/// Returns whether the member declined the request before processing it, so that another member may get it.
fn is_declined(status: &Status) -> bool {
    ["etcdserver: no leader", "rpc not supported for learner", "serves no clients"]
        .iter()
        .any(|text| status.message().ends_with(text))
}

/// Returns whether the failure lies with the member or the connection, and not with the request.
pub(crate) fn is_transient(status: &Status) -> bool {
    use Code::{Cancelled, DeadlineExceeded, Internal, Unavailable, Unknown};
    matches!(status.code(), Unavailable | DeadlineExceeded | Cancelled | Unknown | Internal)
        || is_declined(status)
}

/// Returns whether a write that failed with `status` certainly was not applied. etcd can report a full database after
/// it has applied the write.
pub(crate) fn had_no_effect(status: &Status) -> bool {
    use Code::{FailedPrecondition, NotFound, OutOfRange};
    never_sent(status)
        || is_declined(status)
        || is_denial(status)
        || matches!(status.code(), FailedPrecondition | NotFound | OutOfRange)
        || status.message().ends_with("too many requests")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_certain_rejection_counts_as_without_effect() {
        assert!(had_no_effect(&Status::unavailable("etcdserver: no leader")));
        assert!(had_no_effect(&Status::not_found("etcdserver: requested lease not found")));
        for status in [
            Status::unavailable("etcdserver: request timed out"),
            Status::unavailable("etcdserver: leader changed"),
            Status::resource_exhausted("etcdserver: mvcc: database space exceeded"),
            Status::deadline_exceeded("timed out"),
        ] {
            assert!(!had_no_effect(&status), "{status}");
        }
    }
}
