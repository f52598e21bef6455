//! **Created**: create requests are confirmed in order and with the requested watch id, they are rejected only for a
//! valid etcd reason, and no response addresses an unknown watcher. This file checks the rejections; the `streams`
//! module checks the rest while it assigns responses to watchers.
//!
//! # Source
//! etcd `mvcc/watcher.go` and `v3rpc/watch.go`, for the rejection reasons and their messages.

use super::guarantee::WatchGuarantee;
use crate::cluster_settings::ClusterSettings;
use crate::display;
use crate::history::{Blob, WatchCreateRequest};
use crate::streams::{Arrival, CREATED, Refused, Watcher, is_auth};
use crate::verdict::{Guarantee, Violation};

const DUPLICATE_ID: &str = "mvcc: duplicate watch ID provided on the WatchStream";
const EMPTY_RANGE: &str = "mvcc: watcher range is empty";
const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";

pub(super) const GUARANTEE: WatchGuarantee = WatchGuarantee::of(Guarantee {
    name: CREATED,
    question: "watch create requests are confirmed in order and with the requested id, and rejected only for a valid \
               reason; no response addresses an unknown watcher",
    needs_order: true,
    survives_inferred_start: true,
});

/// Returns whether the requested key range is empty. An empty `key` means the smallest key.
fn is_empty_range(request: &WatchCreateRequest) -> bool {
    let first = Blob::from("\0");
    let key = if request.key.is_empty() { &first } else { &request.key };
    let end = request.range_end.as_slice();
    !end.is_empty() && end != [0] && key.as_slice() >= end
}

/// Checks that a create request was rejected for a reason that etcd uses and that applies to the request.
pub(super) fn refused(refused: &Refused<'_>, settings: &ClusterSettings) -> Option<Violation> {
    let Refused { request, create, answer, taken } = refused;
    let reason = answer.response.cancel_reason.as_str();
    let earned = match reason {
        DUPLICATE_ID => request.watch_id != 0 && *taken,
        EMPTY_RANGE => is_empty_range(request),
        COMPACTED => request.start_revision < 0,
        reason => settings.auth && is_auth(reason),
    };
    if earned {
        return None;
    }
    let why = match reason {
        "" => "without a reason".to_owned(),
        DUPLICATE_ID => format!("with \"{reason}\", but the stream has no watcher with that id"),
        EMPTY_RANGE => format!("with \"{reason}\", but its range is not empty"),
        COMPACTED => format!("with \"{reason}\", but without a compact_revision"),
        _ if is_auth(reason) => {
            format!(
                "with \"{reason}\", which is not expected from this cluster; pass --believe auth to allow it"
            )
        }
        _ => format!("with \"{reason}\", a reason that etcd never gives"),
    };
    Some(violation(create.id, *answer, format!("{} was rejected {why}", display::describe(create))))
}

/// Reports a watcher that was created although its key range is empty.
pub(super) fn accepted(watcher: &Watcher<'_>) -> Option<Violation> {
    if !is_empty_range(watcher.request) {
        return None;
    }
    let reason = format!(
        "{} was created, but its range is empty: it should have been rejected with \"{EMPTY_RANGE}\"",
        display::describe(watcher.create)
    );
    Some(violation(watcher.create.id, watcher.created, reason))
}

fn violation(create: u64, answer: Arrival<'_>, reason: String) -> Violation {
    let evidence = vec![answer.record.id, create];
    Violation { checker: CREATED, anomaly: None, reason, evidence, revision: None }
}
