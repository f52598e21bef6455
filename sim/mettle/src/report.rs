//! The child's side of a job: runs it, checks the history, and writes the verdict and the report.

use crate::check::OF_HISTORY;
use mettle_checker::history::Outcome;
use mettle_sweep::RunReach;
use mettle_sweep::command::verify::FailureRate;
use mettle_world::member::Member;
use std::collections::BTreeMap;
use std::collections::BTreeSet;

use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use mettle_checker::display::row::Row;
use mettle_checker::display::{cut, printable};

use mettle_libc::{Escape, LogLine};
use mettle_output::OutputKind;
use mettle_plans::shrink::FaultActivation;
use mettle_reports::commands::Commands;
use mettle_reports::excerpt::{self, Excerpt, Shapes};
use mettle_reports::html::{Details, page_of_rows};
use mettle_reports::program::{self, Program};
use mettle_reports::timeline::{self, Annotation};
use mettle_reports::verdict::Verdict;
use mettle_scenarios::Plan;
use mettle_world::host::Host;
use mettle_world::trace::{Columns, Keep, Kind, Line, Topic, Trace, Window};

use crate::executables::{self, Executables, file_policy};
use crate::history::line;
use crate::jepsen::Entries;
use crate::job::{Job, Judged, Output, read_part};
use crate::known;
use crate::origin::{self, Origin};
use crate::rules::{NO_EXIT, NO_PANIC};
use crate::run::{self, Ended, State};
use crate::system::System;

use crate::verdict::verdict;
use crate::{branch, crash, history_check, holds, lead_up, promises, rules, schedule, stacks};

/// The events that a report lists. Thread switches are only hashed.
const LISTED: [Kind; 5] = [Kind::Net, Kind::Disk, Kind::Client, Kind::Fault, Kind::Process];
/// The number of events that are shown before a time, and after it.
const AROUND: [usize; 2] = [12, 4];
/// The limits of the output that explains a finding in a terminal.
const QUOTED_LINES: usize = 15;
const QUOTED_CHARS: usize = 300;

/// The command that investigates reports, if it is not `cargo mettle`.
pub(crate) static TOOL: OnceLock<&str> = OnceLock::new();

pub(crate) fn perform(job: Job, system: &System) -> Result<Judged, String> {
    // Even a run without a report keeps its events, because that affects the addresses that the system gets.
    let trace = Trace::new(if job.keeps_all_events {
        Keep::Everything
    } else {
        Keep::Kinds(LISTED.into())
    });
    if let Some(request) = job.coverage.clone() {
        mettle_debugger::begin_coverage(request);
    }
    branch::adopt(job);
    let ended = run::simulate(&branch::job(), system, trace.clone());
    // A copy of a snapshot has ended with another job, and another input.
    conclude(&branch::job(), system, ended, &trace)
}

