//! Maps each of etcd's rejection messages to the condition that would justify it.

use crate::cluster_settings::ClusterSettings;
use crate::history::{PlainOp, Request};
use crate::model::{Invalid, Refusal};

/// The condition that would justify a rejection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// The request itself is invalid.
    Invalid(Invalid),
    /// A cluster setting: its `--believe` value, and whether it is enabled.
    Setting { option: &'static str, believed: bool },
    /// The state of the store or of a lease, which other checks verify.
    Store,
    /// None: the error cannot apply to this request.
    Nothing,
}

/// Returns the condition that would justify rejecting `request` with the message `text`.
pub(super) fn reason(request: &Request, text: &str, settings: &ClusterSettings) -> Reason {
    let invalid = Invalid::ALL.into_iter().find(|invalid| invalid.text() == text);
    if let Some(invalid) = invalid {
        return Reason::Invalid(invalid);
    }
    let if_so = |holds: bool| if holds { Reason::Store } else { Reason::Nothing };
    match text {
        text if text == Refusal::KeyNotFound.text() => if_so(keeps(request)),
        text if text == Refusal::LeaseNotFound.text() => if_so(names_lease(request)),
        "etcdserver: lease already exists" => {
            if_so(matches!(request, Request::LeaseGrant(grant) if grant.id != 0))
        }
        "etcdserver: mvcc: database space exceeded" if needs_space(request) => {
            Reason::Setting { option: "quota", believed: settings.quota }
        }
        "etcdserver: mvcc: database space exceeded" | "etcdserver: invalid sort option" => {
            Reason::Nothing
        }
        "etcdserver: permission denied"
        | "etcdserver: user name is empty"
        | "etcdserver: revision of auth store is old"
        | "etcdserver: invalid auth token" => {
            Reason::Setting { option: "auth", believed: settings.auth }
        }
        "etcdserver: corrupt cluster" => {
            Reason::Setting { option: "corrupt", believed: settings.corrupt }
        }
        // Compacted and future revisions are verified by the linearizability check.
        _ => Reason::Store,
    }
}

/// Returns whether any put in the request sets `ignore_value` or `ignore_lease`.
fn keeps(request: &Request) -> bool {
    request.ops().any(|op| match op {
        PlainOp::Put(put) => put.ignore_value || put.ignore_lease,
        _ => false,
    })
}

fn names_lease(request: &Request) -> bool {
    request.op().is_lease() || request.lease_puts().next().is_some()
}

/// Returns whether the request may grow the store, so that the quota applies to it.
fn needs_space(request: &Request) -> bool {
    matches!(request, Request::LeaseGrant(_))
        || request.ops().any(|op| matches!(op, PlainOp::Put(_)))
}

/// Describes why a request is invalid, as a clause of a violation message.
pub(super) fn why(invalid: Invalid, settings: &ClusterSettings) -> String {
    match invalid {
        Invalid::EmptyKey => "one of its keys is empty".to_owned(),
        Invalid::ValueProvided => "it sets both a value and ignore_value".to_owned(),
        Invalid::LeaseProvided => "it sets both a lease and ignore_lease".to_owned(),
        Invalid::TooManyOps => {
            format!("it has more than {} operations", settings.max_txn_ops)
        }
        Invalid::DuplicateKey => "it modifies a key twice".to_owned(),
        Invalid::TooLarge => {
            format!("it is larger than {} bytes", settings.max_request_bytes)
        }
        Invalid::TtlTooLarge => "its TTL exceeds etcd's maximum".to_owned(),
    }
}
