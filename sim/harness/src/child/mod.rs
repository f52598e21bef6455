//! The child process of a run: reads one plan, runs it, checks it and reports the result.
//!
//! The plan arrives on standard input, and the [`ChildResult`] is written to standard output as one line. The simulation
//! ends before checking starts and before any file is written. A watchdog on an OS thread terminates the process if the
//! run hangs.

mod availability;
mod coverage;
mod executables;
mod findings;
mod report_dir;
mod result;
mod scope;
mod stale_renewals;
mod watchdog;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{Read as _, Write as _};
use std::path::PathBuf;

use clap::{Args, Parser};
use mettle_checker::access::AccessHistory;
use mettle_checker::history::{History, Origin};
use mettle_checker::{ClusterSettings, Options, context::Context};
use mettle_reports::commands::Commands;
use mettle_reports::verdict::Verdict;
use mettle_scenarios::{Plan, checks};

use crate::custom::Custom;
use crate::effects::FaultLedger;
use crate::error::{EXIT_HARNESS, HarnessError};
use crate::executable::{Executables, selected};
use crate::invariant::{Broken, Evidence};
use crate::machine::{Real, Servers};
use crate::model::{Impairment, Model};
use crate::outcome::{Outcome, Violation};
use crate::stream::Fork;
use crate::trace::{InspectOptions, Keep, Trace};
pub use result::{ChildResult, FaultActivation, Judged};
use scope::Scope;
use watchdog::Watchdog;

/// Arguments of the internal `child` command
#[derive(Args, Debug)]
pub struct ChildArgs {
    /// Write the report into this directory
    #[arg(long)]
    report: Option<PathBuf>,
    /// Include the recorded workload in the result, unless the plan already has one
    #[arg(long)]
    tape: bool,
    /// Commands to show in the report, as JSON
    #[arg(long, value_parser = json::<Commands>)]
    commands: Option<Commands>,
    /// Print the server log lines that match this filter
    #[arg(long)]
    log: Option<String>,
    /// Events to list and the point at which to stop the run, as JSON
    #[arg(long, value_parser = json::<InspectOptions>, default_value = "{}")]
    look: InspectOptions,
    /// At time AT (ns), switch to the alternative random streams with this NUMBER
    #[arg(long, value_name = "AT:NUMBER")]
    fork: Option<Fork>,
    /// Step budget for the linearizability search
    #[arg(long, default_value_t = STEPS)]
    steps: u64,
    /// Abort the run after this many wall-clock seconds
    #[arg(long)]
    seconds: Option<u64>,
    /// Run against real servers, configured by this JSON; needs a build without the simulator
    #[arg(long, value_parser = json::<Real>)]
    real: Option<Real>,
    #[command(flatten)]
    executables: Executables,
}

impl ChildArgs {
    /// Returns whether the run uses real processes.
    pub fn is_real(&self) -> bool {
        self.real.is_some()
    }
}

fn json<T: serde::de::DeserializeOwned>(text: &str) -> serde_json::Result<T> {
    serde_json::from_str(text)
}

/// Arguments of a child process started by a test. libtest owns the command line, so they are passed separately.
#[derive(Debug, Parser)]
struct TestChild {
    #[command(flatten)]
    args: ChildArgs,
}

/// Runs the plan on standard input inside a re-executed test binary, then exits the process.
#[inline] // see "Build time" in the crate docs
pub fn child_of_test(arguments: Vec<OsString>, custom: &Custom) -> ! {
    // libtest may have printed a partial line, and the result must be on a line of its own.
    let _ = writeln!(std::io::stdout());
    let args = TestChild::parse_from(arguments).args;
    let code = child(&args, custom).unwrap_or_else(|error| {
        let _ = writeln!(std::io::stderr(), "error: {error}");
        EXIT_HARNESS
    });
    std::process::exit(code.into());
}

/// Runs the plan on standard input.
#[inline] // see "Build time" in the crate docs
pub fn child(args: &ChildArgs, custom: &Custom) -> Result<u8, HarnessError> {
    let mut text = String::new();
    std::io::stdin().read_to_string(&mut text).map_err(|cause| HarnessError::NoPlan { cause })?;
    let plan = Plan::parse("standard input", &text, custom.system.probes())?;
    // Trace lines cost time and memory, and only a report needs them.
    let keep = if args.report.is_some() { Keep::Everything } else { Keep::Nothing };
    let trace = Trace::watched(keep, args.look.clone());
    let watchdog = Watchdog::start(trace.clone(), args.seconds);
    let answer = match run_and_check(&plan, args, custom, trace, &watchdog) {
        Ok(answer) => answer,
        Err(error) => ChildResult::Harness { reason: error.to_string(), trace: Vec::new() },
    };
    send_result(&answer).map_err(|cause| HarnessError::AnswerUnwritten { cause })?;
    Ok(0)
}

