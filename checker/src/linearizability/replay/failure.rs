//! Records the contradiction at the highest revision reached, and the write that last changed its key.

use super::{Cause, Replay, ReplayFailure};
use crate::history::{PlainOp, Request, TxnRequest};
use crate::model::Scope;

impl Replay<'_, '_> {
    pub(super) fn deepen(&mut self, revision: i64, cause: Cause) {
        let deepest = self.deepest.as_ref();
        // At the same revision, prefer a specific mismatch over `NoWriter`.
        let better = deepest.is_none_or(|deepest| {
            deepest.revision < revision
                || deepest.revision == revision && matches!(deepest.cause, Cause::NoWriter)
        });
        if better {
            self.deepest = Some(self.failure(revision, cause));
        }
    }

    pub(super) fn failure(&self, revision: i64, cause: Cause) -> ReplayFailure {
        let scope = match &cause {
            Cause::Answer(_, mismatch) | Cause::Event(mismatch, _) => Some(&mismatch.scope),
            Cause::Nothing(_) | Cause::NoWriter | Cause::Open => None,
        };
        let key = match scope {
            Some(Scope::Key(key)) => Some(key),
            _ => None,
        };
        let writer = key.and_then(|key| {
            let seen = match &cause {
                Cause::Answer(place, _) => {
                    let latest = revision - i64::from(self.ops.mutator(revision) == Some(*place));
                    revision_read(&self.ops.record(*place).request, latest)?
                }
                _ => revision,
            };
            let written = self.store.at(seen).get(key)?.mod_revision;
            let placed = || {
                let point = self.choice_points.iter().find(|point| point.hole == written)?;
                Some(self.ops.unknown[point.chosen? as usize])
            };
            self.ops.mutator(written).or_else(placed).map(|place| (written, place))
        });
        let guessed = !self.choice_points.is_empty();
        ReplayFailure { revision, cause, writer, guessed, held: None, is_abandoned: false }
    }

    pub(super) fn last_failure(&self) -> ReplayFailure {
        let revision = self.store.revision() + 1;
        self.deepest.clone().unwrap_or_else(|| self.failure(revision, Cause::NoWriter))
    }
}

/// Returns the revision that `request` reads when the store is at `latest`, or `None` if it may read several.
pub(in crate::linearizability) fn revision_read(request: &Request, latest: i64) -> Option<i64> {
    match request {
        Request::Range(range) if range.revision > 0 => Some(latest.min(range.revision)),
        Request::Txn(txn) if reads_past_revision(txn) => None,
        _ => Some(latest),
    }
}

/// Returns whether `txn` reads at an explicit revision.
fn reads_past_revision(txn: &TxnRequest) -> bool {
    txn.ops().any(|op| matches!(op, PlainOp::Range(range) if range.revision > 0))
}
