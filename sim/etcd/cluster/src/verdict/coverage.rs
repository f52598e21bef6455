//! Says what a run covered, and what it left out.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use mettle_checker::display::time;
use mettle_checker::history::{Outcome, Record, Request};
use mettle_checker::service::Availability;
use mettle_excuses::{Excuse, Failure, table};
use mettle_observe::model::{Impairment, Model};
use mettle_plans::planner::{failed_syncs, rule_of, step_of, unmet_need};
use mettle_reports::timeline::Topic;
use mettle_reports::verdict::{
    AVAILABILITY_REQUESTS, DISK, HISTORY_SKIPS, LEADER_CHANGES, NOT_CHECKED, Status, Verdict,
};
use mettle_scenarios::fault::{Fault, ProcessFault};
use mettle_scenarios::settings::Floor;
use mettle_scenarios::tape::Step;
use mettle_world::member::Member;

use super::Finished;
use super::findings::finding;
use crate::context::script::Script;
use crate::outcome::Convergence;

/// Returns a reason for each step, operation and directed test that the scenario's author wrote, and that never ran.
pub(super) fn unrun(run: Finished<'_>) -> Vec<String> {
    let Finished { spec, outcome, ledger, .. } = run;
    let required = |key| spec.floor.traffic.get(key).copied().unwrap_or(0);
    let mut steps: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (planned, count) in spec.faults.iter().zip(&outcome.faults) {
        // `real` is documented to run a scenario without the faults that it cannot inject.
        if outcome.is_from_outside
            && let Err(why) = crate::target::real::can_inject(planned)
        {
            ledger.model().not_checked(format!("the fault `{}`: {why}", planned.fault.word()));
            continue;
        }
        let step = (rule_of(planned.id), step_of(planned.id));
        steps.entry(step).or_default().push((planned, count.fired));
    }
    steps.retain(|(rule, _), repeats| {
        (1..=required(Floor::WRITTEN_FAULTS)).contains(&(*rule).into())
            && repeats.iter().all(|(_, fired)| *fired == 0)
    });
    let steps = steps.into_iter().map(|((rule, step), repeats)| {
        let (planned, _) = repeats[0];
        let (word, reason) = (planned.fault.word(), ledger.reason(planned.id));
        let reason =
            reason.as_deref().unwrap_or("its target never reached the state that it acts on");
        format!("step {} of [[fault]] {rule} (`{word}`) did not run: {reason}", step + 1)
    });
    let mut unrun: Vec<_> = steps.collect();
    if required(Floor::WRITTEN_OPERATIONS) > 0 && run.context.is_some() {
        let script = spec.tape().into_iter().flat_map(|tape| &tape.steps);
        let unsent = script.filter(|step| !ledger.model().has_begun(step.name));
        unrun.extend(unsent.map(|step| {
            let reason = if step.is_rpc() && outcome.is_from_outside {
                "`rpc` needs the simulator"
            } else {
                "its client was still busy when the traffic ended"
            };
            format!("operation {} did not run: {reason}", step.name)
        }));
        unrun.extend(
            spec.tape().into_iter().flat_map(|it| Script::of(ledger.model()).objections(it)),
        );
    }
    if required(Floor::NAMED_TESTS) > 0 {
        unrun.extend(skipped_tests(run));
    }
    unrun
}

/// Returns the ids of the actions that had an effect. To stop a process is enough, even if it loses and misses nothing.
/// So is to fire, if the scenario sets its own `faults_fired`: it may ask for an action that must be refused.
pub(crate) fn worked(Finished { spec, outcome, .. }: Finished<'_>) -> Vec<u32> {
    use ProcessFault::{Kill, Pause, PowerLoss, PowerLossMany, Stop, Suspend};
    let needs_effect = spec.floor.traffic.contains_key(Floor::WRITTEN_FAULTS);
    let worked = spec.faults.iter().zip(&outcome.faults).filter(|(planned, count)| {
        let only_stops = matches!(
            planned.fault,
            Fault::Process(Kill | Stop | Pause | Suspend | PowerLoss { .. } | PowerLossMany { .. })
        );
        count.effect > 0 || count.fired > 0 && (only_stops || !needs_effect)
    });
    worked.map(|(planned, _)| planned.id).collect()
}

fn skipped_tests(run: Finished<'_>) -> impl Iterator<Item = String> {
    let Finished { spec, outcome, ledger, .. } = run;
    let has_run = |id| outcome.timeline.faults.iter().any(|it| it.id == id);
    spec.plan().directed_tests.iter().flatten().filter(move |test| !has_run(test.id())).map(
        |test| {
            let need = unmet_need(spec.plan(), *test)
                .map(|need| format!("it needs {}", need.description()));
            let reason = ledger.reason(test.id()).or(need);
            let reason = reason.as_deref().unwrap_or("the cluster did not get that far");
            format!("the directed test {} did not run: {reason}", test.name())
        },
    )
}

