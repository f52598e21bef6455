//! Builds the messages that explain why a history is not linearizable.

use std::fmt::Write as _;

use super::indeterminate::IndeterminateWrites;
use super::observations::shown_at;
use super::ops::{Ops, broken};
use super::replay::{Cause, ReplayFailure};
use crate::anomaly::{LOST_WRITE, NOT_LINEARIZABLE, PHANTOM_WRITE, WRONG_EVENT, WRONG_RESPONSE};
use crate::budget::megabytes;
use crate::display;
use crate::history::{KeyValue, Op, Outcome, PlainOp, Record, Request, RequestOp, Response};
use crate::model::{Mismatch, Scope};
use crate::verdict::{LINEARIZABILITY, Verdict};

/// Maximum number of candidate writes listed in a message.
const MAX_CANDIDATES_LISTED: usize = 5;

/// A message and the ids of the records that it mentions.
pub(crate) type Explanation = (String, Vec<u64>);

/// Builds the verdict for a history that is not linearizable.
pub(crate) fn refuted(
    ops: &Ops<'_>,
    indeterminate: &IndeterminateWrites<'_>,
    failure: &ReplayFailure,
) -> Verdict {
    let (mut reason, evidence) = explain(ops, failure);
    if failure.guessed {
        let _ = write!(
            reason,
            "; no placement of the {} of unknown outcome explains it",
            display::count(indeterminate.len(), "write")
        );
    }
    broken(anomaly(failure), reason, evidence, failure.revision)
}

fn anomaly(failure: &ReplayFailure) -> &'static str {
    match &failure.cause {
        Cause::Answer(_, mismatch) => anomaly_of(mismatch, failure.writer.is_some()),
        Cause::Nothing(_) | Cause::NoWriter => PHANTOM_WRITE,
        Cause::Event(..) => WRONG_EVENT,
        Cause::Open => NOT_LINEARIZABLE,
    }
}

pub(super) fn anomaly_of(mismatch: &Mismatch, has_writer: bool) -> &'static str {
    if has_writer && mismatch.misses_a_write() { LOST_WRITE } else { WRONG_RESPONSE }
}

/// Describes a watch event or serializable read that contradicts an otherwise linearizable history.
pub(crate) fn contradicted_evidence(ops: &Ops<'_>, failure: &ReplayFailure) -> Explanation {
    let (reason, evidence) = explain(ops, failure);
    let reason = format!(
        "the responses are linearizable, but watch events or serializable reads contradict them: {reason}"
    );
    (reason, evidence)
}

/// Describes a search that ran out of budget: the unclaimed revisions, the candidate writes, and the
/// flag that raises the limit.
pub(crate) fn inconclusive(ops: &Ops<'_>, failure: &ReplayFailure, steps: u64) -> Explanation {
    if failure.is_abandoned {
        let reason =
            "the search for an order was stopped, because the history breaks another guarantee";
        return (reason.to_owned(), Vec::new());
    }
    let (furthest, mut evidence) = explain(ops, failure);
    let holes = region(ops, failure.revision);
    let region = match holes[..] {
        [] => "the revisions after the last one in a response".to_owned(),
        [one] => format!("revision {one}, which no acknowledged write produced"),
        [first, .., last] => format!(
            "{} that no acknowledged write produced (from {first} to {last})",
            display::count(holes.len(), "revision")
        ),
    };
    let names: Vec<String> = ops
        .unknown
        .iter()
        .map(|place| ops.record(*place))
        .take(MAX_CANDIDATES_LISTED)
        .map(display::describe)
        .collect();
    let more = ops.unknown.len().saturating_sub(MAX_CANDIDATES_LISTED);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    let (short, option) = match failure.held {
        Some(held) => {
            let megabytes = megabytes(held);
            (format!("the search ran out of memory (it used {megabytes} MB)"), "--memory")
        }
        None => (format!("the search ran out of steps (it used {steps})"), "--steps"),
    };
    let reason = format!(
        "{short} while trying to explain {region}; raise the limit with {option}. Candidates: {} of \
         unknown outcome ({}{more}). Recording a watch on all keys avoids this search. It reached \
         revision {} of {}, where {furthest}",
        display::count(ops.unknown.len(), "write"),
        names.join(", "),
        failure.revision,
        ops.top
    );
    evidence
        .extend(ops.unknown.iter().take(MAX_CANDIDATES_LISTED).map(|place| ops.record(*place).id));
    (reason, evidence)
}

