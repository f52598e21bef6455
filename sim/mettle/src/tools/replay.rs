//! Repeats the run of a report: to its end, up to a time, or under gdb.

use std::path::Path;

use mettle_checker::display::{cut, time};
use mettle_debugger::{Output, Request, Socket, Target};
use mettle_reports::program;
use mettle_reports::summary::fields;
use mettle_reports::verdict::{Status, Verdict};
use mettle_scenarios::Plan;
use mettle_sweep::child::Cost;
use mettle_sweep::console::Console;
use mettle_sweep::flags::{Moment, ReplayFlags};
use mettle_world::member::Member;
use mettle_world::stream::Fork;

use super::failure::{view, wanted};
use super::runner::Runner;
use super::{Problem, say};
use crate::job::{Job, Judged, Observation};
use crate::origin::Origin;
use crate::report::commands;

/// The length of the list of files that a replay does not see, in characters.
const ADDED_CHARS: usize = 300;

/// Returns the time that `--at` or `--before-violation` names in a recorded run (ns).
pub(super) fn moment_ns(
    moment: &Moment,
    report: &Path,
    recorded: &Verdict,
    check: Option<&str>,
) -> Result<Option<u64>, Problem> {
    if moment.before_violation {
        let at_ns = wanted(recorded, check)?.at_ns;
        let at_ns = at_ns.ok_or_else(|| {
            Problem::error("the failure has no single time: name one with `--at`")
        })?;
        return Ok(Some(at_ns.saturating_sub(1)));
    }
    let end_ns = (recorded.sim_seconds * 1e9) as u64;
    match moment.locate(report).map_err(Problem::Error)?.map(|it| it.at_ns) {
        Some(at_ns) if end_ns < at_ns => {
            Err(Problem::Error(format!("the run ends at {}, before {}", time(end_ns), time(at_ns))))
        }
        at_ns => Ok(at_ns),
    }
}

/// Returns the node of a recorded run that has this name, such as `m2` or `etcd1`, or this number.
pub(super) fn member(name: &str, recorded: &Verdict) -> Result<Member, Problem> {
    let by_role = recorded.nodes.iter().position(|it| it == name).map(|index| index as u8 + 1);
    let number = by_role
        .or_else(|| name.strip_prefix('m').unwrap_or(name).parse().ok())
        .filter(|it| *it > 0);
    number.map(Member::new).ok_or_else(|| {
        Problem::Error(format!("there is no node `{name}`: write a node's name, such as m2"))
    })
}

fn target(
    text: Option<&String>,
    option: &str,
    plan: &Plan,
    recorded: &Verdict,
) -> Result<Option<Target>, Problem> {
    let Some(text) = text else { return Ok(None) };
    let (node, process) = text.split_at(text.find(':').unwrap_or(text.len()));
    let text =
        member(node, recorded).map_or_else(|_| text.clone(), |member| format!("{member}{process}"));
    let target = text.parse::<Target>().map_err(str::to_owned);
    let target = target.and_then(|target| target.require_node(plan.members).map(|()| target));
    target.map(Some).map_err(|error| Problem::Error(format!("in `--{option}`: {error}")))
}

/// Names the real files that a run has read, and that have changed since the report was written.
fn changed_files(report: &Path, judged: &Judged) -> Option<String> {
    let files = judged.executables.as_ref()?.changed_since(report)?;
    Some(format!("these files differ: {files}"))
}

impl Runner {
    /// Says why a run is not the one that a report has recorded.
    fn difference(&self, report: &Path, recorded: &Verdict, judged: &Judged) -> String {
        let is_system_file = self.test.system.rules.settings.is_some();
        let tool = if is_system_file { "`mettle`" } else { "the test program" };
        let known = Origin::of(&self.program, &self.test.system)
            .ok()
            .and_then(|now| now.changes_since(report, tool));
        let mut causes = known.clone().unwrap_or_default();
        causes.extend(changed_files(report, judged));
        causes.extend(
            (recorded.plan_hash != judged.verdict.plan_hash)
                .then(|| "plan.json has changed".to_owned()),
        );
        if !causes.is_empty() {
            causes.join("; ")
        } else if known.is_none() {
            "an older release of Mettle has written the report".to_owned()
        } else {
            "nothing that the report records has changed, so the machine differs, or the system is not deterministic, \
             which `sweep --twice` shows".to_owned()
        }
    }

