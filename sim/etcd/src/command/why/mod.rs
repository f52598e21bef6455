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
//! | `analysis`, `page` | output the result as JSON and as text |

mod analysis;
mod continuations;
mod events;
mod page;
mod subject;
mod truncate;

use std::time::Duration;

use mettle_server::probe::NAMES;
use mettle_sweep::{Limits, pool};

use super::recorded;
use super::shrink::{others, read};
use crate::args::WhyArgs;
use crate::console::Console;
use crate::error::HarnessError;
use crate::parent::{self, Program};
use analysis::Analysis;
use continuations::Futures;
use subject::Subject;

/// Analyzes the failure of a report.
pub(crate) fn why(args: &WhyArgs, program: Program) -> Result<u8, HarnessError> {
    let console = Console::new(args.json);
    let jobs = args.jobs.map_or_else(pool::cores, usize::from);
    // On Ctrl-C, print the partial result instead of exiting.
    let limits = Limits::start(Duration::from_secs(args.max_seconds));
    let interrupt = parent::interrupt()?;
    let program = recorded::select_system(&args.report_dir, args.force, program)?;
    let plan = read(&args.report_dir, NAMES)?;
    recorded::reproduce(&args.report_dir, &plan, args.force, program)?;
    console.text(&format!("sim=on {} seed={} (why)", plan.scenario, plan.seed));
    let subject = Subject::of(plan, &args.report_dir, args.checker.as_deref(), program)?;
    let subject = subject.small_enough(jobs, limits.left() / 2, console);
    let limits = Limits::start(limits.left()).with_interrupt(interrupt);
    let futures = Futures::new(subject.found.bucket(), args.futures, jobs, limits, program);
    let answer = asked(&subject, futures, console)?;
    console.object(&answer)?;
    Ok(subject.found.verdict.exit_code())
}

/// Analyzes a run, writes the result to its report directory and prints it.
fn asked(
    subject: &Subject,
    mut futures: Futures,
    console: Console,
) -> Result<Analysis, HarnessError> {
    let Subject { report, plan, shown_ns, found, verdict, strikes, .. } = subject;
    let end_ns = shown_ns.unwrap_or((verdict.sim_seconds * 1e9) as u64);
    let cause = mettle_plans::why::analyze(plan, strikes, end_ns, &mut futures)?;
    // Nothing happens at time zero.
    let until_ns = cause.certain_ns.filter(|at_ns| *at_ns > 0).unwrap_or(end_ns);
    let is_first = verdict.findings.first() == Some(found);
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
        course: if is_first {
            mettle_reports::excerpt::interleave(
                &verdict.course,
                &mettle_reports::excerpt::read(report),
            )
        } else {
            Vec::new()
        },
        events: events::events(plan, until_ns, subject.program)?,
    };
    futures.end();
    answer.write(report)?;
    console.text(page::page(&answer, &futures).trim_end());
    Ok(answer)
}