/// Builds the `unknown` verdict for a search that ran out of budget.
pub(crate) fn open(ops: &Ops<'_>, failure: &ReplayFailure, steps: u64) -> Verdict {
    let (reason, evidence) = inconclusive(ops, failure, steps);
    Verdict::unknown(LINEARIZABILITY, reason, evidence)
}

/// Returns the unclaimed revisions up to `revision`, or all of them if there are none in that range.
fn region(ops: &Ops<'_>, revision: i64) -> Vec<i64> {
    let holes: Vec<i64> = ops.holes().take_while(|hole| *hole <= revision).collect();
    if holes.is_empty() { ops.holes().collect() } else { holes }
}

fn explain(ops: &Ops<'_>, failure: &ReplayFailure) -> Explanation {
    let revision = failure.revision;
    match &failure.cause {
        Cause::Answer(place, mismatch) => {
            let writer = failure.writer.map(|(written, writer)| (written, ops.record(writer)));
            wrong_response(ops.record(*place), revision, mismatch, writer)
        }
        Cause::Nothing(place) => {
            let record = ops.record(*place);
            let reason = format!(
                "{} was acknowledged as a write at revision {revision}, but it would have changed \
                 nothing at that revision",
                display::describe(record)
            );
            (reason, vec![record.id])
        }
        Cause::Event(mismatch, received) => {
            let mut evidence = vec![*received];
            let mut reason = describe_event(ops, *received, mismatch, revision);
            if let Some(writer) = ops.mutator(revision) {
                let writer = ops.record(writer);
                let _ = write!(reason, "; {} produced that revision", display::describe(writer));
                evidence.push(writer.id);
            }
            (reason, evidence)
        }
        Cause::NoWriter => no_writer(ops, revision),
        Cause::Open => ("no contradiction had been found yet".to_owned(), Vec::new()),
    }
}

/// Describes a response that differs from the model's. `writer` is the last write of the key, with its revision.
pub(super) fn wrong_response(
    record: &Record,
    revision: i64,
    mismatch: &Mismatch,
    writer: Option<(i64, &Record)>,
) -> Explanation {
    let mut evidence = vec![record.id];
    let mut because = String::new();
    if let Some((written, writer)) = writer {
        if writes_itself(&record.request, mismatch) {
            ": the transaction itself wrote it".clone_into(&mut because);
        } else {
            because = format!(": {}", display::last_written(written, writer, record));
            evidence.push(writer.id);
        }
    }
    let reason = format!(
        "{} returned at revision {revision} {}{because}",
        display::describe_in_full(record),
        display::mismatch(mismatch),
    );
    (reason, evidence)
}

/// Returns whether the mismatch is in a transaction's read of a key that the same transaction puts.
fn writes_itself(request: &Request, mismatch: &Mismatch) -> bool {
    let (Request::Txn(txn), Scope::Key(key)) = (request, &mismatch.scope) else { return false };
    let operations = txn.success.iter().chain(&txn.failure);
    let reads = mismatch.field.starts_with("responses[") && !mismatch.field.contains("prev_kv");
    let mut puts = operations.filter_map(|op| match op {
        RequestOp::Put(put) => Some(&put.key),
        _ => None,
    });
    reads && puts.any(|put| put == key)
}

/// Describes a watch event that is missing or contradicts the store.
fn describe_event(ops: &Ops<'_>, received: u64, mismatch: &Mismatch, revision: i64) -> String {
    let record = ops.records.iter().find(|record| record.id == received);
    let by = record.map(display::describe).unwrap_or_default();
    let (expected, got) = (&mismatch.expected, mismatch.got.to_string());
    if got.is_empty() {
        return format!("{by} received later events, but not {expected} at revision {revision}");
    }
    let at = record.map_or(0, |record| record.call_ns);
    format!("the event {got} in {by} at {} is wrong: {expected}", display::time(at))
}

