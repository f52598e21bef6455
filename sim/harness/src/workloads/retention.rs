//! Checks that automatic compaction keeps the revisions of the retention period, and removes older ones in time.
//!
//! One client polls the current and the compact revision. Revisions written in the last half of the retention period
//! must exist, unless a `Compact` request removed them; the other half is a margin for clock skew and for reads in
//! flight. After writes stop, the store must eventually be compacted up to its current revision.

use std::collections::VecDeque;

use mettle_api::etcdserverpb::AlarmType;
use mettle_api::etcdserverpb::alarm_request::AlarmAction;
use mettle_checker::history::{CompactRequest, Record, Request, Response};
use mettle_checker::service::Call;
use mettle_scenarios::{Plan, checks};

use super::Workload;
use crate::host::ClientNumber;
use crate::model::Impairment;
use crate::outcome::Outcome;
use crate::run_context::RunContext;

pub(super) const WORKLOAD: Workload = Workload {
    is_requested: |plan| kept_ns(plan).is_some(),
    start: |run, tasks| tasks.background(run.each_epoch(watch)),
};

const SECOND_NS: u64 = 1_000_000_000;

/// Number of polls per retention period.
const POLLS: u64 = 8;
/// Retention periods allowed for the final compaction. Compaction runs once per period and keeps one period of history,
/// and a newly started leader has to begin counting again.
const ROUNDS: u64 = 4;

/// Returns the retention period (ns), or `None` if automatic compaction is off.
pub(crate) fn kept_ns(plan: &Plan) -> Option<u64> {
    let seconds = plan.cluster.retention_s;
    (seconds > 0).then_some(seconds * SECOND_NS)
}

/// Polls the members until the run ends, and checks that they do not compact too early.
async fn watch(run: RunContext) {
    let Some(kept_ns) = kept_ns(&run.plan) else { return };
    let client = run.client_beside(ClientNumber::COMPACTOR);

    let (mut revisions, mut compacted) = (RevisionSamples::new(kept_ns), 0);
    for turn in 0.. {
        let known = run.model().endpoints();
        let member = known[turn % known.len()];
        client.pause(kept_ns / POLLS).await;
        let sent_ns = client.now_ns();
        // Listing alarms needs a quorum, so the header's revision includes all writes committed before `sent_ns`.
        let alarms = client.alarm(member, AlarmAction::Get, AlarmType::Nospace, 0, SECOND_NS).await;
        if let Some(header) = alarms.ok().and_then(|answer| answer.header) {
            revisions.at(sent_ns, header.revision);
        }
        let hashed = client.hash_kv(member, 0, SECOND_NS).await;
        let Some(kept) = revisions.kept_from(client.now_ns()) else { continue };
        run.recorder.forgets_before(kept);
        // A member with a fast clock compacts early.
        let is_checked = !run
            .model()
            .is_any_impaired(&[Impairment::ClockDrift], sent_ns.saturating_sub(2 * kept_ns));
        if is_checked && hashed.is_ok() {
            run.looked(checks::RETENTION_KEPT);
        }
        let now = hashed.map_or(0, |answer| answer.compact_revision);
        // The recorder's limit covers `kept` and every `Compact` request.
        if is_checked && now > compacted.max(run.recorder.compacted()) {
            let reason = format!(
                "{member} has compacted up to revision {now}, but revision {kept} was current less than {} s ago, \
                 and the retention is {} s",
                kept_ns / 2 / SECOND_NS,
                kept_ns / SECOND_NS
            );
            run.broken(checks::RETENTION_KEPT, reason);
        }
        compacted = compacted.max(now);
    }
}

