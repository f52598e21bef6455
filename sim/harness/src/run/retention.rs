//! A cluster that compacts by itself forgets nothing that it is to keep, and all else in time.
//!
//! Nobody else compacts in such a run. A client asks at which revision the store stands, and up to where it is
//! compacted. What was written in the last half of the time that history is kept has to be there: the other half is
//! for clocks that run apart, and for clients that ask for history meanwhile. Once nobody writes, only the present
//! is left.

use std::collections::VecDeque;

use mettle_api::etcdserverpb::AlarmType;
use mettle_api::etcdserverpb::alarm_request::AlarmAction;
use mettle_checker::history::{CompactRequest, Record, Request, Response};
use mettle_checker::service::Call;
use mettle_scenarios::fault::{ClockFault, Fault};
use mettle_scenarios::{Plan, checks};

use crate::host::ClientNumber;
use crate::member::Member;
use crate::outcome::Outcome;
use crate::run_context::RunContext;

const SECOND_NS: u64 = 1_000_000_000;

/// So often the client asks within the time that history is kept.
const LOOKS: u64 = 8;
/// A compaction is due once in the time that history is kept, and its history is as old by then. A leader that has
/// just started remembers nothing of before.
const ROUNDS: u64 = 4;

/// How long the members keep history (ns); nothing where they do not compact by themselves.
pub(super) fn kept_ns(plan: &Plan) -> Option<u64> {
    let seconds = plan.cluster.retention_s;
    (seconds > 0).then_some(seconds * SECOND_NS)
}

/// Asks to the end of the run.
pub(super) async fn watch(run: RunContext, kept_ns: u64) {
    let client = run.client_beside(ClientNumber::COMPACTOR);
    // A member whose clock runs fast keeps less.
    let is_judged = !run.plan.faults.iter().any(|planned| drifts(&planned.fault));
    let (mut stood, mut compacted) = (Stood::new(kept_ns), 0);
    for member in Member::all(run.plan.members).cycle() {
        client.pause(kept_ns / LOOKS).await;
        let asked_ns = client.now_ns();
        // The quorum answers for this one, so the store stands there or further on.
        let whole = client.alarm(member, AlarmAction::Get, AlarmType::Nospace, 0, SECOND_NS).await;
        if let Some(header) = whole.ok().and_then(|answer| answer.header) {
            stood.at(asked_ns, header.revision);
        }
        let hashed = client.hash_kv(member, 0, SECOND_NS).await;
        let Some(kept) = stood.kept_from(client.now_ns()) else { continue };
        run.recorder.forgets_before(kept);
        if is_judged && hashed.is_ok() {
            run.looked(checks::RETENTION_KEPT);
        }
        let now = hashed.map_or(0, |answer| answer.compact_revision);
        if is_judged && now > compacted.max(kept) {
            let reason = format!(
                "{member} is compacted up to revision {now}, and the store stood at {kept} less than {} s ago: \
                 it is to keep {} s",
                kept_ns / 2 / SECOND_NS,
                kept_ns / SECOND_NS
            );
            run.broken(checks::RETENTION_KEPT, reason);
        }
        compacted = compacted.max(now);
    }
}

fn drifts(fault: &Fault) -> bool {
    matches!(fault, Fault::Clock(ClockFault::ClockDrift { .. }))
}

/// Waits in a whole cluster, in which nobody writes, until only the present is left.
pub(super) async fn forgets(run: RunContext, kept_ns: u64) {
    let client = run.client_beside(ClientNumber::COMPACTOR);
    let (revision, until_ns) = (run.recorder.revision(), client.now_ns() + ROUNDS * kept_ns);
    let mut compacted = 0;
    while client.now_ns() < until_ns {
        let Some(member) = run.cluster.running().first().copied() else { return };
        if let Ok(answer) = client.hash_kv(member, 0, SECOND_NS).await {
            compacted = answer.compact_revision;
        }
        if compacted >= revision {
            return run.looked(checks::RETENTION_ENFORCED);
        }
        client.pause(kept_ns / LOOKS).await;
    }
    let reason = format!(
        "nobody has written for {} s, and revisions {compacted} to {revision} are there still: history is kept for {} s",
        ROUNDS * kept_ns / SECOND_NS,
        kept_ns / SECOND_NS
    );
    run.looked(checks::RETENTION_ENFORCED);
    run.broken(checks::RETENTION_ENFORCED, reason);
}

/// Puts the compactions that the cluster made by itself into its history, as calls that had no answer: those that
/// watchers were told of, and one of all that was written.
pub(super) fn tell(run: &RunContext, kept_ns: u64, outcome: &mut Outcome) {
    let told = outcome.records.iter().filter_map(compaction_told);
    let mut told: Vec<i64> = told.chain([run.recorder.revision()]).collect();
    told.sort_unstable();
    told.dedup();
    for revision in told {
        let (id, process) = (outcome.records.len() as u64, run.recorder.process());
        let request = Request::Compact(CompactRequest { revision, physical: false });
        outcome.records.push(Record::called(id, process, 1, kept_ns / 2, request));
        // No client waits for them.
        outcome.calls.insert(id, Call { cancelled: true, ..Call::default() });
    }
}

/// The compaction for which a watcher was ended.
fn compaction_told(record: &Record) -> Option<i64> {
    match &record.response {
        Some(Response::Watch(response)) if response.canceled => {
            Some(response.compact_revision).filter(|revision| *revision > 0)
        }
        _ => None,
    }
}

/// At which revisions the store stood.
#[derive(Debug)]
struct Stood {
    kept_ns: u64,
    /// When the quorum was asked (ns), and what it said: the store had not come further by then.
    answers: VecDeque<(u64, i64)>,
}

impl Stood {
    fn new(kept_ns: u64) -> Stood {
        Stood { kept_ns, answers: VecDeque::new() }
    }

    fn at(&mut self, asked_ns: u64, revision: i64) {
        self.answers.push_back((asked_ns, revision));
    }

    /// The store stood there, or had not come so far, when half of the time began that history is kept.
    fn kept_from(&mut self, now_ns: u64) -> Option<i64> {
        let since_ns = now_ns.saturating_sub(self.kept_ns / 2);
        while self.answers.front().is_some_and(|(asked_ns, _)| *asked_ns < since_ns) {
            self.answers.pop_front();
        }
        self.answers.front().map(|(_, revision)| *revision)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_is_kept_from_the_first_answer_within_half_of_its_time() {
        let mut stood = Stood::new(8 * SECOND_NS);
        assert_eq!(stood.kept_from(0), None, "nobody has answered");
        for second in 1..=10 {
            stood.at(second * SECOND_NS, 100 * second as i64);
        }
        assert_eq!(stood.kept_from(4 * SECOND_NS), Some(100));
        assert_eq!(stood.kept_from(10 * SECOND_NS), Some(600));
        assert_eq!(stood.kept_from(20 * SECOND_NS), None, "the answers are old");
    }
}