/// Describes a revision that no write can have produced: which operation saw it, and which request
/// carried its value.
fn no_writer(ops: &Ops<'_>, revision: i64) -> Explanation {
    let mut evidence = Vec::new();
    let mut reason = format!("no write can have produced revision {revision}");
    let observation = ops.observers.all().iter().map(|(_, place)| *place);
    let observation = observation.chain(ops.mutators.iter().flatten().copied());
    let received = ops.records.iter().filter(|record| record.request.op() == Op::WatchResponse);
    let mut observations = observation
        .map(|place| ops.record(place))
        .chain(received)
        .filter_map(|record| shown_at(record, revision).map(|kv| (record, kv)));
    if let Some((record, kv)) = observations.next() {
        evidence.push(record.id);
        let _ = write!(
            reason,
            ", but {} returned {}={} with that mod_revision",
            display::describe(record),
            display::short(&kv.key),
            display::short(&kv.value)
        );
        let twin = ops.records.iter().find(|other| {
            matches!(&other.request, Request::Put(put) if put.key == kv.key && put.value == kv.value)
        });
        if let Some(twin) = twin {
            let _ =
                write!(reason, "; {} {}", display::describe(twin), describe_outcome(twin, record));
            evidence.push(twin.id);
        } else if !kv.value.is_empty() && !is_put(ops, kv) {
            reason.push_str(", a value that no client wrote");
        }
        return (reason, evidence);
    }
    let at = ops.observers.first(revision);
    let above = ops.observers.all().get(at).map(|(seen, place)| (*seen, *place));
    let next = (revision..=ops.top).find_map(|next| Some((next, ops.mutator(next)?)));
    if let Some((seen, place)) = [above, next].into_iter().flatten().min() {
        let record = ops.record(place);
        evidence.push(record.id);
        let _ = write!(
            reason,
            ", but {} returned revision {seen}: every acknowledged write produced a different revision",
            display::describe(record)
        );
        if let Some((candidate, read, seen, written)) = unchanged(ops, revision) {
            let _ = write!(
                reason,
                "; {} would have changed its key, but {} shows that key at revision {seen} with \
                 mod_revision {written}",
                display::describe(candidate),
                display::describe(read)
            );
            evidence.extend([read.id, candidate.id].into_iter().filter(|id| *id != record.id));
        }
        let candidates = ops.unknown.len();
        if candidates > 0 {
            let _ = write!(
                reason,
                ", and none of the {} of unknown outcome fits there",
                display::count(candidates, "write")
            );
        }
    }
    (reason, evidence)
}

/// Finds an indeterminate put that cannot have produced `revision`, because a later read returned an
/// older version of its key. Returns the put, the read, the read's revision and the `mod_revision` it
/// returned.
fn unchanged<'a>(ops: &Ops<'a>, revision: i64) -> Option<(&'a Record, &'a Record, i64, i64)> {
    let later = &ops.observers.all()[ops.observers.first(revision)..];
    later.iter().find_map(|(seen, place)| {
        let read = ops.record(*place);
        let (Request::Range(request), Some(Response::Range(answer))) =
            (&read.request, &read.response)
        else {
            return None;
        };
        let shown = answer.kvs.iter().filter(|kv| kv.mod_revision < revision);
        shown.filter(|_| request.revision <= 0).find_map(|kv| {
            let mut unknown = ops.unknown.iter().map(|place| ops.record(*place));
            let put = unknown
                .find(|record| matches!(&record.request, Request::Put(put) if put.key == kv.key && put.value != kv.value))?;
            Some((put, read, *seen, kv.mod_revision))
        })
    })
}

/// Returns whether any request, including a transaction, may have put this value.
fn is_put(ops: &Ops<'_>, kv: &KeyValue) -> bool {
    let mut ops = ops.records.iter().flat_map(|record| record.request.ops());
    ops.any(|op| {
        matches!(op, PlainOp::Put(put)
            if put.ignore_value || put.key == kv.key && put.value == kv.value)
    })
}

/// Describes the outcome of the put `twin`, whose value was read with a revision that it did not produce.
fn describe_outcome(twin: &Record, observation: &Record) -> String {
    match (twin.outcome, display::revision(twin)) {
        (Outcome::Ok, made) => {
            let made = made.unwrap_or_default();
            format!("was acknowledged at revision {made}: it was applied twice")
        }
        (Outcome::Fail, _) => "definitely failed".to_owned(),
        (Outcome::Unknown, _) if observation.return_ns.is_some_and(|at| at < twin.call_ns) => {
            format!(
                "cannot have produced it, since it was {}",
                display::relative(twin, observation)
            )
        }
        (Outcome::Unknown, _) => "cannot have produced it".to_owned(),
    }
}
