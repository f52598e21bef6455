//! Repeats the run of a report: to its end, up to a time, or under gdb.

use std::path::Path;

use mettle_checker::display::{cut, time};
use mettle_debugger::{Output, Request, Socket, Target};
use mettle_reports::program;
use mettle_reports::verdict::{Status, Verdict};
use mettle_scenarios::Plan;

use super::arguments::Arguments;
use super::failure::{describe, headline, wanted};
use super::runner::Runner;
use super::{Problem, say};
use crate::job::Judged;
use crate::origin::Origin;

/// The length of the list of files that a replay does not see, in characters.
const ADDED_CHARS: usize = 300;

/// Returns the time that `--at` or `--before-violation` names in a recorded run (ns).
pub(super) fn moment_ns(
    arguments: &Arguments,
    recorded: &Verdict,
    check: Option<&str>,
) -> Result<Option<u64>, Problem> {
    if arguments.has("before-violation") {
        let at_ns = wanted(recorded, check)?.at_ns;
        let at_ns = at_ns.ok_or_else(|| {
            Problem::error("the failure has no single time: name one with `--at`")
        })?;
        return Ok(Some(at_ns.saturating_sub(1)));
    }
    let end_ns = (recorded.sim_seconds * 1e9) as u64;
    match arguments.get("at") {
        Some(at_ns) if end_ns < at_ns => {
            Err(Problem::Error(format!("the run ends at {}, before {}", time(end_ns), time(at_ns))))
        }
        at_ns => Ok(at_ns),
    }
}

fn target(arguments: &Arguments, option: &str, plan: &Plan) -> Result<Option<Target>, Problem> {
    let Some(text) = arguments.get::<String>(option) else { return Ok(None) };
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
        let known = Origin::of(&self.program, is_system_file)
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

    /// Runs a report's plan. Fails if that is not the run that the report recorded.
    pub(super) fn reproduce(&mut self, report: &Path) -> Result<(Plan, Judged), Problem> {
        let (plan, recorded) = self.read(report)?;
        self.pin_files(report);
        let judged = self.run(&self.job_around(plan.clone(), None))?;
        if judged.verdict.trace_hash != recorded.trace_hash {
            let cause = self.difference(report, &recorded, &judged);
            return Err(Problem::Error(format!(
                "this is not the recorded run: {cause}; run the test again"
            )));
        }
        Ok((plan, judged))
    }

    pub(super) fn replay(&mut self, arguments: &Arguments) -> Result<(String, Status), Problem> {
        let report = &arguments.report();
        let check = arguments.get::<String>("check");
        let (plan, recorded) = self.read(report)?;
        self.pin_files(report);
        let stop_ns = moment_ns(arguments, &recorded, check.as_deref())?;
        let core = target(arguments, "core", &plan)?;
        let is_relayed = arguments.has("stdio");
        let gdb = target(arguments, "gdb", &plan)?;
        let around_ns =
            stop_ns.filter(|_| arguments.has("before-violation") && gdb.is_none()).map(|ns| ns + 1);
        let mut job = self.job_around(plan.clone(), around_ns);
        let socket = gdb
            .as_ref()
            .map(|_| Socket::reserve(is_relayed))
            .transpose()
            .map_err(Problem::error)?;
        if let Some((socket, target)) = socket.as_ref().zip(gdb) {
            job.observation.stop_ns = stop_ns;
            job.observation.request = Some(socket.request(target));
        }
        let mut judged = self.run(&job)?;
        let mut parts = std::mem::take(&mut judged.events[0]);
        // Only a whole run shows whether it is the recorded one.
        if stop_ns.is_some() && socket.is_none() {
            let mut job = self.job(plan);
            job.observation.stop_ns = stop_ns;
            job.observation.request = core.map(|target| {
                let path = program::resolve(report).join(target.core_name());
                Request { target, output: Output::Core(path) }
            });
            let still = self.run(&job)?.still;
            parts.push(still.unwrap_or_else(|| "this run ends before that time\n".to_owned()));
        }
        let is_same = judged.verdict.trace_hash == recorded.trace_hash;
        let run = if is_same {
            let files = changed_files(report, &judged).map(|files| format!(", although {files}"));
            let files = files.unwrap_or_default();
            format!("the same as recorded, with hash {}{files}", recorded.trace_hash)
        } else {
            format!("not the recorded one: {}", self.difference(report, &recorded, &judged))
        };
        if is_same {
            // They include the result under the other profile.
            judged.verdict.notes = recorded.notes;
        }
        let added = self.pinned.added.iter().map(|path| path.display().to_string());
        let added = cut(&added.collect::<Vec<_>>().join(", "), ADDED_CHARS);
        let run = if added.is_empty() {
            run
        } else {
            format!("{run}; it does not see the newer files {added}")
        };
        let Verdict { seed, verdict: status, .. } = judged.verdict;
        parts.push(match wanted(&judged.verdict, check.as_deref()) {
            Ok(_) if stop_ns.is_some() && around_ns.is_none() => {
                format!("{}; the run is {run}", headline(seed, status))
            }
            Ok(finding) => format!(
                "{}: {}",
                headline(seed, status),
                describe(&judged, finding, &[("run", run)], report)
            ),
            Err(_) => format!("seed {seed} passes; the run is {run}"),
        });
        if is_relayed {
            // The standard output belongs to gdb.
            parts.drain(..).for_each(|part| say(&part));
        }
        Ok((parts.join("\n"), status))
    }
}