#[inline] // see "Build time" in the crate docs
fn run_and_check(
    plan: &Plan,
    args: &ChildArgs,
    custom: &Custom,
    trace: Trace,
    watchdog: &Watchdog,
) -> Result<ChildResult, HarnessError> {
    if cfg!(all(madsim, not(planted))) && !plan.plants.is_empty() {
        return Err(HarnessError::NotPlanted);
    }
    if let Some(tape) = &plan.tape {
        crate::traffic::check(tape).map_err(|reason| HarnessError::UnreadableTape { reason })?;
    }
    args.executables.select()?;
    let (custom, not_checked) = &executables::prepare(plan, custom)?;
    let (mut outcome, ledger) = simulate(plan, args, custom, trace)?;
    for what in not_checked {
        ledger.model().not_checked((*what).to_owned());
    }
    watchdog.ended()?;
    if let Some(error) = outcome.harness.take() {
        return Err(error);
    }
    if let Some(mut still) = outcome.still.take() {
        still.members.retain(|one| args.look.of.is_none_or(|member| one.member == member));
        return Ok(ChildResult::Stopped { page: still.to_string() });
    }
    // The plan in the report includes the recorded workload.
    let taped = outcome.tape.take().map(|tape| Plan { tape: Some(tape), ..plan.clone() });
    let plan = taped.as_ref().unwrap_or(plan);
    let origin = Origin {
        seed: Some(plan.seed),
        scenario: Some(plan.scenario.clone()),
        start_revision: Some(1),
        ..Origin::default()
    };
    executables::adapt_history(&mut outcome.records, ledger.model());
    let history = History { origin, records: std::mem::take(&mut outcome.records) };
    let evidence = Evidence { plan, records: &history.records, facts: &outcome.facts };
    for rule in &custom.invariants {
        if let Some(Broken { at_ns, reason }) = rule.check(&evidence) {
            outcome.violations.push(Violation { rule: rule.name(), reason, at_ns });
        }
    }
    let is_shared = matches!(&args.real, Some(Real { servers: Servers::Running(_), .. }));
    let context = (!is_shared).then(|| context(plan, &outcome, ledger.model(), custom));
    let context = context.as_ref();
    let run = Finished { plan, outcome: &outcome, history: &history, ledger: &ledger, context };
    let (verdict, placed) = check(run, args, custom)?;

    let unwritten = args.report.as_ref().and_then(|report| {
        let defaults = || Commands { again: verdict.repro(), ..Commands::default() };
        let commands = args.commands.clone().unwrap_or_else(defaults);
        // The verdict is valid even if the report cannot be written.
        report_dir::write(report, run, placed, &verdict, &commands).err()
    });
    let strikes = outcome.timeline.faults.into_iter().map(|span| FaultActivation {
        id: span.id,
        target: span.target,
        start_ns: span.start_ns,
    });
    let unwritten = unwritten.map(|error| error.to_string());
    let tape = taped.and_then(|taped| taped.tape).filter(|_| args.tape);
    let judged = Judged { verdict, strikes: strikes.collect(), unwritten, tape };
    Ok(ChildResult::Judged(Box::new(judged)))
}

/// A run that has ended.
#[derive(Clone, Copy)]
struct Finished<'a> {
    plan: &'a Plan,
    outcome: &'a Outcome,
    history: &'a History,
    ledger: &'a FaultLedger,
    /// `None` for an external cluster, whose faults and settings are unknown.
    context: Option<&'a Context>,
}

/// Returns what the history checks must know from the cluster model.
fn context(plan: &Plan, outcome: &Outcome, model: &Model, custom: &Custom) -> Context {
    let first_ns = |what| model.periods(what).first().map(|(_, time)| time.start);
    let mut context = Context::default();
    context.election_timeout_ms = plan.cluster.election_ms;
    if custom.is_mettle() {
        context.max_txn_ops = crate::limits::lowered(plan, "max-txn-ops");
        context.max_request_bytes =
            crate::limits::lowered(plan, "max-request-bytes").map(|it| it as u64);
    }
    context.clock_gain_ns = model.clock_gain_ns();
    context.replaced =
        model.is_any_impaired(&[Impairment::ChangingMembership, Impairment::Displaced], 0);
    context.quota_from_ns = first_ns(Impairment::NoSpace);
    context.corrupt_from_ns = first_ns(Impairment::CorruptAlarm);
    context.epochs = model.epochs();
    context.marker_prefix = model.marker_prefix().map(Into::into);
    context.resets.clone_from(&outcome.resets);
    context.access = model.earlier_access();
    context.access.extend(model.open_epoch().map(|_| outcome.access.clone()));
    context.access.retain(|it| *it != AccessHistory::default());
    context
}

