//! Checks that automatic compaction keeps the revisions of the retention period, and removes older ones in time.
//!
//! One client polls the current and the compact revision. Revisions written in the last half of the retention period
//! must exist, unless a `Compact` request removed them; the other half is a margin for clock skew and for reads in
//! flight. After writes stop, the store must eventually be compacted up to its current revision.

use std::collections::BTreeSet;

use mettle_api::etcdserverpb::AlarmType;
use mettle_api::etcdserverpb::alarm_request::AlarmAction;
use mettle_checker::history::{CompactRequest, Record, Request, Response};
use mettle_checker::service::Call;
use mettle_excuses::table::EARLY_COMPACTION;
use mettle_observe::model::Impairment;
use mettle_scenarios::checks;
use mettle_scenarios::time::SECOND;
use mettle_world::host::ClientNumber;

use super::Workload;
use crate::context::RunContext;
use crate::outcome::Outcome;

pub(super) const WORKLOAD: Workload = Workload {
    is_requested: |run| kept_ns(run).is_some(),
    start: |run, tasks| tasks.background(run.each_epoch(watch)),
};

/// Number of polls per retention period.
const POLLS: u64 = 8;
/// Retention periods allowed for the final compaction. Compaction runs once per period and keeps one period of history,
/// and a newly started leader has to begin counting again.
const ROUNDS: u64 = 4;

/// Returns the retention period (ns), or `None` if automatic compaction is off.
pub(crate) fn kept_ns(run: &RunContext) -> Option<u64> {
    let seconds = run.spec.cluster.retention_s;
    (seconds > 0 && run.capabilities().takes_plan_settings).then_some(seconds * SECOND)
}

/// Polls the members until the run ends, and checks that they do not compact too early.
async fn watch(run: RunContext) {
    let Some(kept_ns) = kept_ns(&run) else { return };
    let client = run.client_beside(ClientNumber::COMPACTOR);

    let (mut samples, mut compacted) = (Vec::new(), 0);
    for turn in 0.. {
        let known = run.model().endpoints();
        let member = known[turn % known.len()];
        client.pause(kept_ns / POLLS).await;
        let sent_ns = client.now_ns();
        let (reported, incarnation) =
            (run.recorder.reported_compaction(), run.cluster.boot_number(member));
        // Listing alarms needs a quorum, so the header's revision includes all writes committed before `sent_ns`.
        let alarms = client.alarm(member, AlarmAction::Get, AlarmType::Nospace, 0, SECOND).await;
        let header = alarms.ok().and_then(|answer| answer.header);
        if let Some(header) = header {
            samples.push((sent_ns, header.revision));
        }
        let hashed = client.hash_kv(member, 0, SECOND).await;
        // The history does not say when members compacted, so its checks accept any "compacted" response.
        if let Ok(actual) = hashed.as_ref().map(|it| it.compact_revision)
            && header.is_some()
            && reported > 0
            && incarnation == run.cluster.boot_number(member)
        {
            let reason = format!(
                "a client was told that the revisions before {reported} are compacted, but {member} later had compact revision {actual}"
            );
            run.verify(checks::RETENTION_KEPT, [member], reported <= actual, reason);
        }
        let Some(kept) = kept_from(&samples, kept_ns, client.now_ns()) else { continue };
        run.recorder.forgets_before(kept);
        if hashed.is_ok() {
            run.count_case(checks::RETENTION_KEPT);
        }
        let now = hashed.map_or(0, |answer| answer.compact_revision);
        // The recorder's limit covers `kept` and every `Compact` request.
        if now > compacted.max(run.recorder.compacted())
            && !run.excuses(
                &EARLY_COMPACTION,
                &[Impairment::ClockDrift],
                (member, sent_ns.saturating_sub(2 * kept_ns)),
                checks::RETENTION_KEPT,
            )
        {
            let reason = format!(
                "{member} has compacted up to revision {now}, but revision {kept} was current less than {} s ago, \
                 and the retention is {} s",
                kept_ns / 2 / SECOND,
                kept_ns / SECOND
            );
            run.violate(checks::RETENTION_KEPT, [member], reason);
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
        let is_running = |it: &_| run.cluster.running().contains(it);
        let Some(member) = run.model().serving().into_iter().find(is_running) else { return };
        if let Ok(answer) = client.hash_kv(member, 0, SECOND).await {
            compacted = answer.compact_revision;
        }
        if compacted >= revision {
            return run.count_case(checks::RETENTION_ENFORCED);
        }
        client.pause(kept_ns / POLLS).await;
    }
    let reason = format!(
        "revisions {compacted} to {revision} are not compacted {} s after the last write, but the retention is {} s",
        ROUNDS * kept_ns / SECOND,
        kept_ns / SECOND
    );
    run.verify(checks::RETENTION_ENFORCED, [], false, reason);
}

/// Adds the automatic compactions to the history as calls with an unknown outcome: one for each compact revision that a
/// watcher was cancelled with, and one for the final revision of each epoch.
pub(super) fn record_compactions(run: &RunContext, outcome: &mut Outcome) {
    let own_kept_ns = run.target.has_own_retention().then(|| {
        run.model().not_checked("which revisions --auto-compaction-retention keeps".to_owned());
        0
    });
    let Some(kept_ns) = own_kept_ns.or(kept_ns(run)) else { return };
    let ended = run.model().epochs().into_iter().filter(|it| it.ended_ns.is_some());
    let last = ended.filter_map(|epoch| {
        let records = epoch.records(&outcome.records);
        records.iter().filter_map(|it| Some(it.response.as_ref()?.header()?.revision)).max()
    });
    let reported = outcome.records.iter().filter_map(reported_compaction);
    let compactions: BTreeSet<_> = reported.chain(last).chain([run.recorder.revision()]).collect();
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
    let Some(Response::Watch(response)) = &record.response else { return None };
    Some(response.compact_revision).filter(|revision| response.canceled && *revision > 0)
}

/// Returns the oldest sampled revision within the last half of the retention period, which must not be compacted.
/// A sample is the time of a request (ns) and the revision returned, an upper bound on the revision at that time.
fn kept_from(samples: &[(u64, i64)], kept_ns: u64, now_ns: u64) -> Option<i64> {
    let since_ns = now_ns.saturating_sub(kept_ns / 2);
    let first = samples.partition_point(|(sent_ns, _)| *sent_ns < since_ns);
    samples.get(first).map(|(_, revision)| *revision)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_sample_in_half_the_retention_must_be_kept() {
        let kept_ns = 8 * SECOND;
        assert_eq!(kept_from(&[], kept_ns, 0), None, "there are no samples yet");
        let samples: Vec<_> = (1..=10).map(|it| (it * SECOND, 100 * it as i64)).collect();
        assert_eq!(kept_from(&samples, kept_ns, 4 * SECOND), Some(100));
        assert_eq!(kept_from(&samples, kept_ns, 10 * SECOND), Some(600));
        assert_eq!(kept_from(&samples, kept_ns, 20 * SECOND), None, "all samples are too old");
    }
}