/// Checks a run that has ended, and produces what is wanted of it.
fn conclude(
    job: &Job,
    system: &System,
    ended: Result<Ended, Escape>,
    trace: &Trace,
) -> Result<Judged, String> {
    let output: Output = read_part(&mut crate::job::input()?)?;
    let mut ended = require_verdict(ended, job, &output)?;
    mettle_debugger::gdb_result()?;
    export(&ended.state, &output)?;
    let still_ns = ended.state.still.as_ref().map_or(u64::MAX, |still| still.at_ns);
    let still = ended.state.still.take().map(|still| still.describe(&ended.log)).transpose()?;
    let (mut verdict, rows, checked) = judge(job, system, &mut ended, trace);
    if let Some(problem) = ended.state.misplaced_data(verdict.findings.first()) {
        return Err(no_verdict(problem, &ended.log, job, &output));
    }
    verdict.notes.extend(output.note);
    let mut lines = trace.take_lines();
    // The harness kills the processes of a run that it has stopped, and that is no event of the run.
    lines.retain(|line| line.kind != Kind::Process || line.at_ns < still_ns);
    let events = output.around_ns.map(|at_ns| around(&lines, at_ns)).unwrap_or_default();
    let spans = ended.state.timeline.faults.iter();
    let strikes = spans.map(FaultActivation::from);
    let wants_stacks = output.has_stacks || output.report.is_some();
    let groups = if wants_stacks { ended.state.stacks.groups() } else { Vec::new() };
    let (mut stacks, origin_ns) = (stacks::abridged(&groups), ended.state.origin_ns.unwrap_or(0));
    stacks.extend(ended.state.quoted.map(|host| last_output(&ended.log, host)).unwrap_or_default());
    if let Some((directory, _)) = &output.report {
        begin(directory, &job.plan).map_err(|error| error.to_string())?;
        stacks.extend(report_crash(&verdict, &ended.state, directory));
    }
    if wants_stacks || output.has_shapes {
        ended.state.timeline.log = log_text(&ended.log);
    }
    let log = &ended.state.timeline.log;
    let excerpt = quotes(&ended.state, &verdict, &rows, &output.usual_lines, stacks);
    let shapes = if output.has_shapes { Shapes::of(log) } else { Shapes::default() };
    let executables = if wants_stacks || output.has_executables {
        Executables::of_run(&system.inputs.secret_files)?
    } else {
        None
    };
    verdict.notes.extend(executables.as_ref().filter(|_| wants_stacks).and_then(Executables::note));
    let mut holds = Vec::new();
    if holds::are_drawn(&job.plan) && !verdict.findings.is_empty() {
        holds = holds::as_entries(&ended.state.holds, ended.state.origin_ns);
    }
    let records = (0..).zip(&ended.state.traffic.history).filter(|_| !verdict.findings.is_empty());
    let calls = records.filter_map(|(id, record)| record.planned_call(id)).collect();
    let judged = Judged {
        calls,
        verdict,
        executables,
        strikes: strikes.chain(holds::strikes(&ended.state.holds)).collect(),
        holds,
        crashes: ended.state.crashes.all.clone(),
        events,
        listing: output
            .window
            .iter()
            .flat_map(|window| listing(&lines, &ended.log, window))
            .collect(),
        excerpt,
        shapes,
        reach: job.coverage.as_ref().map(|_| reach(&ended)),
        still,
        real_time: Duration::ZERO,
        origin_ns,
        has_failed_to_start: ended.state.has_failed_to_start(system),
    };
    if let Some((directory, program)) = &output.report {
        let report = Report { directory, program, job, system, judged: &judged, checked: &checked };
        report
            .write(ended, rows, &lines, stacks::all(&groups))
            .map_err(|error| format!("cannot write {}: {error}", directory.display()))?;
    }
    Ok(judged)
}

fn reach(Ended { state, log, .. }: &Ended) -> RunReach {
    let of_nodes = log.iter().filter(|it| it.host.member().is_some());
    RunReach {
        files: mettle_debugger::reached_blocks(),
        lines: excerpt::first_times(
            of_nodes.flat_map(|it| it.text.lines().map(|line| (it.at_ns, line))),
        ),
        assertions: state.first_held_ns.clone(),
        first_fault_ns: state.timeline.faults.iter().map(|span| span.start_ns).min(),
        is_control: false,
    }
}

/// Selects what the verdict quotes. The stacks do not explain a wrong history.
fn quotes(
    state: &State,
    verdict: &Verdict,
    rows: &[Row],
    usual: &Shapes,
    stacks: Vec<String>,
) -> Excerpt {
    let successes =
        rows.iter().filter(|row| row.outcome == Outcome::Ok).filter_map(|row| row.returned);
    let routine_until_ns = state.timeline.routine_until_ns(successes.min());
    let is_of_history = verdict.checker.as_deref().is_some_and(|check| OF_HISTORY.contains(&check));
    Excerpt {
        output: excerpt::select(&state.timeline.log, verdict, routine_until_ns, usual),
        details: if is_of_history { Vec::new() } else { stacks },
    }
}

/// Checks the history, and returns the verdict with the rows of the operations.
fn judge(
    job: &Job,
    system: &System,
    ended: &mut Ended,
    trace: &Trace,
) -> (Verdict, Vec<Row>, mettle_workloads::Verdict) {
    let history = &ended.state.traffic.history;
    let rows = history.iter().enumerate().map(|(id, record)| {
        let (ask, is_write) = system.workload.describe(&record.op).unwrap_or_default();
        record.row(id, ask, is_write)
    });
    let rows: Vec<Row> = rows.collect();
    let (of_history, checked) =
        history_check::check(system, &ended.state.traffic, &ended.state.timeline.faults);
    ended.state.counters.extend(promises::counters(checked.tolerated));
    ended.state.not_checked.extend(checked.not_checked.iter().map(|(what, _)| *what));
    let first = of_history.into_iter().find(|finding| {
        let listed = known::find(&system.rules, &job.plan, ended.state.events(), finding);
        listed.map(|found| ended.state.known.push(found)).is_none()
    });
    ended.state.findings.extend(first);
    let mut verdict = verdict(&job.plan, system, ended, &rows, trace);
    known::settle(&system.rules, &job.plan, ended.state.events(), &mut verdict);
    ended.state.timeline.lacks_terms = true;
    verdict.tell(|finding| lead_up::lead_up(finding, &job.plan, &ended.state, &rows));
    (verdict, rows, checked)
}

