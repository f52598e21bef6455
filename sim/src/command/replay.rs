//! `replay`: the plan of a report folder again; the same hash and the same verdict, or an error.
//!
//! On the way it can list events, one a line, or stop after one and show the world as it stands.

use std::path::Path;

use mettle_reports::verdict::Verdict;
use mettle_scenarios::Plan;
use mettle_server::probe::NAMES;

use super::moment;
use super::repro;
use super::shown::show;
use super::shrink::asked;
use crate::args::{LookArgs, ReplayArgs, StopArgs};
use crate::console::{Console, warn};
use crate::error::HarnessError;
use crate::member::Member;
use crate::parent::{self, RunEnd, RunJob, Says};
use crate::trace::{Look, Stop, Topic, Window};

/// What of the members' log is listed when nobody says.
const LOG: &str = "mettle_server=info";

/// Runs a recorded plan.
pub(crate) fn replay(args: &ReplayArgs) -> Result<u8, HarnessError> {
    let console = Console::new(args.json);
    let folder = &args.report_dir;
    let plan_file = folder.join("plan.json");
    let text = read(&plan_file)?;
    let plan = Plan::parse(&plan_file.display().to_string(), &text, NAMES)?;
    let verdict_file = folder.join("verdict.json");
    let recorded: Verdict = serde_json::from_str(&read(&verdict_file)?)
        .map_err(|cause| HarnessError::NoVerdict { path: verdict_file, cause })?;
    let repro = repro::replay(folder);
    let stop = stop(args, &recorded)?;
    let of = args.look.member.filter(|_| stop.is_some()).map(Member::new);
    let look = Look { list: window(&args.look, stop.is_some()), stop, of, cut_ns: None };
    let mut job = RunJob::new(plan);
    job.log = args.log.filter();
    job.says = if job.log.is_some() { Says::Beside } else { Says::Nothing };
    let is_looked_at = look != Look::default();
    if is_looked_at {
        job.look = Some(look.argument());
    } else {
        console.say(&format!("sim=on {} seed={} (replay)", job.plan.scenario, job.plan.seed));
    }
    if let Some(window) = &look.list {
        job.says = if args.json { Says::Beside } else { Says::Aloud };
        let has_log = window.only.is_empty() || window.only.contains(&Topic::Log);
        job.log = job.log.or_else(|| has_log.then(|| LOG.to_owned()));
    }
    let RunEnd { verdict, cost } = parent::run(&job);
    let verdict = match verdict {
        Err(HarnessError::Stopped { page }) => {
            console.say(page.trim_end());
            return Ok(0);
        }
        verdict => verdict.map_err(|cause| cause.of_run(&repro))?,
    };
    compare(&recorded, &verdict)?;
    let same = "same hash and same verdict as recorded";
    if is_looked_at {
        warn(same);
    } else {
        show(&verdict, cost, folder, repro::commands(folder, &repro), console)?;
        console.say(same);
    }
    Ok(verdict.verdict.exit_code())
}

/// The events to be listed, if any were asked for. A member alone is asked for by whoever stops at it.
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

/// Where the run is to stop, if it is to.
fn stop(args: &ReplayArgs, recorded: &Verdict) -> Result<Option<Stop>, HarnessError> {
    let StopArgs { at, event, before_violation } = args.stop;
    if !before_violation {
        return Ok(at.map(Stop::At).or_else(|| event.map(Stop::After)));
    }
    let found = asked(recorded, args.checker.as_deref(), &args.report_dir)?;
    let at_ns = found.at_ns.ok_or(HarnessError::NoViolation)?;
    warn(&format!("before {}: {}", found.checker, found.reason.lines().next().unwrap_or_default()));
    moment::before(&args.report_dir.join("trace.ndjson"), at_ns).map(Some)
}

fn read(file: &Path) -> Result<String, HarnessError> {
    std::fs::read_to_string(file)
        .map_err(|cause| HarnessError::NoReport { path: file.to_owned(), cause })
}

/// Refuses a run that is not the one recorded.
fn compare(recorded: &Verdict, now: &Verdict) -> Result<(), HarnessError> {
    let differs = |what, was: &str, is: &str| {
        Err(HarnessError::OtherRun { what, was: was.to_owned(), is: is.to_owned() })
    };
    if recorded.plan_hash != now.plan_hash {
        let (was, is) = (recorded.plan_hash.clone(), now.plan_hash.clone());
        return Err(HarnessError::OtherPlan { was, is });
    }
    if recorded.trace_hash != now.trace_hash {
        return differs("event hash", &recorded.trace_hash, &now.trace_hash);
    }
    if recorded != now {
        return differs("verdict", &recorded.print(), &now.print());
    }
    Ok(())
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