/// Notes the scripted requests that failed, and the faults that preceded the users.
fn note_departures(Finished { spec, outcome, ledger, .. }: Finished<'_>) {
    let (model, script) = (ledger.model(), Script::of(ledger.model()));
    if let Some(note) = script.unanswered() {
        model.not_checked(note);
    }
    if outcome.is_from_outside
        && spec.tape().is_some_and(|tape| tape.steps.iter().any(Step::is_rpc))
    {
        model.not_checked("the scenario's `rpc` calls, which need the simulator".to_owned());
    }
    if !spec.traffic.access {
        return;
    }
    let Some(from_ns) = script.access_from_ns() else {
        return model.not_checked("authentication, whose set-up did not finish".to_owned());
    };
    let faults = outcome.timeline.faults.iter();
    if let early @ 1.. = faults.filter(|it| (1..from_ns).contains(&it.start_ns)).count() {
        let from = time(from_ns);
        model.not_checked(format!(
            "authentication until {from}, when it was enabled; faults before that: {early}"
        ));
    }
}

/// Makes the verdict count what the checks of the history left out.
pub(super) fn note_skipped(run: Finished<'_>, skipped: &mettle_checker::Skipped) {
    run.ledger.model().add_excuses(&skipped.excuses().collect());
    let lines: Vec<String> = skipped.lines().collect();
    if !lines.is_empty() {
        run.ledger.model().not_checked(format!("{HISTORY_SKIPS}{}", lines.join("; ")));
    }
}

/// Describes the epochs and what they leave out. Returns how many have opened.
fn describe_epochs(model: &Model, end_ns: u64) -> usize {
    let count = |excuse: &Excuse, member: u64, time: Range<u64>| {
        let failure = Failure::at(member, time.start, excuse.errors[0]);
        model.excuse(excuse, [(member, time)], &failure);
    };
    let epochs =
        (1..).zip(model.epochs()).filter(|(_, it)| it.opened_ns.is_some()).collect::<Vec<_>>();
    for (index, (number, epoch)) in epochs.iter().enumerate() {
        if epochs[0].1.ended_ns.is_some() {
            let time = epoch.began_ns..epoch.ended_ns.unwrap_or(u64::MAX);
            model.annotate(Topic::Epoch, None, time, format!("epoch {number}"));
        }
        for outsider in &epoch.outsiders {
            let period = outsider.from_ns..outsider.until_ns.or(epoch.ended_ns).unwrap_or(end_ns);
            let (member, text) = (Member::of(outsider.member as u32), "may have another history");
            model.annotate(Topic::Exempt, Some(member), period.clone(), text.to_owned());
            model.not_checked_for(
                period.end.saturating_sub(period.start),
                format!("{member} while it may have had another history; marker keys were checked"),
            );
            count(&table::OUTSIDER, outsider.member, period);
        }
        if let Some(ended_ns) = epoch.ended_ns {
            let next_ns =
                epochs.get(index + 1).and_then(|(_, next)| next.opened_ns).unwrap_or(end_ns);
            let (from, to) = (time(ended_ns), time(next_ns));
            model.not_checked_for(next_ns.saturating_sub(ended_ns), format!("keys, watches, leases and availability between epochs, from {from} to {to}; marker keys were checked"));
            count(&table::BETWEEN_EPOCHS, 0, ended_ns..next_ns);
        }
    }
    // Every machine has the same periods.
    for (member, period) in model.periods(Impairment::Contested) {
        if member == Member::first() {
            count(&table::COMPETING_CLUSTER, 0, period);
        }
    }
    epochs.len()
}