/// Writes the disks that are wanted.
fn export(state: &State, output: &Output) -> Result<(), String> {
    if let Some((directory, crash)) = &output.export {
        let disk = state.crashes.disk.as_ref().filter(|_| state.crashes.all.contains(crash));
        let disk = disk.ok_or("the run did not repeat itself up to the crash")?;
        disk.export(directory).map_err(|error| error.to_string())?;
    }
    if let Some((directory, still)) = output.export_all.as_ref().zip(state.still.as_ref()) {
        still.export(directory).map_err(|error| error.to_string())?;
    }
    Ok(())
}

/// Writes the core file of the crash that is the first finding, and returns the lines that describe it.
fn report_crash(verdict: &Verdict, state: &State, directory: &Path) -> Vec<String> {
    let first =
        verdict.findings.first().filter(|finding| [NO_PANIC, NO_EXIT].contains(&&*finding.checker));
    let node =
        first.and_then(|finding| finding.nodes.first()).map(|node| Host::Member(Member::of(*node)));
    mettle_debugger::report_crash(node.or(first.and(state.quoted)), directory)
}

/// Fails if a run has left the simulation or has used it wrongly.
fn require_verdict(
    ended: Result<Ended, Escape>,
    job: &Job,
    output: &Output,
) -> Result<Ended, String> {
    let mut ended = ended
        .map_err(|escape| no_verdict(escape.to_string(), &mettle_libc::take_log(), job, output))?;
    let Some(problem) = escapes(&ended.state, job).or(ended.state.misuse.take()) else {
        return Ok(ended);
    };
    let quoted = ended.state.quoted.map(|host| last_output(&ended.log, host)).unwrap_or_default();
    Err(no_verdict([vec![problem], quoted].concat().join("\n  "), &ended.log, job, output))
}

/// Writes the log of a run without a verdict, and returns the problem with its path.
fn no_verdict(problem: String, log: &[LogLine], job: &Job, output: &Output) -> String {
    let Some(directory) = output.report.as_ref().map(|it| &it.0).or(output.error_report.as_ref())
    else {
        return problem;
    };
    if file_policy::correction().is_some() {
        return problem;
    }
    // An earlier report would pass for that of this run.
    mettle_output::remove(&directory.join("verdict.json"), OutputKind::Verdict);
    mettle_output::remove(&directory.join("index.html"), OutputKind::Page);

    let files = [("error.txt", format!("{problem}\n")), ("log.txt", log_text(log))];
    let written = begin(directory, &job.plan).and_then(|()| {
        files.iter().try_for_each(|(name, text)| std::fs::write(directory.join(name), text))
    });
    match written {
        Ok(()) => format!("{problem}\n  log      {}", directory.join("log.txt").display()),
        Err(error) => format!("{problem}\n  cannot write {}: {error}", directory.display()),
    }
}

/// Writes the first file of a report, by which the others are known to be Mettle's.
fn begin(directory: &Path, plan: &Plan) -> std::io::Result<()> {
    mettle_output::report::check(directory)?;
    FailureRate::forget(directory);
    mettle_output::write_with_parents(&directory.join("plan.json"), OutputKind::Plan, plan.print())
}