/// Checks that a healthy, idle cluster compacts up to its current revision in time.
pub(crate) async fn forgets(run: RunContext, kept_ns: u64) {
    let client = run.client_beside(ClientNumber::COMPACTOR);
    let (revision, until_ns) = (run.recorder.revision(), client.now_ns() + ROUNDS * kept_ns);
    let mut compacted = 0;
    while client.now_ns() < until_ns {
        let Some(member) =
            run.model().serving().into_iter().find(|it| run.cluster.running().contains(it))
        else {
            return;
        };
        if let Ok(answer) = client.hash_kv(member, 0, SECOND_NS).await {
            compacted = answer.compact_revision;
        }
        if compacted >= revision {
            return run.looked(checks::RETENTION_ENFORCED);
        }
        client.pause(kept_ns / POLLS).await;
    }
    let reason = format!(
        "revisions {compacted} to {revision} are not compacted {} s after the last write, but the retention is {} s",
        ROUNDS * kept_ns / SECOND_NS,
        kept_ns / SECOND_NS
    );
    run.looked(checks::RETENTION_ENFORCED);
    run.broken(checks::RETENTION_ENFORCED, reason);
}

/// Adds the automatic compactions to the history as calls with an unknown outcome: one for each compact revision that a
/// watcher was cancelled with, and one for the final revision of each epoch.
pub(crate) fn tell(run: &RunContext, kept_ns: u64, outcome: &mut Outcome) {
    let ended = run.model().epochs().into_iter().filter(|it| it.ended_ns.is_some());
    let last = ended.filter_map(|epoch| {
        epoch
            .records(&outcome.records)
            .iter()
            .filter_map(|it| Some(it.response.as_ref()?.header()?.revision))
            .max()
    });
    let compactions = outcome.records.iter().filter_map(reported_compaction);
    let mut compactions: Vec<i64> =
        compactions.chain(last).chain([run.recorder.revision()]).collect();
    compactions.sort_unstable();
    compactions.dedup();
    for revision in compactions {
        let (id, process) = (outcome.records.len() as u64, run.recorder.process());
        let request = Request::Compact(CompactRequest { revision, physical: false });
        outcome.records.push(Record::called(id, process, 1, kept_ns / 2, request));
        // Mark the call as cancelled, so that the availability checks ignore it.
        outcome.calls.insert(id, Call { cancelled: true, ..Call::default() });
    }
}

/// Returns the compact revision if the record is a watch cancellation caused by a compaction.
fn reported_compaction(record: &Record) -> Option<i64> {
    match &record.response {
        Some(Response::Watch(response)) if response.canceled => {
            Some(response.compact_revision).filter(|revision| *revision > 0)
        }
        _ => None,
    }
}

/// Recent samples of the store's revision.
#[derive(Debug)]
struct RevisionSamples {
    kept_ns: u64,
    /// The time of each request (ns) and the revision returned, an upper bound on the revision at that time.
    samples: VecDeque<(u64, i64)>,
}

impl RevisionSamples {
    fn new(kept_ns: u64) -> RevisionSamples {
        RevisionSamples { kept_ns, samples: VecDeque::new() }
    }

    fn at(&mut self, sent_ns: u64, revision: i64) {
        self.samples.push_back((sent_ns, revision));
    }

    /// Returns the oldest sampled revision within the last half of the retention period, which must not be compacted.
    fn kept_from(&mut self, now_ns: u64) -> Option<i64> {
        let since_ns = now_ns.saturating_sub(self.kept_ns / 2);
        while self.samples.front().is_some_and(|(sent_ns, _)| *sent_ns < since_ns) {
            self.samples.pop_front();
        }
        self.samples.front().map(|(_, revision)| *revision)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_sample_in_half_the_retention_must_be_kept() {
        let mut revisions = RevisionSamples::new(8 * SECOND_NS);
        assert_eq!(revisions.kept_from(0), None, "there are no samples yet");
        for second in 1..=10 {
            revisions.at(second * SECOND_NS, 100 * second as i64);
        }
        assert_eq!(revisions.kept_from(4 * SECOND_NS), Some(100));
        assert_eq!(revisions.kept_from(10 * SECOND_NS), Some(600));
        assert_eq!(revisions.kept_from(20 * SECOND_NS), None, "all samples are too old");
    }
}
