//! `replay`: reruns a report's plan, and fails unless the event hash and the verdict match the recorded ones.
//!
//! It can also list events, or stop at a given point and print the state of every member and client.

use std::path::Path;
use std::sync::OnceLock;

use mettle_reports::verdict::Verdict;
use mettle_server::probe::NAMES;

use super::output::show;
use super::recorded::SAME;
use super::shrink::{asked, read};
use super::{debug, recorded, repro, stop_point};
use crate::args::{LookArgs, ReplayArgs, StopArgs};
use crate::console::{Console, warn};
use crate::error::HarnessError;
use crate::parent::{self, Program, RunEnd, RunJob};
use mettle_world::host::Host;
use mettle_world::trace::{InspectOptions, Stop, Topic, Window};

/// Default log filter for event listings.
const LOG: &str = "mettle_server=info,mettle_core=info";

/// The name of the proxy or cache that `--member` selects. The child can filter only by member.
static CLIENT: OnceLock<String> = OnceLock::new();

/// Replays the run of a report.
pub(crate) fn replay(args: &ReplayArgs, program: Program) -> Result<u8, HarnessError> {
    let console = Console::new(args.json);
    let folder = &args.report_dir;
    let program = recorded::select_system(folder, args.force, program)?;
    let plan = read(&folder.join("plan.json"), NAMES)?;
    let recorded = recorded::verdict(folder)?;
    let repro = repro::replay(folder);
    debug::require_executable(&args.debug, program, plan.members)?;
    if let Some(target) = &args.debug.gdb {
        return debug::serve_gdb(args, target, RunJob::by(program, plan), &recorded);
    }
    let stop = stop(&args.stop, args.checker.as_deref(), folder, &recorded)?;
    let of = args.look.member.filter(|_| stop.is_some()).and_then(Host::member);
    let look = InspectOptions { list: window(&args.look, stop.is_some()), stop, of, cut_ns: None };
    let mut job = RunJob::by(program, plan);
    debug::ask_for_core(args, &mut job)?;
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
        job.forward.stderr = Some(if args.json {
            |line| selected(line).into_iter().for_each(warn)
        } else {
            |line| selected(line).into_iter().for_each(|it| Console::new(false).text(it))
        });
        if let Some(Host::Client(number)) = args.look.member {
            CLIENT.get_or_init(|| number.to_string());
        }
        let has_log = window.only.is_empty() || window.only.contains(&Topic::Log);
        job.log = job.log.or_else(|| has_log.then(|| LOG.to_owned()));
    }
    let RunEnd { verdict, cost, .. } = parent::run(&job);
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
        let console = console.with_verbose(args.log.verbose);
        show(&verdict, cost, folder, repro::commands(folder, &repro), program, console)?;
        if is_same {
            console.text(SAME);
        }
    }
    Ok(verdict.verdict.exit_code())
}

fn selected(line: &str) -> Option<&str> {
    CLIENT.get().is_none_or(|name| concerns(line, name)).then_some(line)
}

/// Returns whether a line of the listing names a client's host, or is a fault of the whole cluster.
fn concerns(line: &str, name: &str) -> bool {
    let is_general = line.split_whitespace().skip(1).take(2).eq(["-", "fault"]);
    is_general || line.split([' ', '→', '←', ':', '-']).any(|word| word == name)
}

/// Returns the filter for the event listing, if one was requested. If the replay `stops`, `--member` alone is no
/// request.
fn window(args: &LookArgs, stops: bool) -> Option<Window> {
    let LookArgs { from, to, member, only } = args;
    let is_asked = from.is_some() || to.is_some() || !only.is_empty();
    (is_asked || member.is_some() && !stops).then(|| Window {
        from_ns: from.unwrap_or(0),
        to_ns: to.unwrap_or(u64::MAX),
        member: member.and_then(Host::member),
        only: only.iter().filter_map(|word| word.parse().ok()).collect(),
    })
}

/// Returns the point at which the replay must stop, if one was requested.
pub(super) fn stop(
    args: &StopArgs,
    check: Option<&str>,
    report: &Path,
    recorded: &Verdict,
) -> Result<Option<Stop>, HarnessError> {
    let StopArgs { at, event, before_violation } = *args;
    if !before_violation {
        return Ok(at.map(Stop::At).or_else(|| event.map(Stop::After)));
    }
    let found = asked(recorded, check, report)?;
    let at_ns = found.at_ns.ok_or(HarnessError::NoViolation)?;
    warn(&format!(
        "before {}: {}",
        mettle_scenarios::checks::id(&found.checker),
        found.reason.lines().next().unwrap_or_default()
    ));
    stop_point::before(&report.join("trace.ndjson"), at_ns).map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::TOPICS;
    use mettle_world::member::Member;

    #[test]
    fn a_client_is_selected_by_its_name() {
        let lines = [
            "  1.000000 -   rpc   c3→cache1 #7 get a",
            "  1.000000 cache1 log   INFO  cache loaded",
            "  1.000000 -   fault 1000 kill begins: m1",
            "  1.000000 -   rpc   c4→cache10 #8 get a",
            "  1.000000 m1  raft  commits 4",
        ];
        assert_eq!(lines.map(|it| concerns(it, "cache1")), [true, true, true, false, false]);
    }

    #[test]
    fn every_topic_can_be_named() {
        assert_eq!(TOPICS, Topic::ALL.map(Topic::word));
        let only = vec!["raft".to_owned(), "log".to_owned()];
        let look =
            LookArgs { from: Some(5), to: None, member: Some(Host::Member(Member::new(2))), only };
        let window = window(&look, true).unwrap();
        assert!(window.shows(5, Some(Member::new(2)), Topic::Log));
        assert!(!window.shows(4, Some(Member::new(2)), Topic::Log));
        assert!(!window.shows(5, Some(Member::new(2)), Topic::Rpc));
        assert!(!window.shows(5, Some(Member::new(1)), Topic::Log));
    }

    #[test]
    fn a_member_is_listed_or_shown_where_the_run_stops() {
        let look = LookArgs {
            from: None,
            to: None,
            member: Some(Host::Member(Member::first())),
            only: Vec::new(),
        };
        assert!(window(&look, false).is_some() && window(&look, true).is_none());
    }
}