/// Adds the run's features and omissions to its verdict, and its epochs and stopped members to its page.
pub(super) fn describe(run: Finished<'_>, verdict: &mut Verdict) {
    let (Finished { spec, outcome, .. }, model) = (run, run.ledger.model());
    let epochs = describe_epochs(model, outcome.timeline.end_ns);
    for (member, time) in model.periods(Impairment::Stopped) {
        model.annotate(Topic::Stopped, Some(member), time, "stopped by the operator".to_owned());
    }
    if let Convergence::NotOwed { reason } = &outcome.convergence {
        model.not_checked_for(u64::MAX, format!("the final state, because {reason}"));
    }
    if run.context.is_none() {
        model.not_checked_for(
            u64::MAX,
            "availability, because the cluster's faults are unknown".to_owned(),
        );
    }
    note_departures(run);
    // These come last, because they are the same in every run.
    run.target.capabilities().gaps().for_each(|gap| model.not_checked(gap.to_owned()));
    let skipped = skipped_tests(run).filter(|_| verdict.verdict == Status::Pass);
    let note = |reason| finding(Status::Unknown, NOT_CHECKED, reason);
    verdict.notes.extend(model.unchecked().into_iter().chain(skipped).map(note));
    verdict.notes.extend(unusual_disk(run).map(|it| finding(Status::Unknown, DISK, it)));
    verdict.seen.extend(model.seen());
    verdict.seen.extend(model.excuses().counters());
    let features = [
        ("auth", run.context.is_some_and(|it| !it.access.is_empty())),
        ("proxy", spec.traffic.calls.proxy_permille > 0),
        ("caches", spec.traffic.cache_clients > 0),
        ("arbiter", spec.arbiter().is_some()),
        ("replicas", spec.voters() < spec.members),
        ("regions", spec.network.longest_latency() != spec.network.latency),
        ("redb", spec.limits.redb > 0),
        ("single_member", spec.members == 1),
        ("new_epoch", epochs > 1),
    ];
    verdict.seen.extend(
        features.into_iter().filter(|it| it.1).map(|(name, _)| (format!("feature {name}"), 1)),
    );
}

/// Says how the disks differed from those of today's Linux. Those of `mettled` always may.
fn unusual_disk(Finished { spec, outcome, target, .. }: Finished<'_>) -> Option<String> {
    let counts = || spec.faults.iter().zip(&outcome.faults);
    let had_effect = |id| counts().any(|(planned, count)| planned.id == id && count.effect > 0);
    failed_syncs::unlike_linux(spec.plan(), had_effect).filter(|_| !target.is_mettled())
}

/// Counts the workload's requests that were checked for availability, and the changes of leader. Marks on the page when
/// a member did not have to serve.
pub(super) fn describe_availability(
    run: Finished<'_>,
    checked: &Availability,
    verdict: &mut Verdict,
) {
    let Finished { spec, outcome, history, ledger, .. } = run;
    // The simulator itself compacts, and sends every request after the traffic.
    let is_of_workload =
        |it: &&Record| it.call_ns < spec.duration_ns && !matches!(it.request, Request::Compact(_));
    let ids: BTreeSet<&u64> = checked.examined_records.iter().collect();
    let requests = history.records.iter().filter(is_of_workload).filter(|it| ids.contains(&it.id));
    verdict.seen.insert(AVAILABILITY_REQUESTS.to_owned(), requests.count() as u64);
    if run.context.is_none() {
        return;
    }
    let leaders = outcome.timeline.leaders.windows(2);
    let changes = leaders.filter(|pair| pair[0].member != pair[1].member).count();
    verdict.seen.insert(LEADER_CHANGES.to_owned(), changes as u64);
    let end_ns = outcome.timeline.end_ns;
    for member in Member::all(spec.members) {
        let steady = checked.steady.iter().filter(|(number, _)| *number == u64::from(member));
        let mut from_ns = 0;
        for time in steady.map(|(_, time)| time.clone()).chain(std::iter::once(end_ns..end_ns)) {
            if from_ns < time.start {
                let text = "not in a quorum that has had time to recover".to_owned();
                ledger.model().annotate(Topic::Exempt, Some(member), from_ns..time.start, text);
            }
            from_ns = time.end;
        }
    }
}

/// Lists the successful operations that belong to no epoch, as the records of the note that counts them.
pub(super) fn list_unchecked(run: Finished<'_>, verdict: &mut Verdict) {
    let is_partial = verdict.checked_operations().is_some_and(|it| it < verdict.operations.ok);
    let note = verdict.notes.iter_mut().find(|it| it.reason.starts_with(HISTORY_SKIPS));
    let (true, Some(note), Some(context)) = (is_partial, note, run.context) else { return };
    let is_ok = |it: &&Record| it.outcome == Outcome::Ok && it.request.op().is_operation();
    let mut left: BTreeSet<u64> =
        run.history.records.iter().filter(is_ok).map(|it| it.id).collect();
    for epoch in context.epochs.iter().filter(|it| it.opened_ns.is_some()) {
        let reads = epoch.store.map(|it| it.0).into_iter().chain(epoch.inherited.map(|it| it.0));
        let records = epoch.records(&run.history.records);
        for id in records.iter().filter(is_ok).map(|it| it.id).chain(reads) {
            left.remove(&id);
        }
    }
    note.records = left.into_iter().collect();
}
