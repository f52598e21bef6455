//! The child process of a run: reads one plan, runs it, checks it and reports the result.
//!
//! The plan arrives on standard input, and the [`ChildResult`] is written to standard output as one line. The simulation
//! ends before checking starts and before any file is written. A watchdog on an OS thread terminates the process if the
//! run hangs.

mod result;
mod watchdog;

use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use mettle_checker::history::{History, Origin};
use mettle_debugger::{CoverageRequest, Request};
use mettle_observe::spec::RunSpec;
use mettle_reports::commands::Commands;
use mettle_reports::timeline::Timeline;
use mettle_reports::verdict::Verdict;
use mettle_scenarios::Plan;
use mettle_scenarios::kinds::shipped::is_switch;
use mettle_sweep::RunReach;
use mettle_sweep::known::Known;
use mettle_world::host::Host;
use mettle_world::member::Member;
use mettle_world::stream::Fork;
use mettle_world::trace::{InspectOptions, Keep, Trace};

use super::{Options, Subject, snapshot};
use crate::context::ledger::FaultLedger;
use crate::error::HarnessError;
use crate::outcome::{Outcome, Violation};
use crate::transcript::Transcript;
use crate::verdict::invariant::{Broken, Evidence};
use crate::verdict::{self, Finished, STEPS, report_dir};
pub use result::{ChildResult, FaultActivation, Judged};
use watchdog::Watchdog;

/// The arguments of the internal `child` command that apply to every target
#[derive(Args, Clone, Debug)]
pub struct RunArgs {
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
    /// Become a snapshot, as JSON. The plan is then one line, and the standard streams are a socket
    #[arg(long, value_parser = json::<snapshot::Request>)]
    snapshot: Option<snapshot::Request>,
    /// Write the members' files into this directory when the run ends or stops
    #[arg(long)]
    export: Option<PathBuf>,
    /// The process to write a core file of when the run stops, or to serve gdb for, as JSON
    #[arg(long, value_parser = json::<Request>)]
    request: Option<Request>,
    /// The time from which gdb is served (ns)
    #[arg(long, requires = "request")]
    gdb_from: Option<u64>,
    /// Report the basic blocks that the members' executables reach, as JSON
    #[arg(long, value_parser = json::<CoverageRequest>)]
    coverage: Option<CoverageRequest>,
    /// Step budget for the linearizability search
    #[arg(long, default_value_t = STEPS)]
    steps: u64,
    /// Abort the run after this many wall-clock seconds
    #[arg(long)]
    seconds: Option<u64>,
    /// The known failures, as the text of their list
    #[arg(long, value_parser = |text: &str| Known::parse(text, |_| true), allow_hyphen_values = true)]
    known: Option<Known>,
}

/// Parses an argument in JSON.
pub fn json<T: serde::de::DeserializeOwned>(text: &str) -> serde_json::Result<T> {
    serde_json::from_str(text)
}

/// Chooses what to test. Its error becomes the run's result.
type Choose<'a> = &'a dyn Fn() -> Result<Subject, HarnessError>;

/// Runs the plan on standard input, which may name these probes.
pub fn run(args: &RunArgs, probes: &[&str], choose: Choose<'_>) -> Result<u8, HarnessError> {
    let mut text = String::new();
    let mut input = std::io::stdin();
    let read = if args.snapshot.is_some() {
        input.read_line(&mut text)
    } else {
        input.read_to_string(&mut text)
    };
    read.map_err(|cause| HarnessError::NoPlan { cause })?;
    let spec = RunSpec::from(Arc::new(Plan::parse("standard input", &text, probes)?));
    // Trace lines cost time and memory, and only a report needs them.
    let keep = if args.report.is_some() { Keep::Everything } else { Keep::Nothing };
    let trace = Trace::watched(keep, args.look.clone());
    if args.report.is_some() {
        mettle_debugger::keep_crashes();
    }
    if let Some(request) = args.coverage.clone() {
        mettle_debugger::begin_coverage(request);
    }
    let watchdog = if let Some((at_ns, request)) = args.gdb_from.zip(args.request.clone()) {
        mettle_debugger::serve_gdb(at_ns, request, mettle_sweep::child::announce);
        Watchdog::idle(trace.clone())
    } else if args.snapshot.is_some() {
        // Its thread could hold a lock during a fork.
        Watchdog::idle(trace.clone())
    } else {
        Watchdog::start(trace.clone(), args.seconds)
    };
    answer(run_and_check(&spec, args, choose, trace, &watchdog))
}

fn answer(result: Result<ChildResult, HarnessError>) -> Result<u8, HarnessError> {
    let failed =
        |error: HarnessError| ChildResult::Harness { reason: error.to_string(), trace: Vec::new() };
    send_result(&result.unwrap_or_else(failed))
        .map_err(|cause| HarnessError::AnswerUnwritten { cause })?;
    Ok(0)
}

/// Ends a snapshot or its copy, which has no main thread to return to.
#[cfg(madsim)]
pub(super) fn exit_now() -> ! {
    signal_hook::low_level::exit(0)
}

/// Rejects a plan whose operations this build does not have.
fn require_runnable(spec: &RunSpec) -> Result<(), HarnessError> {
    if let Some(tape) = spec.tape() {
        crate::generator::check(tape)
            .and_then(|()| crate::generator::rpc::check_script(spec))
            .map_err(|reason| HarnessError::UnreadableTape { reason })?;
    }
    Ok(())
}

