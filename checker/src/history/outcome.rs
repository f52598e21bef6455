//! The etcd errors that prove a request did not take effect.

use super::Outcome;

/// The `(code, message)` pairs with which etcd rejects a request during validation or apply.
/// Codes use gRPC's spelling (`InvalidArgument`); messages are exactly as etcd sends them.
pub const REFUSALS: &[(&str, &str)] = &[
    ("InvalidArgument", "etcdserver: key is not provided"),
    ("InvalidArgument", "etcdserver: key not found"),
    ("InvalidArgument", "etcdserver: value is provided"),
    ("InvalidArgument", "etcdserver: lease is provided"),
    ("InvalidArgument", "etcdserver: too many operations in txn request"),
    ("InvalidArgument", "etcdserver: duplicate key given in txn request"),
    ("InvalidArgument", "etcdserver: invalid sort option"),
    ("InvalidArgument", "etcdserver: request is too large"),
    ("OutOfRange", "etcdserver: mvcc: required revision has been compacted"),
    ("OutOfRange", "etcdserver: mvcc: required revision is a future revision"),
    ("ResourceExhausted", "etcdserver: mvcc: database space exceeded"),
    ("NotFound", "etcdserver: requested lease not found"),
    ("FailedPrecondition", "etcdserver: lease already exists"),
    ("OutOfRange", "etcdserver: too large lease TTL"),
    ("PermissionDenied", "etcdserver: permission denied"),
    ("InvalidArgument", "etcdserver: user name is empty"),
    ("Unauthenticated", "etcdserver: invalid auth token"),
    ("InvalidArgument", "etcdserver: revision of auth store is old"),
    ("DataLoss", "etcdserver: corrupt cluster"),
];

/// Backpressure errors: the request definitely did not take effect, but the cause is the member's load, not the
/// request itself.
///
/// # Source
/// etcd `v3_server.go`, `processInternalRaftRequestOnce`: the request is rejected before it is proposed.
pub const NOT_TAKEN: &[(&str, &str)] = &[("ResourceExhausted", "etcdserver: too many requests")];

/// Returns the outcome implied by an error: [`Outcome::Fail`] for the errors in [`REFUSALS`] and [`NOT_TAKEN`], and
/// [`Outcome::Unknown`] for all others (unavailable, deadline exceeded, cancelled, no leader, leader changed, timed
/// out, or any unlisted message).
///
/// `code` is the gRPC code's name (`OutOfRange`, which is how tonic's `Code` prints with `{:?}`).
/// A request that was never sent is also [`Outcome::Fail`], but only the client can know that.
pub fn outcome_of(code: &str, message: &str) -> Outcome {
    let is_certain = [REFUSALS, NOT_TAKEN].iter().any(|table| table.contains(&(code, message)));
    if is_certain { Outcome::Fail } else { Outcome::Unknown }
}

/// Returns the gRPC code that etcd sends with `message`, if the message is listed in [`REFUSALS`].
pub(crate) fn code_of(message: &str) -> Option<&'static str> {
    REFUSALS.iter().find(|(_, text)| *text == message).map(|(code, _)| *code)
}
