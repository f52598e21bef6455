//! `replay`: reruns a report's plan, and fails unless the event hash and the verdict match the recorded ones.
//!
//! It can also list events, or stop at a given point and print the state of every member and client.

use mettle_reports::verdict::Verdict;
use mettle_server::probe::NAMES;

use super::output::show;
use super::shrink::{asked, read};
use super::{recorded, repro, stop_point};
use crate::args::{LookArgs, ReplayArgs, StopArgs};
use crate::console::{Console, warn};
use crate::error::HarnessError;
use crate::member::Member;
use crate::parent::{self, Program, RunEnd, RunJob};
use crate::trace::{InspectOptions, Stop, Topic, Window};

/// Default log filter for event listings.
const LOG: &str = "mettle_server=info";

const SAME: &str = "same hash and same verdict as recorded";

/// Replays the run of a report.
pub(crate) fn replay(args: &ReplayArgs, program: Program) -> Result<u8, HarnessError> {
    let console = Console::new(args.json);
    let folder = &args.report_dir;
    let program = recorded::select_system(folder, args.force, program)?;
    let plan = read(&folder.join("plan.json"), NAMES)?;
    let recorded = recorded::verdict(folder)?;
    let repro = repro::replay(folder);
    let stop = stop(args, &recorded)?;
    let of = args.look.member.filter(|_| stop.is_some()).map(Member::new);
    let look = InspectOptions { list: window(&args.look, stop.is_some()), stop, of, cut_ns: None };
    let mut job = RunJob::by(program, plan);
    job.log = args.log.filter();
    job.forward.stderr = job.log.is_some().then_some(warn);
    let is_looked_at = look != InspectOptions::default();
    if is_looked_at {
        // Verify with a separate full run first: a stopped run has no final hash, and a listing is printed too early.
        recorded::reproduce(folder, &job.plan, args.force, program)?;
        job.look = Some(look.argument());
    } else {
        console.text(&format!("sim=on {} seed={} (replay)", job.plan.scenario, job.plan.seed));
    }
    if let Some(window) = &look.list {
        // The listing is the requested output, so it goes to stdout unless that is reserved for JSON.
        job.forward.stderr = Some(if args.json { warn } else { |it| Console::new(false).text(it) });
        let has_log = window.only.is_empty() || window.only.contains(&Topic::Log);
        job.log = job.log.or_else(|| has_log.then(|| LOG.to_owned()));
    }
    let RunEnd { verdict, cost } = parent::run(&job);
    let verdict = match verdict {
        Err(HarnessError::Stopped { page }) => {
            console.text(page.trim_end());
            return Ok(0);
        }
        verdict => verdict.map_err(|cause| cause.of_run(&repro))?,
    };
    if is_looked_at {
        if verdict.trace_hash == recorded.trace_hash && verdict.verdict == recorded.verdict {
            warn(SAME);
        } else if !args.force {
            recorded::compare(&recorded, &verdict, false)?;
        }
    } else {
        let is_same = recorded::compare(&recorded, &verdict, args.force)?;
        show(&verdict, cost, folder, repro::commands(folder, &repro), program, console)?;
        if is_same {
            console.text(SAME);
        }
    }
    Ok(verdict.verdict.exit_code())
}

/// Returns the filter for the event listing, if one was requested. If the replay `stops`, `--member` alone is no
/// request.
fn window(args: &LookArgs, stops: bool) -> Option<Window> {
    let LookArgs { from, to, member, only } = args;
    let is_asked = from.is_some() || to.is_some() || !only.is_empty();
    (is_asked || member.is_some() && !stops).then(|| Window {
        from_ns: from.unwrap_or(0),
        to_ns: to.unwrap_or(u64::MAX),
        member: member.map(Member::new),
        only: only.iter().filter_map(|word| word.parse().ok()).collect(),
    })
}

/// Returns the point at which the replay must stop, if one was requested.
fn stop(args: &ReplayArgs, recorded: &Verdict) -> Result<Option<Stop>, HarnessError> {
    let StopArgs { at, event, before_violation } = args.stop;
    if !before_violation {
        return Ok(at.map(Stop::At).or_else(|| event.map(Stop::After)));
    }
    let found = asked(recorded, args.checker.as_deref(), &args.report_dir)?;
    let at_ns = found.at_ns.ok_or(HarnessError::NoViolation)?;
    warn(&format!(
        "before {}: {}",
        mettle_scenarios::checks::id(&found.checker),
        found.reason.lines().next().unwrap_or_default()
    ));
    stop_point::before(&args.report_dir.join("trace.ndjson"), at_ns).map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::TOPICS;

    #[test]
    fn every_topic_can_be_named() {
        assert_eq!(TOPICS, Topic::ALL.map(Topic::word));
        let only = vec!["raft".to_owned(), "log".to_owned()];
        let look = LookArgs { from: Some(5), to: None, member: Some(2), only };
        let window = window(&look, true).unwrap();
        assert!(window.shows(5, Some(Member::new(2)), Topic::Log));
        assert!(!window.shows(4, Some(Member::new(2)), Topic::Log));
        assert!(!window.shows(5, Some(Member::new(2)), Topic::Rpc));
        assert!(!window.shows(5, Some(Member::new(1)), Topic::Log));
    }

    #[test]
    fn a_member_is_listed_or_shown_where_the_run_stops() {
        let look = LookArgs { from: None, to: None, member: Some(1), only: Vec::new() };
        assert!(window(&look, false).is_some() && window(&look, true).is_none());
    }
}