fn run_and_check(
    spec: &RunSpec,
    args: &RunArgs,
    choose: Choose<'_>,
    trace: Trace,
    watchdog: &Watchdog,
) -> Result<ChildResult, HarnessError> {
    require_runnable(spec)?;
    let subject = choose()?;
    let not_checked = subject.target.admit(spec)?;
    let options = Options {
        log: args.log.clone(),
        is_reported: args.tape || args.report.is_some(),
        fork: args.fork,
        snapshot: args.snapshot,
        export: args.export.clone(),
        core: args.request.clone(),
        ..Options::new(subject.clone(), trace)
    };
    let checking = Checking { spec: spec.clone(), args: args.clone(), subject, not_checked };
    #[cfg(madsim)]
    let (outcome, ledger, programs) = {
        let conclude =
            args.snapshot.map(|_| checking.clone()).map(|checking| -> Box<dyn FnOnce(_) + Send> {
                Box::new(move |(outcome, ledger, programs): super::thread::Simulated| {
                    let _ = answer(check(&checking, outcome, &ledger, &programs));
                    exit_now()
                })
            });
        super::thread::simulate_and_describe(spec, options, conclude)
    };
    #[cfg(not(madsim))]
    let (outcome, ledger) = super::on_real_servers(spec, options, args.report.as_deref())?;
    #[cfg(not(madsim))]
    let programs = String::new();
    watchdog.ended()?;
    check(&checking, outcome, &ledger, &programs)
}

/// What the check of a run needs besides its outcome.
#[derive(Clone)]
struct Checking {
    spec: RunSpec,
    args: RunArgs,
    subject: Subject,
    /// The checks that the target does not allow.
    not_checked: Vec<&'static str>,
}

fn check(
    Checking { spec, args, subject, not_checked }: &Checking,
    mut outcome: Outcome,
    ledger: &FaultLedger,
    programs: &str,
) -> Result<ChildResult, HarnessError> {
    let target = &*subject.target;
    for (place, what) in not_checked.iter().enumerate() {
        ledger.model().not_checked_for(if place == 0 { u64::MAX } else { 0 }, (*what).to_owned());
    }
    mettle_debugger::gdb_result()
        .map_err(|reason| HarnessError::InChild { reason, trace: Vec::new() })?;
    if let Some(error) = outcome.harness.take() {
        return Err(error);
    }
    if let Some(mut still) = outcome.still.take() {
        still.members.retain(|one| args.look.of.is_none_or(|member| one.member == member));
        return Ok(ChildResult::Stopped { page: format!("{still}{programs}") });
    }
    // The plan in the report includes the recorded workload.
    let taped = outcome.tape.take().map(|tape| spec.with_tape(tape));
    let spec = taped.as_ref().unwrap_or(spec);
    let origin = Origin {
        seed: Some(spec.seed),
        scenario: Some(spec.plan().scenario.clone()),
        start_revision: Some(1),
        ..Origin::default()
    };
    target.adapt_history(&mut outcome.records, ledger.model());
    let history = History { origin, records: std::mem::take(&mut outcome.records) };
    let evidence = Evidence { plan: spec.plan(), records: &history.records, facts: &outcome.facts };
    for rule in &subject.invariants {
        if let Some(Broken { at_ns, reason }) = rule.check(&evidence) {
            outcome.violations.push(Violation {
                rule: rule.name(),
                members: Vec::new(),
                reason,
                at_ns,
            });
        }
    }
    let context = verdict::context(spec, &outcome, &history.records, ledger.model(), target);
    let (context, known) = (context.as_ref(), args.known.as_ref());
    let run =
        Finished { spec, target, outcome: &outcome, history: &history, ledger, context, known };
    let (verdict, placed) = verdict::check(run, args.steps)?;

    let worked = verdict::worked(run);
    let unwritten = args.report.as_ref().and_then(|report| {
        let defaults = Commands::default;
        let commands = args.commands.clone().unwrap_or_else(defaults);
        report_crash(report, &outcome.timeline, &verdict);
        // The verdict is valid even if the report cannot be written.
        report_dir::write(report, run, placed, &verdict, &commands).err()
    });
    let reach = args.coverage.as_ref().map(|_| reach(&outcome.timeline));
    let spans = outcome.timeline.faults.into_iter().chain(Transcript::of(ledger.model()).parts());
    let strikes = spans.map(|span| FaultActivation::from(&span));
    let unwritten = unwritten.map(|error| error.to_string());
    let tape = taped.filter(|_| args.tape).and_then(|taped| taped.tape().cloned());
    let judged = Judged { verdict, strikes: strikes.collect(), worked, unwritten, tape, reach };
    Ok(ChildResult::Judged(Box::new(judged)))
}

fn reach(timeline: &Timeline) -> RunReach {
    let faults = timeline.faults.iter().filter(|span| !is_switch(&span.name));
    let first_fault_ns = faults.map(|span| span.start_ns).min();
    RunReach { files: mettle_debugger::reached_blocks(), first_fault_ns, ..RunReach::default() }
}

/// Writes the core file of the last crash that no fault explains, and shows how to open it.
fn report_crash(report: &Path, timeline: &Timeline, verdict: &Verdict) {
    let crash = timeline.stops.iter().rfind(|stop| !stop.explained && !verdict.findings.is_empty());
    let host = crash.map(|stop| Host::Member(Member::new(stop.member as u8)));
    for line in mettle_debugger::report_crash(host, report) {
        mettle_sweep::child::announce(&line);
    }
}

/// Writes the result to the parent as one line of JSON.
pub(super) fn send_result(answer: &ChildResult) -> std::io::Result<()> {
    let line = serde_json::to_string(answer)?;
    let mut out = std::io::stdout().lock();
    writeln!(out, "{line}")?;
    out.flush()
}
