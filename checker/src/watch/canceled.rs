//! **Canceled**: a watcher is canceled only on request, by a compaction, or by an auth error. The `streams` module
//! checks that no response follows the cancellation.

use super::context::{Found, WatcherCheck};
use super::guarantee::WatchGuarantee;
use crate::streams::{Arrival, CANCELED, is_auth};
use crate::verdict::Guarantee;

pub(super) const GUARANTEE: WatchGuarantee = WatchGuarantee::of(Guarantee {
    name: CANCELED,
    question: "a watcher is canceled only on request, by a compaction or by an auth error, and receives nothing \
               afterwards",
    needs_order: true,
    survives_inferred_start: true,
});

/// Checks a cancellation that is not due to a compaction. Etcd sends one only on request or for an auth error.
pub(super) fn was_requested(walk: &WatcherCheck<'_, '_>, arrival: Arrival<'_>) -> Found {
    let Arrival { record, response } = arrival;
    let reason = &response.cancel_reason;
    if walk.watcher.cancel.is_some() || walk.settings.auth && is_auth(reason) {
        return Ok(());
    }
    let what = if reason.is_empty() {
        "the watcher was canceled without a cancel request or a reason".to_owned()
    } else if is_auth(reason) {
        format!(
            "the watcher was canceled with \"{reason}\", which is not expected from this cluster; \
             pass --believe auth to allow it"
        )
    } else {
        format!(
            "the watcher was canceled without a cancel request, with a reason that etcd never \
             gives: \"{reason}\""
        )
    };
    walk.wrong(CANCELED, response.header.revision, what, record)
}