    /// Returns whether a run is the recorded one. Without `force`, another run is an error.
    fn compare_with(
        &self,
        report: &Path,
        recorded: &Verdict,
        judged: &Judged,
        force: bool,
    ) -> Result<bool, Problem> {
        if judged.verdict.trace_hash == recorded.trace_hash {
            return Ok(true);
        }
        let problem =
            format!("this is not the recorded run: {}", self.difference(report, recorded, judged));
        if force {
            say(&format!("warning: {problem}"));
            return Ok(false);
        }
        let now = judged
            .verdict
            .check
            .as_ref()
            .map_or("passes".to_owned(), |check| format!("fails `{check}`"));
        let next = match recorded.verdict {
            Status::Pass | Status::Unknown => "run the test again, or pass --force".to_owned(),
            _ => format!(
                "one run says little about a fix, so ask:\n  next         {}",
                commands(report).verify
            ),
        };
        Err(Problem::Error(format!("{problem}\n  it now {now}; {next}")))
    }

    /// Runs a report's plan. Unless `force` is set, fails if that is not the run that the report recorded.
    pub(super) fn reproduce(
        &mut self,
        report: &Path,
        force: bool,
    ) -> Result<(Plan, Judged), Problem> {
        let (plan, recorded) = self.read(report)?;
        self.pin_files(report);
        let judged = self.run(&self.job_around(plan.clone(), None))?;
        self.compare_with(report, &recorded, &judged, force)?;
        Ok((plan, judged))
    }

    /// Returns whether nothing that a run has depended on so far differs from what a report has recorded.
    pub(super) fn is_unchanged(&self, report: &Path, recorded: &Verdict, judged: &Judged) -> bool {
        let now = Origin::of(&self.program, &self.test.system);
        now.is_ok_and(|now| now.changes_since(report, "").is_some_and(|changes| changes.is_empty()))
            && changed_files(report, judged).is_none()
            && recorded.plan_hash == judged.verdict.plan_hash
    }

    /// Runs a job that stops at a time. The whole plan runs too, unless the report shows that it would be the recorded run.
    pub(super) fn run_to_stop(
        &self,
        job: &Job,
        report: &Path,
        recorded: &Verdict,
        force: bool,
    ) -> Result<(Judged, bool), Problem> {
        let mut job = job.clone();
        job.output.has_executables = true;
        let stopped = self.run(&job)?;
        let is_same = self.is_unchanged(report, recorded, &stopped)
            || self.compare_with(
                report,
                recorded,
                &self.run(&self.job_around(job.plan, None))?,
                force,
            )?;
        Ok((stopped, is_same))
    }

    /// Shows the nodes at a time, or the output of a command on one of them.
    fn replay_to(
        &self,
        flags: &ReplayFlags,
        mut job: Job,
        recorded: &Verdict,
        stop_ns: u64,
        node: Option<Member>,
    ) -> Result<u8, Problem> {
        let ReplayFlags { rerun, moment, debug, .. } = flags;
        let (report, check) = (&*rerun.of.report, rerun.of.check.as_deref());
        let core = target(debug.core.as_ref(), "core", &job.plan, recorded)?;
        let request = core.map(|target| {
            let path = program::resolve(report).join(target.core_name());
            Request { target, output: Output::Core(path) }
        });
        let node = node.or((job.plan.members == 1).then(Member::first));
        if debug.exec.is_some() {
            node.ok_or_else(|| {
                Problem::error("name the node on which the command runs, such as `--node m2`")
            })?;
            // No fault starts after a fork.
            job.fork = Some(Fork { at_ns: stop_ns + 1, number: 0 });
        }
        job.output.around_ns = moment.before_violation.then_some(stop_ns + 1);
        job.output.has_stacks = false;
        job.observation = Observation {
            stop_ns: Some(stop_ns),
            request,
            node,
            exec: debug.exec.clone(),
            ..job.observation
        };
        let (judged, is_same) = self.run_to_stop(&job, report, recorded, rerun.force)?;
        let console = Console::new(rerun.json).with_verbose(flags.verbose);
        judged
            .listing
            .iter()
            .chain(&judged.events[0])
            .filter(|_| debug.exec.is_none())
            .for_each(|line| console.text(line));
        console.text(judged.still.as_deref().unwrap_or("this run ends before that time\n"));
        let mut view = mettle_reports::view::of_report(report, check, &commands(report))
            .map_err(Problem::error)?;
        view.rows.retain(|(label, _)| *label != "reproduce");
        let run = if is_same { "the same as recorded" } else { "not the recorded run" };
        if moment.before_violation && job.output.window.is_none() && debug.exec.is_none() {
            view.rows.push(("replay", run.to_owned()));
            console.verdict(&view);
        } else {
            say(&format!("{}; the run is {run}", view.brief()));
        }
        console.object(&view.json(&fields(
            recorded,
            Cost::default(),
            &report.to_string_lossy(),
        )))?;
        Ok(view.status.exit_code())
    }

