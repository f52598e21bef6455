//! The child's side of a run: one plan in, one simulation, one judgement, one answer out.
//!
//! The plan comes on standard input; the [`Answer`] goes to standard output as one line. The
//! runtime ends before the judgement begins and before any file is written. A watchdog on a real
//! thread ends the process when a run would never end.

mod answer;
mod folder;
mod judge;
mod scope;
mod served;
mod watchdog;

use std::ffi::OsString;
use std::io::{Read as _, Write as _};
use std::path::PathBuf;
use std::sync::Arc;

use clap::{Args, Parser};
use mettle_checker::ClusterSettings;
use mettle_checker::history::{History, Origin, Record};
use mettle_reports::commands::Commands;
use mettle_reports::verdict::Verdict;
use mettle_scenarios::Plan;
use mettle_scenarios::fault::{ClockFault, DiskFault, Fault, OperatorAct};

use crate::custom::Custom;
use crate::error::{EXIT_HARNESS, HarnessError};
use crate::invariant::{Broken, Evidence, Invariant, Told};
use crate::machine::{Real, Servers};
use crate::outcome::{Convergence, Outcome, Violation};
use crate::stream::Fork;
use crate::trace::{Keep, Look, Trace};
pub use answer::{Answer, Judged, Strike};
use scope::Scope;
use watchdog::Watchdog;

/// `child`
#[derive(Args, Debug)]
pub struct ChildArgs {
    /// Write the report into this folder
    #[arg(long)]
    report: Option<PathBuf>,
    /// Answer with what the clients did as well, where the plan does not say it
    #[arg(long)]
    tape: bool,
    /// The commands that the report names, as JSON
    #[arg(long, value_parser = commands)]
    commands: Option<Commands>,
    /// Show what this filter lets through of the servers' log
    #[arg(long)]
    log: Option<String>,
    /// What to show of the run, and where to stop it, as JSON
    #[arg(long, value_parser = look, default_value = "{}")]
    look: Look,
    /// Leave the recorded run at this moment (ns) for the future of this number
    #[arg(long, value_name = "AT:NUMBER")]
    fork: Option<Fork>,
    /// How long to look for the order of the operations
    #[arg(long, default_value_t = STEPS)]
    steps: u64,
    /// Give up after so many real seconds
    #[arg(long)]
    seconds: Option<u64>,
    /// Run on real servers, as this JSON says; only a plain build can
    #[arg(long, value_parser = real)]
    real: Option<Real>,
}

impl ChildArgs {
    /// Whether the run is one of real processes.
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

fn look(text: &str) -> Result<Look, serde_json::Error> {
    serde_json::from_str(text)
}

/// The child of a test: the harness of tests has the command line, so the words come from elsewhere.
#[derive(Debug, Parser)]
struct TestChild {
    #[command(flatten)]
    args: ChildArgs,
}

/// Runs the plan on standard input, and ends the process of a test that was started for that.
pub fn child_of_test(words: Vec<OsString>, custom: &Custom) -> ! {
    // The harness of tests may have begun a line; the answer needs one of its own.
    let _ = writeln!(std::io::stdout());
    let args = TestChild::parse_from(words).args;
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
    // Lines cost time and memory, and only a report shows them.
    let keep = if args.report.is_some() { Keep::Everything } else { Keep::Nothing };
    let trace = Trace::watched(keep, args.look.clone());
    let watchdog = Watchdog::start(trace.clone(), args.seconds);
    let answer = match live(&plan, args, custom, trace, &watchdog) {
        Ok(answer) => answer,
        Err(error) => Answer::Harness { reason: error.to_string(), trace: Vec::new() },
    };
    say(&answer).map_err(|cause| HarnessError::AnswerUnwritten { cause })?;
    Ok(0)
}

fn live(
    plan: &Plan,
    args: &ChildArgs,
    custom: &Custom,
    trace: Trace,
    watchdog: &Watchdog,
) -> Result<Answer, HarnessError> {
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
        return Ok(Answer::Stopped { page: still.to_string() });
    }
    // The report's plan says what clients did, and so does its hash.
    let taped = outcome.tape.take().map(|tape| Plan { tape: Some(tape), ..plan.clone() });
    let plan = taped.as_ref().unwrap_or(plan);
    let origin = Origin {
        seed: Some(plan.seed),
        scenario: Some(plan.scenario.clone()),
        start_revision: Some(1),
        ..Origin::default()
    };
    let history = History { origin, records: std::mem::take(&mut outcome.records) };
    let broken = own_rules(plan, custom, &history.records, &outcome.facts);
    outcome.violations.extend(broken);
    let (verdict, placed) = check(plan, args, custom, &outcome, &history)?;
    outcome.timeline.placed = placed;
    let unwritten = args.report.as_ref().and_then(|report| {
        let usual = || Commands { again: verdict.repro(), ..Commands::default() };
        let commands = args.commands.clone().unwrap_or_else(usual);
        // A verdict counts without its report.
        folder::write(report, plan, &history, &outcome, &verdict, &commands).err()
    });
    let strikes = outcome.timeline.faults.into_iter().map(|span| Strike {
        id: span.id,
        target: span.target,
        start_ns: span.start_ns,
    });
    let unwritten = unwritten.map(|error| error.to_string());
    let tape = taped.and_then(|taped| taped.tape).filter(|_| args.tape);
    Ok(Answer::Judged(Box::new(Judged { verdict, strikes: strikes.collect(), unwritten, tape })))
}

