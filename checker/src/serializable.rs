//! Checks serializable reads: they may be stale, but must match the store at the revision they return.

use std::fmt::Write as _;

use crate::display;
use crate::history::Record;
use crate::linearizability::local_answer;
use crate::linearizability::ops::Ops;
use crate::model::{Mismatch, Scope, Store};
use crate::verdict::{SERIALIZABLE, Verdict, Violation};

/// Checks each serializable read with a revision up to `up_to`: the revision must exist, and the response must
/// match the store's contents at that revision.
pub(crate) fn serializable(ops: &Ops<'_>, store: &Store, up_to: i64) -> Verdict {
    for (revision, place) in ops.locals.all().iter().take_while(|local| local.0 <= up_to) {
        let record = ops.record(*place);
        let broken = |reason: String, mut evidence: Vec<u64>| {
            evidence.insert(0, record.id);
            let revision = Some(*revision);
            Verdict::Broken(Violation {
                checker: SERIALIZABLE,
                anomaly: None,
                reason,
                evidence,
                revision,
            })
        };
        if *revision < 1 || *revision > store.revision() {
            let reason = format!(
                "{} on member {} returned revision {revision}, which no write produced: the latest \
                 revision in the history is {}",
                display::describe(record),
                record.member,
                store.revision()
            );
            return broken(reason, Vec::new());
        }
        if *revision < store.floor() {
            continue; // This revision predates the recording, so its contents are unknown.
        }
        let writer = ops.mutator(*revision).map(|writer| ops.record(writer));
        if let Some(writer) = writer.filter(|writer| Some(writer.call_ns) > record.return_ns) {
            let reason = format!(
                "{} on member {} returned revision {revision} {} before {}, which produced that \
                 revision, was called",
                display::describe(record),
                record.member,
                display::duration(writer.call_ns - record.return_ns.unwrap_or(writer.call_ns)),
                display::describe(writer)
            );
            return broken(reason, vec![writer.id]);
        }
        if let Err(mismatch) = local_answer(ops, *place, store.at(*revision)) {
            let mut reason = format!(
                "{} on member {} returned revision {revision} {}",
                display::describe_in_full(record),
                record.member,
                display::mismatch(&mismatch)
            );
            let mut evidence = Vec::new();
            if let Some((written, writer)) = last_writer(ops, store, &mismatch, *revision) {
                let _ = write!(reason, ": {}", display::last_written(written, writer, record));
                evidence.push(writer.id);
            }
            return broken(reason, evidence);
        }
    }
    Verdict::Legal
}

/// Returns the revision and record of the last write, up to `revision`, to the key that mismatched.
fn last_writer<'a>(
    ops: &Ops<'a>,
    store: &Store,
    mismatch: &Mismatch,
    revision: i64,
) -> Option<(i64, &'a Record)> {
    let Scope::Key(key) = &mismatch.scope else { return None };
    let written = store.at(revision).get(key)?.mod_revision;
    Some((written, ops.record(ops.mutator(written)?)))
}
