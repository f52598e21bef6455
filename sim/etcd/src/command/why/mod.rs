//! `why`: finds the time at which a failure became inevitable, and the faults that caused it.
//!
//! [`mettle_plans::why`] has the method. For example, with one seed each, R2 becomes inevitable 0.4 ms after the power
//! loss, C15 0.5 ms after the fsync error, and R17 58 ms before the stale read.
//!
//! | module | purpose |
//! |---|---|
//! | `subject` | selects the run to analyze, and shrinks it if it is slow |
//! | `truncate` | truncates the run after the failure |
//! | `continuations` | runs continuations and counts those that fail |
//! | `events` | lists the events around that time |
//! | `analysis` | writes the result as JSON |

mod analysis;
mod continuations;
mod events;

mod subject;
mod truncate;

use mettle_server::probe::NAMES;
use mettle_sweep::command::why::explain;
use mettle_sweep::{Limits, interrupt};

use super::recorded::FullRun;
use super::shrink::{others, read};
use super::{output, recorded, repro};
use crate::args::WhyArgs;
use crate::console::Console;
use crate::error::HarnessError;
use crate::parent::Program;
use analysis::Analysis;
use continuations::Futures;
use subject::Subject;

/// Analyzes the failure of a report.
pub(crate) fn why(args: &WhyArgs, program: Program) -> Result<u8, HarnessError> {
    let WhyArgs { rerun, limits, .. } = args;
    let (console, jobs, report) = (Console::new(rerun.json), limits.jobs.get(), &rerun.of.report);
    let limits = Limits::start(limits.time_limit());
    // On Ctrl-C, print the partial result instead of exiting.
    interrupt::install();
    let program = recorded::select_system(report, rerun.force, program)?;
    let plan = read(report, NAMES)?;
    let known = recorded::reproduce(report, &plan, rerun.force, program)?;
    let subject = Subject::of(plan, known, report, rerun.of.check.as_deref(), program)?;
    let subject = subject.small_enough(jobs, limits.left() / 2, console);
    let limits = Limits::start(limits.left());
    let futures = Futures::new(
        mettle_reports::verdict::Bucket::of(&subject.found),
        args.futures,
        jobs,
        limits,
        &subject,
    );
    let answer = asked(&subject, futures)?;
    let Subject { report, full: FullRun { verdict, .. }, found, .. } = &subject;
    let (report, commands) = (super::report_dir::folder_of(report), repro::commands(report, ""));
    let mut view = output::view(verdict, Some(&found.checker), report, &commands, program);
    view.rows.retain(|(label, _)| *label != "reproduce");
    explain(&mut view, verdict, &answer.cause, &answer.events, &commands);
    console.show(&view, &answer)?;
    Ok(subject.found.verdict.exit_code())
}

/// Analyzes a run, writes the result to its report directory.
fn asked(subject: &Subject, mut futures: Futures) -> Result<Analysis, HarnessError> {
    let Subject { report, plan, shown_ns, found, full: FullRun { verdict, strikes, .. }, .. } =
        subject;
    let end_ns = shown_ns.unwrap_or((verdict.sim_seconds * 1e9) as u64);
    let cause = mettle_plans::why::analyze(plan, strikes, end_ns, &mut futures)?;
    // Nothing happens at time zero.
    let until_ns = cause.certain_ns.filter(|at_ns| *at_ns > 0).unwrap_or(end_ns);

    let answer = Analysis {
        scenario: plan.scenario.clone(),
        seed: plan.seed,
        plants: verdict.plants.clone(),
        report: report.display().to_string(),
        checker: found.checker.clone(),
        reason: found.reason.clone(),
        others: others(verdict, &found.checker),
        shown_ns: *shown_ns,
        cause,
        course: verdict.other_courses.get(&found.checker).unwrap_or(&verdict.course).clone(),
        events: events::events(plan, until_ns, subject.program)?,
    };
    futures.end();
    answer.write(report)?;

    Ok(answer)
}