    pub(super) fn replay(&mut self, flags: &ReplayFlags) -> Result<u8, Problem> {
        let ReplayFlags { rerun, list, moment, debug, .. } = flags;
        let (report, check) = (&*rerun.of.report, rerun.of.check.as_deref());
        let (plan, recorded) = self.read(report)?;
        self.pin_files(report);
        let stop_ns = moment_ns(moment, report, &recorded, check)?;
        let located = moment.locate(report).map_err(Problem::Error)?;
        let gdb = debug.gdb_target(located.as_ref()).map_err(Problem::Error)?;
        let gdb = target(gdb.as_ref(), "gdb", &plan, &recorded)?;
        let mut job = self.job_around(plan, None);
        let node = list.node.clone().or(located.and_then(|it| it.node));
        let node = node.map(|name| member(&name, &recorded)).transpose()?;
        job.output.window = list.window(node, stop_ns.is_some());
        let mut cost = Cost::default();
        let mut judged = match (stop_ns, gdb) {
            (Some(stop_ns), None) => return self.replay_to(flags, job, &recorded, stop_ns, node),
            (_, Some(target)) => {
                let socket = Socket::reserve(debug.stdio).map_err(Problem::error)?;
                job.observation.stop_ns = stop_ns;
                job.observation.request = Some(socket.request(target));
                socket.replay(|| self.run_and_add(&job, &mut cost))?
            }
            (None, None) => self.run_and_add(&job, &mut cost)?,
        };
        let is_same = self.compare_with(report, &recorded, &judged, rerun.force)?;
        // With `--stdio`, the standard output belongs to gdb.
        let console = Console::new(rerun.json || debug.stdio).with_verbose(flags.verbose);
        judged.listing.iter().for_each(|line| console.text(line));
        let changed = changed_files(report, &judged);
        let added = self.pinned.added.iter().map(|path| path.display().to_string());
        let added = cut(&added.collect::<Vec<_>>().join(", "), ADDED_CHARS);
        let run = [
            Some(if is_same { "the same as recorded" } else { "not the recorded run" }.to_owned()),
            changed.filter(|_| is_same).map(|files| format!(", although {files}")),
            (!added.is_empty()).then(|| format!("; it does not see the newer files {added}")),
        ];
        let run: String = run.into_iter().flatten().collect();
        if is_same {
            // They include the result under the other profile.
            judged.verdict.notes = recorded.notes;
        }
        let mut view = view(&judged, check, report);
        view.rows.retain(|(label, _)| *label != "reproduce");
        if job.output.window.is_some() || stop_ns.is_some() {
            say(&format!("{}; the run is {run}", view.brief()));
        } else {
            view.rows.push(("replay", run));
            console.verdict(&view);
        }
        Console::new(rerun.json).object(&view.json(&fields(
            &judged.verdict,
            cost,
            &report.to_string_lossy(),
        )))?;
        Ok(view.status.exit_code())
    }
}
