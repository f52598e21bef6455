//! `why`: the instant after which a failure was certain, and the faults that decided it.
//!
//! The plan of a report is run again and again. Up to an instant each run is the recorded one, byte
//! for byte; then it has another future ([`Fork`](crate::stream::Fork)). A failure is certain from the
//! earliest instant after which every future that is tried fails alike.
//!
//! Another future has no further fault. With the faults still to come, a run with many of them would
//! fail whatever happens, and the answer would be its beginning. Latencies, times of disks and of
//! restarts, and elections after a restart differ. The steps of the clients keep their times; moving
//! these a little was not tried, since the answers are close without it.
//!
//! Measured, one seed each: R2 is certain 0.4 ms after the power loss, and C15 0.5 ms after the sync
//! error. R17 is certain 58 ms before the stale read; a millisecond earlier 3 of 4 futures failed.
//!
//! | file | what |
//! |---|---|
//! | `subject` | the run that is asked about: a smaller one where it takes long |
//! | `shorter` | the run without what came after the failure |
//! | `futures` | how many futures fail alike |
//! | `instant` | the search for the earliest certain instant |
//! | `faults` | the run without each fault that came before that instant |
//! | `around` | what happened at that instant |
//! | `answer`, `page` | the result as `why.json` has it, and for people |

mod answer;
mod around;
mod faults;
mod futures;
mod instant;
mod page;
mod shorter;
mod subject;

use std::cell::RefCell;
use std::time::{Duration, Instant};

use mettle_server::probe::NAMES;

use super::recorded;
use super::shrink::{others, read};
use crate::args::WhyArgs;
use crate::console::Console;
use crate::error::HarnessError;
use crate::parent::{self, Interrupt};
use answer::{Answer, Before};
use futures::Futures;
use subject::Subject;

/// This share of the time is for the instant, the rest for the faults.
const INSTANT_SHARE: f64 = 0.6;

/// Asks since when the failure of a report was certain, and why.
pub(crate) fn why(args: &WhyArgs) -> Result<u8, HarnessError> {
    let console = Console::new(args.json);
    #[allow(clippy::disallowed_methods, reason = "the parent measures real time")]
    let begun = Instant::now();
    let left = || Duration::from_secs(args.max_seconds).saturating_sub(begun.elapsed());
    let jobs = args.jobs.map_or_else(parent::cores, usize::from);
    // Whoever has waited long enough is told what is known by then.
    let stop = Interrupt::heard()?;
    recorded::refuse_other_systems(&args.report_dir)?;
    let plan = read(&args.report_dir, NAMES)?;
    recorded::reproduce(&args.report_dir, &plan, args.force)?;
    console.say(&format!("sim=on {} seed={} (why)", plan.scenario, plan.seed));
    let subject = Subject::of(plan, &args.report_dir, args.checker.as_deref())?;
    let subject = subject.small_enough(jobs, left() / 2, console);
    let futures = Futures::new(subject.found.bucket(), args.futures, jobs, left(), stop);
    let answer = asked(&subject, futures, console)?;
    console.object(&answer)?;
    Ok(subject.found.verdict.exit_code())
}

/// Asks about a run; writes the answer beside its report, and shows it.
fn asked(subject: &Subject, futures: Futures, console: Console) -> Result<Answer, HarnessError> {
    let Subject { report, plan, shown_ns, found, verdict, strikes, .. } = subject;
    let end_ns = shown_ns.unwrap_or((verdict.sim_seconds * 1e9) as u64);
    let futures = RefCell::new(futures);
    let instant = instant::earliest(
        end_ns,
        |at_ns, asked| futures.borrow_mut().all_fail(plan, at_ns, asked),
        || futures.borrow().is_over(INSTANT_SHARE),
    )?;
    let mut futures = futures.into_inner();
    let before = match instant.before_ns {
        Some(at_ns) => Some(Before { at_ns, failing: futures.failing(plan, at_ns)? }),
        None => None,
    };
    // What is certain only when it shows is asked for at that time.
    let until_ns = instant.certain_ns.unwrap_or(end_ns);
    let (faults, not_asked) = faults::asked(plan, strikes, until_ns, &mut futures)?;
    let answer = Answer {
        scenario: plan.scenario.clone(),
        seed: plan.seed,
        plants: verdict.plants.clone(),
        report: report.display().to_string(),
        checker: found.checker.clone(),
        reason: found.reason.clone(),
        others: others(verdict, &found.checker),
        shown_ns: *shown_ns,
        certain_ns: instant.certain_ns,
        futures: futures.number(instant.asked) as u64,
        before,
        faults,
        not_asked,
        events: around::events(plan, until_ns)?,
    };
    futures.end();
    answer.write(report)?;
    console.say(page::page(&answer, &futures).trim_end());
    Ok(answer)
}
