//! Describes a lease timeline that has no valid order.

use super::event::LeaseEventKind;
use super::search::Stuck;
use super::state::Lease;
use crate::display;
use crate::verdict::{LEASE, Violation};

impl Stuck {
    /// Builds the violation of lease `id`. `witness` returns the first record that shows a revision.
    pub(crate) fn violation(&self, id: i64, witness: impl Fn(i64) -> Option<u64>) -> Violation {
        let Stuck { event, state } = self;
        let what = match event.kind {
            LeaseEventKind::Grant(_) => "was granted again".to_owned(),
            LeaseEventKind::Renew(promise) => format!("was renewed for {} s", promise.ttl),
            LeaseEventKind::Revoke => "was revoked".to_owned(),
            LeaseEventKind::Present | LeaseEventKind::Attach | LeaseEventKind::Detach => {
                "was in use".to_owned()
            }
            LeaseEventKind::Absent => "was not found".to_owned(),
            LeaseEventKind::End => {
                format!("expired early: revision {} deleted its keys", event.revision())
            }
        };
        let why = match state.lease {
            Lease::Live { promise, .. }
                if promise.until_ns == u64::MAX
                    || state.has_keys
                        && event.kind != LeaseEventKind::End
                        && promise.until_ns <= event.by_ns =>
            {
                "no revision or revocation had ended it".to_owned()
            }
            Lease::Live { promise, .. } => format!(
                "it had a TTL of {} s, and its earliest legal expiry was {}",
                promise.ttl,
                display::time(promise.until_ns)
            ),
            Lease::Absent | Lease::Revoking { .. } => "it did not exist then".to_owned(),
        };
        let reason = format!(
            "lease {id} {what} by {}, but {why}; no order of the grants, revocations and expiries of this id fits",
            display::time(event.by_ns)
        );
        let offender = event.record.or_else(|| witness(event.revision()));
        let mut evidence: Vec<u64> = offender.into_iter().chain(state.since).collect();
        evidence.dedup();
        let revision = Some(event.revision()).filter(|revision| *revision > 0);
        Violation { checker: LEASE, anomaly: None, reason, evidence, revision }
    }
}
