//! `replay`: reruns a report's plan, and fails unless the event hash and the verdict match the recorded ones.
//!
//! It can also list events, or stop at a given point and print the state of every member and client.

use std::path::Path;
use std::sync::OnceLock;

use mettle_reports::verdict::Verdict;
use mettle_server::probe::NAMES;

use super::output::view;
use super::recorded::SAME;
use super::shrink::{asked, read};
use super::{debug, recorded, stop_point};
use crate::args::ReplayArgs;
use crate::console::{Console, warn};
use crate::error::HarnessError;
use crate::parent::{self, Program, RunEnd, RunJob};
use mettle_reports::summary::fields;
use mettle_sweep::flags::{Moment, ReplayFlags};
use mettle_world::host::{ClientNumber, Host};
use mettle_world::member::Member;
use mettle_world::trace::{InspectOptions, Stop, Topic};

/// Default log filter for event listings.
const LOG: &str = "mettle_server=info,mettle_core=info";

/// The name of the proxy or cache that `--node` selects. The child can filter only by member.
static CLIENT: OnceLock<String> = OnceLock::new();

/// Replays the run of a report.
pub(crate) fn replay(args: &ReplayArgs, program: Program) -> Result<u8, HarnessError> {
    let ReplayArgs { flags, event, log, .. } = args;
    let ReplayFlags { rerun: args, list, moment, .. } = flags;
    let (console, folder, check) = (
        Console::new(args.json).with_verbose(flags.verbose),
        &args.of.report,
        args.of.check.as_deref(),
    );
    let program = recorded::select_system(folder, args.force, program)?;
    let plan = read(&folder.join("plan.json"), NAMES)?;
    let recorded = recorded::verdict(folder)?;
    let commands =
        mettle_reports::commands::Commands::of(mettle_scenarios::invocation::command(), folder);
    let located = moment.locate(folder).map_err(HarnessError::Usage)?;
    let target = debug::target(&flags.debug, located.as_ref(), program, plan.members)?;
    if let Some(target) = target.as_ref().filter(|_| flags.debug.gdb.is_some()) {
        return debug::serve_gdb(flags, target, RunJob::by(program, plan), &recorded);
    }
    let stop = stop(moment, check, folder, &recorded)?.or(event.map(Stop::After));
    let node =
        list.node.clone().or(located.and_then(|it| it.node)).as_deref().map(host).transpose()?;
    let member = node.and_then(Host::member);
    let of = member.filter(|_| stop.is_some());
    let look = InspectOptions { list: list.window(member, stop.is_some()), stop, of, cut_ns: None };
    let mut job = RunJob::by(program, plan);
    target.map_or(Ok(()), |target| debug::ask_for_core(flags, target, &mut job))?;
    job.log = log.filter(flags.verbose);
    job.forward.stderr = job.log.is_some().then_some(warn);
    let is_looked_at = look != InspectOptions::default();
    if is_looked_at {
        // Verify with a separate full run first: a stopped run has no final hash, and a listing is printed too early.
        recorded::reproduce(folder, &job.plan, args.force, program)?;
        job.look = Some(look.argument());
    }
    if let Some(window) = &look.list {
        // The listing is the requested output, so it goes to stdout unless that is reserved for JSON.
        job.forward.stderr = Some(if args.json {
            |line| selected(line).into_iter().for_each(warn)
        } else {
            |line| selected(line).into_iter().for_each(|it| Console::new(false).text(it))
        });
        if let Some(Host::Client(number)) = node {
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
        verdict => verdict.map_err(|cause| cause.of_run(&commands.replay))?,
    };
    if is_looked_at {
        if verdict.trace_hash == recorded.trace_hash && verdict.verdict == recorded.verdict {
            warn(SAME);
        } else if !args.force {
            recorded::compare(folder, &recorded, &verdict, false)?;
        }
    } else {
        let is_same = recorded::compare(folder, &recorded, &verdict, args.force)?;
        let mut view = view(&verdict, check, folder, &commands, program);
        view.rows.retain(|(label, _)| *label != "reproduce");
        view.rows.push(("replay", if is_same { SAME } else { "not the recorded run" }.to_owned()));
        console.show(&view, &fields(&verdict, cost, &folder.to_string_lossy()))?;
    }
    Ok(verdict.verdict.exit_code())
}

/// Parses the value of `--node`.
fn host(name: &str) -> Result<Host, HarnessError> {
    let members = Member::all(u8::MAX.into()).map(Host::Member);
    let clients = (0..10).map(ClientNumber::with_cache).chain([ClientNumber::PROXY]);
    let found = members.chain(clients.map(Host::Client)).find(|it| it.to_string() == name);
    found.ok_or_else(|| {
        HarnessError::Usage(format!(
            "there is no node `{name}`: write a member such as m2, a cache such as cache1, or proxy"
        ))
    })
}

fn selected(line: &str) -> Option<&str> {
    CLIENT.get().is_none_or(|name| concerns(line, name)).then_some(line)
}

/// Returns whether a line of the listing names a client's host, or is a fault of the whole cluster.
fn concerns(line: &str, name: &str) -> bool {
    let is_general = line.split_whitespace().skip(1).take(2).eq(["-", "fault"]);
    is_general || line.split([' ', '→', '←', ':', '-']).any(|word| word == name)
}

/// Returns the point at which the replay must stop, if one was requested.
pub(super) fn stop(
    moment: &Moment,
    check: Option<&str>,
    report: &Path,
    recorded: &Verdict,
) -> Result<Option<Stop>, HarnessError> {
    if !moment.before_violation {
        return Ok(moment
            .locate(report)
            .map_err(HarnessError::Usage)?
            .map(|it| Stop::At(it.at_ns)));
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
    fn a_node_is_a_member_a_cache_or_the_proxy() {
        assert_eq!(host("m2").unwrap(), Host::Member(Member::new(2)));
        assert_eq!(host("proxy").unwrap(), Host::Client(ClientNumber::PROXY));
        assert!(["2", "m0", "m300"].iter().all(|text| host(text).is_err()));
    }
}
