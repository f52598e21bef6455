//! Checks a run that has ended, and combines all findings into its verdict.

mod availability;
mod coverage;
mod findings;
pub mod invariant;
mod known;
mod late_streams;
pub(crate) mod report_dir;
pub mod responses;
mod unconfirmed_policy;

use mettle_reports::story;
use mettle_world::member::Member;
use std::collections::BTreeMap;

use mettle_checker::access::AccessHistory;
use mettle_checker::history::{History, Record};
use mettle_checker::{ClusterSettings, Options, context::Context};
use mettle_observe::model::{Impairment, Model};
use mettle_observe::spec::RunSpec;
use mettle_reports::verdict::{Finding, TimelineEvent, Verdict};
use mettle_scenarios::checks;
use mettle_sweep::known::Known;

pub(crate) use self::coverage::worked;
use crate::context::ledger::FaultLedger;
use crate::error::HarnessError;
use crate::excuse::{Versions, alarm_periods};
use crate::outcome::Outcome;
use crate::target::Target;
use crate::transcript::Transcript;

/// A run that has ended.
#[derive(Clone, Copy)]
pub(crate) struct Finished<'a> {
    pub(crate) spec: &'a RunSpec,
    pub(crate) target: &'a dyn Target,
    pub(crate) outcome: &'a Outcome,
    pub(crate) history: &'a History,
    pub(crate) ledger: &'a FaultLedger,
    /// `None` for an external cluster, whose faults and settings are unknown.
    pub(crate) context: Option<&'a Context>,
    /// The failures that do not fail the run.
    pub(crate) known: Option<&'a Known>,
}

/// Returns what the history checks must know from the cluster model, unless others operate the cluster.
pub(crate) fn context(
    spec: &RunSpec,
    outcome: &Outcome,
    records: &[Record],
    model: &Model,
    target: &dyn Target,
) -> Option<Context> {
    if target.capabilities().is_shared {
        return None;
    }
    let mut context = Context::default();
    let own_election_ms = target.own_setting("election-timeout").and_then(|ms| ms.parse().ok());
    context.election_timeout_ms = own_election_ms.unwrap_or(spec.cluster.election_ms);
    context.max_txn_ops = target.lowered_limit(spec, "max-txn-ops");
    context.max_request_bytes =
        target.lowered_limit(spec, "max-request-bytes").map(|bytes| bytes as u64);
    context.catches_up_first = target.capabilities().catches_up_first;
    context.clock_gain_ns = model.clock_gain_ns();
    for (member, time) in [Impairment::ChangingMembership, Impairment::Displaced]
        .into_iter()
        .flat_map(|it| model.periods(it))
    {
        let from_ns = context.replaced_from_ns.entry(member.into()).or_insert(time.start);
        *from_ns = time.start.min(*from_ns);
    }
    context.replaced = !context.replaced_from_ns.is_empty();
    context.quota_periods_ns = alarm_periods(model, Impairment::NoSpace, records, false);
    // A member with a full disk refuses at once, because it may be unable to catch up.
    let is_confirmed =
        context.catches_up_first && !model.is_any_impaired(&[Impairment::NoSpace], 0);
    context.corrupt_periods_ns =
        alarm_periods(model, Impairment::CorruptAlarm, records, is_confirmed);
    context.quota_from_ns = context.quota_periods_ns.first().map(|it| it.start);
    context.corrupt_from_ns = context.corrupt_periods_ns.first().map(|it| it.start);
    context.releases = Versions::with(model, |it| it.by_member.clone());
    context.sent = outcome.sent.clone();
    context.epochs = model.epochs();
    context.marker_prefix = model.marker_prefix().map(Into::into);
    context.resets.clone_from(&outcome.resets);
    context.access = model.earlier_access();
    context.access.extend(model.open_epoch().map(|_| outcome.access.clone()));
    context.access.retain(|it| *it != AccessHistory::default());
    Some(context)
}