/// Checks the run. Returns the verdict, and the revisions inferred for writes with an unknown outcome.
fn check(
    run: Finished<'_>,
    args: &ChildArgs,
    custom: &Custom,
) -> Result<(Verdict, Vec<(i64, u64)>), HarnessError> {
    let Finished { plan, outcome, history, ledger, context } = run;
    let availability =
        context.map(|_| availability::service_of(plan, outcome, history, ledger.model()));
    let exempt_permille = availability.as_ref().map(|it| it.exempt_permille);
    let service = availability.map(|it| it.checks).unwrap_or_default();
    let (scope, system) = match &args.real {
        Some(real) => (if real.promises { Scope::All } else { Scope::Etcd }, real.system()),
        None if selected().is_some() => (Scope::Executable, executables::name(ledger.model())),
        None if custom.is_mettle() || custom.system.has_service_rules() => {
            (Scope::All, custom.system_name())
        }
        None => (Scope::Safety, custom.system_name()),
    };
    let is_broken = outcome.violations.iter().any(|it| scope.counts(&checks::long_name(it.rule)))
        || service.iter().any(|it| it.finding.is_some() && scope.counts(it.name));
    let most = if is_broken { STEPS_WHEN_BROKEN } else { u64::MAX };
    let options = Options { steps: args.steps.min(most), ..Options::default() };
    let (examined, broken_at_ns) = match context {
        Some(context) => context.check(history, &options),
        None => (
            mettle_checker::examine(history, &Options { cluster: unknown_cluster(), ..options }),
            BTreeMap::new(),
        ),
    };
    coverage::note_skipped(run, &examined.skipped);
    let judged = findings::CheckResults {
        judgement: &examined.report,
        service: &service,
        exempt_permille,
        records: &history.records,
        tells_facts: !outcome.is_from_outside && custom.system.log_reader().is_some(),
        scope,
        system: &system,
        unrun: &coverage::unrun(run),
    };
    let mut verdict = findings::verdict(plan, outcome, &judged)?;
    for finding in &mut verdict.findings {
        finding.at_ns = finding.at_ns.or(broken_at_ns.get(&*finding.checker).copied());
    }
    if let Some(first) = verdict.findings.first() {
        verdict.course =
            mettle_reports::summary::course(first, &outcome.timeline, &history.records);
    }
    coverage::describe(run, &mut verdict);
    Ok((verdict, examined.report.placed))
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
const STEPS: u64 = 20_000_000;

/// Step budget for a run that has already failed an observer or availability check. Diverged members and timed-out
/// requests produce histories on which the search can exhaust any budget, and the run fails either way.
const STEPS_WHEN_BROKEN: u64 = 1_000_000;

#[cfg(madsim)]
#[allow(clippy::unnecessary_wraps, reason = "the variant for real processes can fail")]
#[inline] // see "Build time" in the crate docs
fn simulate(
    plan: &Plan,
    args: &ChildArgs,
    custom: &Custom,
    trace: Trace,
) -> Result<(Outcome, FaultLedger), HarnessError> {
    let (log, tape, custom) =
        (args.log.clone(), args.tape || args.report.is_some(), custom.clone());
    let options = crate::run::RunOptions { log, trace, tape, fork: args.fork, custom };
    Ok(crate::run::run_with_ledger(plan, options))
}

/// Runs the plan on real processes, because this build has no simulator.
#[cfg(not(madsim))]
fn simulate(
    plan: &Plan,
    args: &ChildArgs,
    custom: &Custom,
    trace: Trace,
) -> Result<(Outcome, FaultLedger), HarnessError> {
    match args.real.clone().ok_or(HarnessError::NoRuntime)?.servers {
        Servers::Started { program, flags, data } => {
            let server = crate::machine::Server { program, data };
            crate::run::run_with_ledger(plan, custom.clone(), server, flags, trace)
                .map_err(|cause| HarnessError::NoCluster { cause })
        }
        Servers::Running(cluster) => {
            crate::endpoints::run(plan, &cluster, args.report.as_deref(), trace)
                .map(|it| (it, FaultLedger::default()))
        }
    }
}

/// Writes the result to the parent as one line of JSON.
fn send_result(answer: &ChildResult) -> std::io::Result<()> {
    let line = serde_json::to_string(answer)?;
    let mut out = std::io::stdout().lock();
    writeln!(out, "{line}")?;
    out.flush()
}

// Aliases for renamed items, kept for backward compatibility.
#[doc(hidden)]
pub use self::ChildResult as Answer;