/// The verdict, and the revisions of the writes of unknown outcome.
fn check(
    plan: &Plan,
    args: &ChildArgs,
    custom: &Custom,
    outcome: &Outcome,
    history: &History,
) -> Result<(Verdict, Vec<(i64, u64)>), HarnessError> {
    let is_shared = matches!(&args.real, Some(Real { servers: Servers::Running(_), .. }));
    let has_epochs = plan.has_maintenance() && !outcome.is_from_outside;
    // The service rules need to know the faults.
    let availability =
        (!has_epochs && !is_shared).then(|| served::service_of(plan, outcome, history));
    let exempt_permille = availability.as_ref().map(|it| it.exempt_permille);
    let service = availability.map(|it| it.checks).unwrap_or_default();
    let (scope, system) = match &args.real {
        Some(real) => (if real.promises { Scope::All } else { Scope::Etcd }, real.system()),
        None if custom.is_mettle() || custom.service_rules => (Scope::All, custom.system_name()),
        None => (Scope::Safety, custom.system_name()),
    };
    let is_broken = outcome
        .violations
        .iter()
        .any(|it| scope.counts(&mettle_scenarios::checks::long_name(it.rule)))
        || service.iter().any(|it| it.finding.is_some() && scope.counts(it.name));
    let most = if is_broken { STEPS_WHEN_BROKEN } else { u64::MAX };
    let mut options = options(plan, args.steps.min(most));
    let judgement = if has_epochs {
        // A run that ended early has no list of resets.
        let is_whole =
            !matches!(outcome.convergence, Convergence::NotReached | Convergence::CutShort);
        mettle_checker::epochs::check(
            if is_whole { &history.records } else { &[] },
            &outcome.resets,
        )
    } else {
        if is_shared {
            // Nothing is known of the cluster's settings, alarms and clocks.
            options.cluster = ClusterSettings {
                auth: true,
                quota: true,
                corrupt: true,
                every_grant: true,
                ..ClusterSettings::default()
            };
        }
        mettle_checker::check(history, &options)
    };
    let judged = judge::Judged {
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
    Ok((judge::verdict(plan, outcome, &judged)?, judgement.placed))
}

/// What breaks the rules that a test brings.
fn own_rules(plan: &Plan, custom: &Custom, records: &[Record], facts: &[Told]) -> Vec<Violation> {
    let evidence = Evidence { plan, records, facts };
    let check = |rule: &Arc<dyn Invariant>| {
        let Broken { at_ns, reason } = rule.check(&evidence)?;
        Some(Violation { rule: rule.name(), reason, at_ns })
    };
    custom.invariants.iter().filter_map(check).collect()
}

/// Steps for the order of a run's operations, when nobody says. A run takes tens of thousands, and one in a hundred with
/// many writes of unknown outcome a million; one in a thousand took more than eight. A million steps take
/// two seconds: where these do not do, an open question after forty seconds is worth more than an answer
/// after an hour.
const STEPS: u64 = 20_000_000;

/// Steps for a run that has broken a rule of the observer or of the service. The verdict stands. Members that differ,
/// and calls that nobody answers, leave a history in which the search may spend all that it is given.
const STEPS_WHEN_BROKEN: u64 = 1_000_000;

/// A history of ours is whole: nobody but its clients asks anything of the cluster. A member whose disk
/// is full, or whose operator says so, refuses writes in the words of one that is over its quota. Where an operator raises
/// the alarm CORRUPT, refusals for that are believed.
fn options(plan: &Plan, steps: u64) -> mettle_checker::Options {
    let is_full = |fault: &Fault| {
        matches!(
            fault,
            Fault::Disk(DiskFault::DiskFull { .. }) | Fault::Operator(OperatorAct::AlarmNospace)
        )
    };
    let quota = plan.faults.iter().any(|planned| is_full(&planned.fault));
    let corrupt = plan.faults.iter().any(|it| it.fault == OperatorAct::AlarmCorrupt.into());
    let replaced = plan.replaces_members();
    let election_timeout_ms = plan.cluster.election_ms;
    let usual = ClusterSettings::default();
    let cluster = ClusterSettings {
        every_grant: true,
        quota,
        corrupt,
        replaced,
        election_timeout_ms,
        ..usual
    };
    // A lease runs out by its leader's clock.
    let drifts = |fault: &Fault| matches!(fault, Fault::Clock(ClockFault::ClockDrift { .. }));
    let usual = mettle_checker::Options::default();
    let has_drift = plan.faults.iter().any(|planned| drifts(&planned.fault));
    let lease_tolerance_ns = if has_drift { u64::MAX } else { usual.lease_tolerance_ns };
    mettle_checker::Options { steps, cluster, lease_tolerance_ns, ..usual }
}

#[cfg(madsim)]
#[allow(clippy::unnecessary_wraps, reason = "the other build's answer is always an error")]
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

/// In a build that simulates nothing the members are real processes.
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

/// Gives the parent its line.
fn say(answer: &Answer) -> std::io::Result<()> {
    let line = serde_json::to_string(answer)?;
    let mut out = std::io::stdout().lock();
    writeln!(out, "{line}")?;
    out.flush()
}