/// Checks the run. Returns the verdict, and the revisions inferred for writes with an unknown outcome.
pub(crate) fn check(
    run: Finished<'_>,
    steps: u64,
) -> Result<(Verdict, Vec<(i64, u64)>), HarnessError> {
    let Finished { spec, target, outcome, history, ledger, context, known } = run;
    let availability =
        context.map(|_| availability::service_of(spec, target, outcome, history, ledger.model()));
    let exempt_permille = availability.as_ref().map(|it| it.exempt_permille);
    let availability = availability.unwrap_or_default();
    let service = &availability.checks;
    let (scope, system) = (target.scope(), target.name(ledger.model()));
    let is_broken = outcome.violations.iter().any(|it| scope.counts(&checks::long_name(it.rule)))
        || service.iter().any(|it| it.finding.is_some() && scope.counts(it.name));
    let most = if is_broken { STEPS_WHEN_BROKEN } else { u64::MAX };
    let options = Options { steps: steps.min(most), ..Options::default() };
    let (examined, broken_at_ns) = if let Some(context) = context {
        context.check(history, &options)
    } else {
        let options = Options { cluster: unknown_cluster(), ..options };
        let mut examined = mettle_checker::examine(history, &options);
        outcome.sent.explain(&mut examined.report, &history.records);
        (examined, BTreeMap::new())
    };
    coverage::note_skipped(run, &examined.skipped);
    let judged = findings::CheckResults {
        judgement: &examined.report,
        service,
        exempt_permille,
        records: &history.records,
        tells_facts: !outcome.is_from_outside && target.log_reader().is_some(),
        scope,
        system: &system,
        unrun: &coverage::unrun(run),
    };
    let mut verdict = findings::verdict(spec, outcome, &judged)?;
    for finding in &mut verdict.findings {
        finding.at_ns = finding.at_ns.or(broken_at_ns.get(&*finding.checker).copied());
    }
    if let Some(known) = known {
        known::apply(known, run, &options, &mut verdict);
    }
    verdict.tell(|finding| course(run, finding));
    verdict.sim_seconds = end_ns(run) as f64 / 1e9;
    coverage::describe(run, &mut verdict);
    coverage::describe_availability(run, &availability, &mut verdict);
    coverage::list_unchecked(run, &mut verdict);
    Ok((verdict, examined.report.placed))
}

/// Returns the events that led to a finding, or the few events of a pass.
fn course(run: Finished<'_>, finding: Option<&Finding>) -> Vec<TimelineEvent> {
    let late = finding.filter(|it| it.records.is_empty()).and_then(|it| {
        Some(
            Transcript::of(run.ledger.model())
                .course(it.at_ns?, it.nodes.first().copied().map(Member::of)),
        )
    });
    late.filter(|it| !it.is_empty()).unwrap_or_else(|| {
        let records = if finding.is_some() { &run.history.records[..] } else { &[] };
        story::course(
            finding,
            &run.outcome.timeline,
            &story::operations(records, run.spec.plan().duration_ns),
        )
    })
}

/// Returns when the run ended (ns). The timeline of its outcome ends with the history.
fn end_ns(run: Finished<'_>) -> u64 {
    run.outcome.timeline.end_ns.max(Transcript::of(run.ledger.model()).end_ns())
}

/// Returns lenient checker settings for an external cluster, whose flags, alarms and clocks are unknown.
fn unknown_cluster() -> ClusterSettings {
    ClusterSettings {
        auth: true,
        quota: true,
        corrupt: true,
        every_grant: true,
        ..ClusterSettings::default()
    }
}

/// Default step budget for the linearizability search. A typical run needs tens of thousands of steps. One in a hundred
/// has many writes with an unknown outcome and needs a million; one in a thousand needs more than eight million. A
/// million steps take two seconds with `sim-lto`, so the search gives up as inconclusive after forty seconds. `cargo sim`
/// does not optimise the checker, and may reach the watchdog's limit first.
pub(crate) const STEPS: u64 = 20_000_000;

/// Step budget for a run that has already failed an observer or availability check. Diverged members and timed-out
/// requests produce histories on which the search can exhaust any budget, and the run fails either way.
const STEPS_WHEN_BROKEN: u64 = 1_000_000;