/// Lists the escapes of a run's programs, unless the test allows them.
fn escapes(state: &State, job: &Job) -> Option<String> {
    let escapes: Vec<_> = state.escapes.iter().filter(|it| !it.is_allowed).collect();
    let lines: Vec<String> =
        escapes.iter().map(|it| format!("{}: {}", it.host, it.reason)).collect();
    let calls: BTreeSet<&str> = escapes.iter().map(|it| it.call).collect();
    let otherwise =
        if escapes.iter().any(|it| mettle_kernel::unsupported::may_be_awaited(&it.reason)) {
            String::new()
        } else {
            let waiver = job.rules.spelled(
                format!("`allow_calls = {:?}`", Vec::from_iter(calls)),
                job.rules.allowing("escapes"),
            );
            format!("; {waiver} lets such calls fail with ENOSYS instead")
        };
    (!lines.is_empty())
        .then(|| format!("{}\n  remedy   turn those features off{otherwise}", lines.join("\n  ")))
}

/// Returns the last lines that a host has printed.
fn last_output(log: &[LogLine], host: Host) -> Vec<String> {
    let lines = log.iter().filter(|it| it.host == host).flat_map(|it| it.text.lines());
    let mut last: Vec<String> = lines
        .rev()
        .filter(|it| !it.trim().is_empty())
        .take(QUOTED_LINES)
        .map(|it| format!("    {}", cut(it, QUOTED_CHARS)))
        .collect();
    last.extend((!last.is_empty()).then(|| format!("the last output of {host}:")));
    last.into_iter().rev().collect()
}

fn around(lines: &[Line], at_ns: u64) -> [Vec<String>; 2] {
    let (before, after) = lines.split_at(lines.partition_point(|line| line.at_ns <= at_ns));
    // Packets, disk calls and the details of a fault on its node would crowd out all that explains anything.
    let text = |line: &Line| {
        let is_shown = matches!(line.kind, Kind::Client | Kind::Process)
            || line.kind == Kind::Fault && line.member.is_none();
        is_shown.then(|| line.to_string())
    };
    let mut earlier: Vec<String> = before.iter().rev().filter_map(text).take(AROUND[0]).collect();
    earlier.reverse();
    [earlier, after.iter().filter_map(text).take(AROUND[1]).collect()]
}

/// Formats the events and the lines of output that a window shows, in time order.
fn listing(lines: &[Line], log: &[LogLine], window: &Window) -> Vec<String> {
    let topic = |kind| match kind {
        Kind::Net => Topic::Net,
        Kind::Disk => Topic::Disk,
        Kind::Client => Topic::Rpc,
        Kind::Fault => Topic::Fault,
        _ => Topic::Proc,
    };
    let events =
        lines.iter().map(|it| (it.at_ns, it.member, topic(it.kind), it.detail.to_string()));
    let output = log.iter().flat_map(|it| {
        it.text.lines().map(|line| (it.at_ns, it.host.member(), Topic::Log, line.to_owned()))
    });
    let mut all: Vec<_> =
        events.chain(output).filter(|it| window.shows(it.0, it.1, it.2)).collect();
    all.sort_by_key(|it| it.0);
    let format = |(at_ns, member, topic, text): (u64, Option<Member>, Topic, String)| {
        let place = &member.map_or_else(|| "-".to_owned(), |it| it.to_string());
        format!("{}{text}", Columns { at_ns, place, topic })
    };
    all.into_iter().map(format).collect()
}

pub(crate) fn command(verb: &str, path: &Path) -> String {
    format!("{} {verb} {}", tool(), mettle_reports::commands::quoted(path))
}

/// Returns the command that the user runs.
pub(crate) fn tool() -> &'static str {
    TOOL.get().unwrap_or(&"cargo mettle")
}

pub(crate) fn export_command(directory: &Path) -> String {
    command("export", directory) + " crashed-disk"
}

/// Returns the commands for a report. A smallest run needs no `shrink`.
pub(crate) fn commands(directory: &Path) -> Commands {
    let all = Commands::of(tool(), directory);
    if directory.ends_with(mettle_sweep::flags::SMALLEST) {
        Commands { shrink: String::new(), ..all }
    } else {
        all
    }
}

pub(crate) fn write_program(directory: &Path, program: &Program) -> std::io::Result<()> {
    std::fs::create_dir_all(directory)?;
    let program = Program { location: Some(directory.canonicalize()?), ..program.clone() };
    let text = serde_json::to_string_pretty(&program)? + "\n";
    mettle_output::write(&directory.join(program::FILE), OutputKind::Program, text)
}

struct Report<'a> {
    directory: &'a Path,
    program: &'a Program,
    job: &'a Job,
    system: &'a System,
    judged: &'a Judged,
    checked: &'a mettle_workloads::Verdict,
}

