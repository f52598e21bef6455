//! Applies a write and compares the model with every response and watch event at its revision.

use super::outcome::Contradiction;
use super::work::KEY;
use super::{Cause, Replay};
use crate::history::{Blob, PlainResponse, Record, Response};
use crate::linearizability::indeterminate::reads;
use crate::linearizability::unplaced::oldest_read;
use crate::linearizability::watch_evidence::local_answer;
use crate::model::{Mismatch, Scope, Span};

impl Replay<'_, '_> {
    /// Applies the acknowledged write of `revision`, then checks the reads at that revision.
    pub(super) fn apply_acknowledged(&mut self, revision: i64) -> Result<(), Contradiction> {
        let place = self.ops.mutator(revision).expect("revision is acknowledged");
        let result = self.check_response(place);
        if let Err(mismatch) = result {
            return Err(self.contradiction(place, mismatch, revision));
        }
        if self.store.revision() != revision {
            let spans = reads(&self.ops.record(place).request);
            return Err(Contradiction { cause: Cause::Nothing(place), spans, at: revision - 1 });
        }
        self.check_gap(revision)
    }

    /// Checks every read and watch event at `revision` against the store.
    pub(super) fn check_gap(&mut self, revision: i64) -> Result<(), Contradiction> {
        let ops = self.ops;
        for (_, place) in ops.observers.at(revision) {
            self.check_observer(*place, revision)?;
        }
        let Some(watch_evidence) = self.watch_evidence.filter(|_| revision >= self.first_hole)
        else {
            return Ok(());
        };
        let hole = self.ops.mutator(revision).is_none();
        self.steps += 1;
        self.visit(watch_evidence.comparisons(&self.store, revision, hole));
        watch_evidence.agree(ops.recorded, &self.store, revision, hole).map_err(|denied| {
            let spans = spans_of(&denied.mismatch, Vec::new);
            let cause = Cause::Event(Box::new(denied.mismatch), denied.record.id);
            Contradiction { cause, spans, at: revision - 1 }
        })?;
        for (_, place) in ops.locals.at(revision) {
            self.steps += 1;
            self.visit(KEY * ops.record(*place).response.as_ref().map_or(0, keys_shown));
            local_answer(ops, *place, self.store.now())
                .map_err(|mismatch| self.contradiction(*place, mismatch, revision))?;
        }
        Ok(())
    }

    /// Executes a request on the model and compares the result with the recorded response.
    fn check_response(&mut self, place: u32) -> Result<(), Mismatch> {
        let record = self.ops.record(place);
        match (self.execute(&record.request), &record.response) {
            (Err(refusal), _) => Err(refused(refusal.text())),
            (Ok(expected), Some(got)) => self.compare(record, expected, got),
            (Ok(_), None) => Ok(()),
        }
    }

    fn check_observer(&mut self, place: u32, revision: i64) -> Result<(), Contradiction> {
        let result = self.check_response(place);
        let changed = self.store.revision() != revision;
        if changed {
            self.store.undo_to(revision);
        }
        let result = result.and_then(|()| {
            if changed { Err(refused("a write that produces a new revision")) } else { Ok(()) }
        });
        result.map_err(|mismatch| self.contradiction(place, mismatch, revision))
    }

    /// Builds the contradiction for a mismatched response. It depends on the state just before
    /// `revision`, or at the oldest explicit revision that the request reads.
    fn contradiction(&self, place: u32, mismatch: Mismatch, revision: i64) -> Contradiction {
        let past = oldest_read(&self.ops.record(place).request);
        let at = past.map_or(revision - 1, |past| past.min(revision - 1));
        let spans = self.spans(place, &mismatch);
        Contradiction { cause: Cause::Answer(place, Box::new(mismatch)), spans, at }
    }

    fn compare(
        &self,
        record: &Record,
        mut expected: Response,
        got: &Response,
    ) -> Result<(), Mismatch> {
        self.ops.recorded.fade(&mut expected);
        self.store.differ(record, &expected, got)
    }

    fn spans(&self, place: u32, mismatch: &Mismatch) -> Vec<Span> {
        spans_of(mismatch, || reads(&self.ops.record(place).request))
    }

    /// Returns whether the write just applied at revision `hole` agrees with all responses and events.
    pub(in crate::linearizability) fn stands(&mut self, hole: i64) -> bool {
        self.check_keys_seen(hole).and_then(|()| self.check_gap(hole)).is_ok()
    }

    /// Checks that the write at revision `hole` wrote every key that a response shows with that `mod_revision`.
    pub(super) fn check_keys_seen(&self, hole: i64) -> Result<(), Contradiction> {
        for seen in self.answer_evidence.at_hole(hole) {
            self.visit(KEY);
            let kv = seen.kv;
            let now = self.store.now().get(&kv.key);
            let same = now.is_some_and(|now| {
                let mut must = now.of(&kv.key);
                self.ops.recorded.fade_kv(&mut must);
                if seen.keys_only {
                    must.value = Blob::default();
                    if kv.lease == 0
                        && self.store.releases.may_omit_lease(self.ops.record(seen.place))
                    {
                        must.lease = 0;
                    }
                }
                must.mod_revision == hole && must == *kv
            });
            if !same {
                let mismatch = Mismatch {
                    field: "kvs".to_owned(),
                    expected: now.map_or_else(
                        || "absent".into(),
                        |now| format!("{}={} at version {}", kv.key, now.value, now.version).into(),
                    ),
                    got: format!(
                        "{}={} at version {} (mod_revision {hole})",
                        kv.key, kv.value, kv.version
                    )
                    .into(),
                    scope: Scope::Key(kv.key.clone()),
                };
                let spans = vec![Span::one(&kv.key)];
                return Err(Contradiction {
                    cause: Cause::Answer(seen.place, Box::new(mismatch)),
                    spans,
                    at: hole - 1,
                });
            }
        }
        Ok(())
    }
}

/// Returns the number of keys returned by the ranges in `response`.
fn keys_shown(response: &Response) -> usize {
    let shown = |answer| match answer {
        PlainResponse::Range(range) => range.kvs.len(),
        PlainResponse::Put(_) | PlainResponse::DeleteRange(_) => 0,
    };
    match response {
        Response::Range(range) => shown(PlainResponse::Range(range)),
        Response::Txn(txn) => txn.answers().map(shown).sum(),
        _ => 0,
    }
}

fn refused(text: &str) -> Mismatch {
    Mismatch {
        field: "response".to_owned(),
        expected: text.to_owned().into(),
        got: "an answer".into(),
        scope: Scope::Request,
    }
}

fn spans_of(mismatch: &Mismatch, request: impl FnOnce() -> Vec<Span>) -> Vec<Span> {
    match &mismatch.scope {
        Scope::Key(key) => vec![Span::one(key)],
        Scope::Request => request(),
        Scope::Nothing => Vec::new(),
    }
}
