//! The child process of a run: reads one plan, runs it, checks it and reports the result.
//!
//! The plan arrives on standard input, and the [`ChildResult`] is written to standard output as one line. The simulation
//! ends before checking starts and before any file is written. A watchdog on an OS thread terminates the process if the
//! run hangs.

mod availability;
mod findings;
mod report_dir;
mod result;
mod scope;
mod watchdog;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{Read as _, Write as _};
use std::path::PathBuf;
use std::sync::Arc;

use clap::{Args, Parser};
use mettle_checker::ClusterSettings;
use mettle_checker::access::{self, AccessHistory};
use mettle_checker::history::{History, Origin, Record};
use mettle_reports::commands::Commands;
use mettle_reports::verdict::Verdict;
use mettle_scenarios::Plan;
use mettle_scenarios::fault::{ClockFault, Fault, OperatorAction};

use crate::custom::Custom;
use crate::error::{EXIT_HARNESS, HarnessError};
use crate::invariant::{Broken, Evidence, Invariant, ReportedFact};
use crate::machine::{Real, Servers};
use crate::outcome::{Convergence, Outcome, Violation};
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
    #[arg(long, value_parser = commands)]
    commands: Option<Commands>,
    /// Print the server log lines that match this filter
    #[arg(long)]
    log: Option<String>,
    /// Events to list and the point at which to stop the run, as JSON
    #[arg(long, value_parser = look, default_value = "{}")]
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
    #[arg(long, value_parser = real)]
    real: Option<Real>,
}

impl ChildArgs {
    /// Returns whether the run uses real processes.
    pub fn is_real(&self) -> bool {
        self.real.is_some()
    }
}

fn commands(text: &str) -> Result<Commands, serde_json::Error> {
    serde_json::from_str(text)
}

fn real(text: &str) -> Result<Real, serde_json::Error> {
    serde_json::from_str(text)
}

fn look(text: &str) -> Result<InspectOptions, serde_json::Error> {
    serde_json::from_str(text)
}

/// Arguments of a child process started by a test. libtest owns the command line, so they are passed separately.
#[derive(Debug, Parser)]
struct TestChild {
    #[command(flatten)]
    args: ChildArgs,
}

/// Runs the plan on standard input inside a re-executed test binary, then exits the process.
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
    let mut outcome = simulate(plan, args, custom, trace)?;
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
    let history = History { origin, records: std::mem::take(&mut outcome.records) };
    let broken = custom_violations(plan, custom, &history.records, &outcome.facts);
    outcome.violations.extend(broken);
    let (verdict, placed) = check(plan, args, custom, &outcome, &history)?;
    outcome.timeline.placed = placed;
    let unwritten = args.report.as_ref().and_then(|report| {
        let defaults = || Commands { again: verdict.repro(), ..Commands::default() };
        let commands = args.commands.clone().unwrap_or_else(defaults);
        // The verdict is valid even if the report cannot be written.
        report_dir::write(report, plan, &history, &outcome, &verdict, &commands).err()
    });
    let strikes = outcome.timeline.faults.into_iter().map(|span| FaultActivation {
        id: span.id,
        target: span.target,
        start_ns: span.start_ns,
    });
    let unwritten = unwritten.map(|error| error.to_string());
    let tape = taped.and_then(|taped| taped.tape).filter(|_| args.tape);
    Ok(ChildResult::Judged(Box::new(Judged {
        verdict,
        strikes: strikes.collect(),
        unwritten,
        tape,
    })))
}