impl Report<'_> {
    fn details(&self, state: &State, rows: &[Row]) -> Details {
        let mut details = Details {
            annotations: holds::annotations(&state.holds),
            excerpt: self.judged.excerpt.clone(),
            cycle: self.checked.cycle(),
            rows: promises::row(self.checked.tolerated).into_iter().collect(),
            ..Details::default()
        };
        for crash in &state.crashes.all {
            details.annotations.extend(crash.lost.as_ref().map(|lines| {
                Annotation::new(
                    timeline::Topic::Disk,
                    Some(crash.node),
                    crash.at_ns..crash.at_ns,
                    lines.join("; "),
                )
            }));
        }
        if let Some(finding) = self.judged.verdict.findings.first() {
            details.focus_ns = lead_up::focus_ns(finding, state, rows);
            details.export = crash::last_before(&state.crashes.all, finding, None)
                .map(|_| export_command(self.directory));
        }
        details
    }

    fn write(
        &self,
        Ended { mut state, .. }: Ended,
        rows: Vec<Row>,
        lines: &[Line],
        stacks: Vec<String>,
    ) -> std::io::Result<()> {
        let Report { directory, program, job: Job { plan, rules, .. }, judged, .. } = *self;
        let verdict = &judged.verdict;
        let details = self.details(&state, &rows);
        write_program(directory, program)?;
        // An earlier run of this seed may have ended without a verdict.
        let _ = std::fs::remove_file(directory.join("error.txt"));
        let write = |name: &str, text: &str| std::fs::write(directory.join(name), text);
        let listing = |lines: &mut dyn Iterator<Item = String>| {
            lines.map(|it| printable(&it).into_owned() + "\n").collect::<String>()
        };
        for line in &stacks {
            state.timeline.log += &log_line(state.timeline.end_ns, "-", "ERROR", line);
        }
        // The page shows the times of the run.
        let mut shown = holds::without(plan);
        schedule::delay(&mut shown, state.origin_ns.unwrap_or(0));
        write(stacks::FILE, &listing(&mut stacks.into_iter()))?;
        write(rules::FILE, &(serde_json::to_string_pretty(rules)? + "\n"))?;
        match &judged.executables {
            Some(used) => write(executables::FILE, &(serde_json::to_string_pretty(used)? + "\n"))?,
            // The directory may have the report of an earlier form of the test.
            None => drop(std::fs::remove_file(directory.join(executables::FILE))),
        }
        let origin = Origin::of(program, self.system)?;
        write(origin::FILE, &(serde_json::to_string_pretty(&origin)? + "\n"))?;
        mettle_output::write(
            &directory.join("verdict.json"),
            OutputKind::Verdict,
            verdict.print(),
        )?;
        judged.excerpt.write(directory)?;
        write("log.txt", &state.timeline.log)?;
        write("trace.txt", &listing(&mut lines.iter().map(Line::to_string)))?;
        write("history.txt", &listing(&mut rows.iter().map(line)))?;
        let entries = Entries::new(
            &state.traffic.history,
            &state.traffic.losses,
            &state.timeline.faults,
            self.system.workload,
        );
        write("history.json", &entries.json())?;
        write("history.edn", &entries.edn())?;
        mettle_output::write(
            &directory.join("index.html"),
            OutputKind::Page,
            page_of_rows(&shown, rows, verdict, &state.timeline, &commands(directory), &details),
        )
    }
}

fn log_line(at_ns: u64, place: &str, level: &str, text: &str) -> String {
    format!(
        "{}{level:<5} output {}\n",
        Columns { at_ns, place, topic: Topic::Log },
        printable(text)
    )
}

/// Joins each host's writes into lines, in the format that the page reads.
fn log_text(log: &[LogLine]) -> String {
    let (mut text, mut partial) = (String::new(), BTreeMap::<_, String>::new());
    for LogLine { at_ns, host, text: written } in log {
        let pending = partial.entry(*host).or_default();
        pending.push_str(written);
        let complete: String =
            pending.drain(..pending.rfind('\n').map_or(0, |at| at + 1)).collect();
        for line in complete.lines() {
            let level = ["ERROR", "WARN"].into_iter().find(|level| line.contains(level));
            text += &log_line(*at_ns, &host.to_string(), level.unwrap_or("INFO"), line);
        }
    }
    text
}