/// Checks the run. Returns the verdict, and the revisions inferred for writes with an unknown outcome.
fn check(
    plan: &Plan,
    args: &ChildArgs,
    custom: &Custom,
    outcome: &Outcome,
    history: &History,
) -> Result<(Verdict, Vec<(i64, u64)>), HarnessError> {
    let is_shared = matches!(&args.real, Some(Real { servers: Servers::Running(_), .. }));
    let has_epochs = plan.has_maintenance() && !outcome.is_from_outside;
    // The availability checks need to know the faults, which is impossible on an external cluster.
    let availability = (!has_epochs && !is_shared && !plan.traffic.access)
        .then(|| availability::service_of(plan, outcome, history));
    let exempt_permille = availability.as_ref().map(|it| it.exempt_permille);
    let service = availability.map(|it| it.checks).unwrap_or_default();
    let (scope, system) = match &args.real {
        Some(real) => (if real.promises { Scope::All } else { Scope::Etcd }, real.system()),
        None if custom.is_mettle() || custom.system.has_service_rules() => {
            (Scope::All, custom.system_name())
        }
        None => (Scope::Safety, custom.system_name()),
    };
    let is_broken = outcome
        .violations
        .iter()
        .any(|it| scope.counts(&mettle_scenarios::checks::long_name(it.rule)))
        || service.iter().any(|it| it.finding.is_some() && scope.counts(it.name));
    let most = if is_broken { STEPS_WHEN_BROKEN } else { u64::MAX };
    let mut options = options(plan, args.steps.min(most));
    // A run that ended early cannot be checked: its history may omit cluster resets or an in-flight auth change.
    let is_complete =
        !matches!(outcome.convergence, Convergence::NotReached | Convergence::CutShort);
    let mut judgement = if has_epochs {
        mettle_checker::epochs::check(
            if is_complete { &history.records } else { &[] },
            &outcome.resets,
        )
    } else if plan.traffic.access {
        access::empty_report()
    } else {
        if is_shared {
            options.cluster = unknown_cluster();
        }
        mettle_checker::check(history, &options)
    };
    let mut broken_at_ns = BTreeMap::new();
    if plan.traffic.access {
        let none = AccessHistory::default();
        broken_at_ns =
            access::check(if is_complete { &outcome.access } else { &none }, &mut judgement);
    }
    let judged = findings::CheckResults {
        judgement: &judgement,
        service: &service,
        exempt_permille,
        records: &history.records,
        tells_facts: !outcome.is_from_outside
            && !has_epochs
            && custom.system.log_reader().is_some(),
        scope,
        system: &system,
    };
    let mut verdict = findings::verdict(plan, outcome, &judged)?;
    for finding in &mut verdict.findings {
        finding.at_ns = finding.at_ns.or(broken_at_ns.get(&*finding.checker).copied());
    }
    Ok((verdict, judgement.placed))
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

/// Returns the violations of the invariants that a test supplied.
fn custom_violations(
    plan: &Plan,
    custom: &Custom,
    records: &[Record],
    facts: &[ReportedFact],
) -> Vec<Violation> {
    let evidence = Evidence { plan, records, facts };
    let check = |rule: &Arc<dyn Invariant>| {
        let Broken { at_ns, reason } = rule.check(&evidence)?;
        Some(Violation { rule: rule.name(), reason, at_ns })
    };
    custom.invariants.iter().filter_map(check).collect()
}

/// Default step budget for the linearizability search. A typical run needs tens of thousands of steps. One in a hundred
/// has many writes with an unknown outcome and needs a million; one in a thousand needs more than eight million. A
/// million steps take two seconds with `sim-lto`, so the search gives up as inconclusive after forty seconds. `cargo sim`
/// does not optimise the checker, and may reach the watchdog's limit first.
const STEPS: u64 = 20_000_000;

/// Step budget for a run that has already failed an observer or availability check. Diverged members and timed-out
/// requests produce histories on which the search can exhaust any budget, and the run fails either way.
const STEPS_WHEN_BROKEN: u64 = 1_000_000;

/// Returns the checker options for `plan`. The history is complete, because the cluster has no other clients. Quota
/// errors are legal if the plan fills a disk or raises NOSPACE, and corruption errors if it raises CORRUPT.
fn options(plan: &Plan, steps: u64) -> mettle_checker::Options {
    let is_full =
        |fault: &Fault| fault.fills_disk() || *fault == OperatorAction::AlarmNospace.into();
    let quota = plan.faults.iter().any(|planned| is_full(&planned.fault));
    let corrupt = plan.faults.iter().any(|it| it.fault == OperatorAction::AlarmCorrupt.into());
    let replaced = plan.replaces_members();
    let election_timeout_ms = plan.cluster.election_ms;
    let defaults = ClusterSettings::default();
    let cluster = ClusterSettings {
        every_grant: true,
        quota,
        corrupt,
        replaced,
        election_timeout_ms,
        ..defaults
    };
    // A lease expires by the leader's clock, so its timing cannot be checked under clock drift.
    let drifts = |fault: &Fault| matches!(fault, Fault::Clock(ClockFault::ClockDrift { .. }));
    let defaults = mettle_checker::Options::default();
    let has_drift = plan.faults.iter().any(|planned| drifts(&planned.fault));
    let lease_tolerance_ns = if has_drift { u64::MAX } else { defaults.lease_tolerance_ns };
    mettle_checker::Options { steps, cluster, lease_tolerance_ns, ..defaults }
}

#[cfg(madsim)]
#[allow(clippy::unnecessary_wraps, reason = "the variant for real processes can fail")]
fn simulate(
    plan: &Plan,
    args: &ChildArgs,
    custom: &Custom,
    trace: Trace,
) -> Result<Outcome, HarnessError> {
    let (log, tape, custom) =
        (args.log.clone(), args.tape || args.report.is_some(), custom.clone());
    let options = crate::run::RunOptions { log, trace, tape, fork: args.fork, custom };
    Ok(crate::run::run(plan, options))
}

/// Runs the plan on real processes, because this build has no simulator.
#[cfg(not(madsim))]
fn simulate(
    plan: &Plan,
    args: &ChildArgs,
    custom: &Custom,
    trace: Trace,
) -> Result<Outcome, HarnessError> {
    match args.real.clone().ok_or(HarnessError::NoRuntime)?.servers {
        Servers::Started { program, flags, data } => {
            let server = crate::machine::Server { program, data };
            crate::run::run_with_flags(plan, custom.clone(), server, flags, trace)
                .map_err(|cause| HarnessError::NoCluster { cause })
        }
        Servers::Running(cluster) => {
            crate::endpoints::run(plan, &cluster, args.report.as_deref(), trace)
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
