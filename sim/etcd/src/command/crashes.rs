//! `crashes`: cuts the power at each disk operation of a scenario in turn, and again at each operation of the recovery.

use mettle_plans::crashes::{Point, counting_points, first_points, second_points, spread};
use mettle_reports::verdict::{Status, Verdict};
use mettle_scenarios::Plan;
use mettle_scenarios::fault::{Fault, OPERATIONS_COUNTER, ProcessFault, RECOVERY_COUNTER};
use mettle_sweep::{Limits, Order, Sweep, pool};
use serde::Serialize;

use super::load::{one_scenario, warn_of_retired};
use super::report_dir::{absolute, disambiguate, report_folder};
use super::repro;
use super::sweep::count;
use crate::args::CrashesArgs;
use crate::console::{self, Console};
use crate::error::{EXIT_HARNESS, HarnessError};
use crate::parent::{self, Program, RunJob};

/// The search stops after this many failures. Each gets a report.
const FAILURES_MAX: u64 = 3;

#[derive(Debug, Serialize)]
struct FailedCrashPoint {
    #[serde(flatten)]
    point: Point,
    policy: &'static str,
    reason: String,
    report: String,
    #[serde(skip)]
    exit_code: u8,
}

/// The output of `--json`.
#[derive(Debug, Default, Serialize)]
struct Summary {
    /// The disk operations of the members in a run without a crash.
    operations: u64,
    /// The runs that `--max-runs` left out. The recoveries of those runs are not counted.
    left_out: usize,
    runs: u64,
    /// The runs that passed, but whose crash did not happen.
    not_reached: u64,
    failures: Vec<FailedCrashPoint>,
}

struct Search<'a> {
    args: &'a CrashesArgs,
    program: Program,
    base: Plan,
    console: Console,
    summary: Summary,
}

pub(crate) fn crashes(args: &CrashesArgs, program: Program) -> Result<u8, HarnessError> {
    let (console, (_, scenario)) = (Console::new(args.json), one_scenario(&args.scenario)?);
    warn_of_retired(args.plant.iter().map(|plant| plant.bug));
    let base = program.plan(&scenario, args.seed, &args.plant);
    super::run::check_plants(&base)?;
    if base
        .faults
        .iter()
        .any(|it| matches!(it.fault, Fault::Process(ProcessFault::CrashPoint { .. })))
    {
        return Err(HarnessError::OwnCrashPoint);
    }
    let members = counting_points(&base);
    let mut search = Search { args, program, base, console, summary: Summary::default() };
    let counted = search.round(members, OPERATIONS_COUNTER)?;
    search.summary.operations = counted.iter().map(|(_, count)| count).sum();
    let each = counted.iter().map(|(point, count)| format!("m{} {count}", point.member));
    console.text(&format!("disk operations: {}", each.collect::<Vec<_>>().join(", ")));
    let first = search.sample("crash points", first_points(&counted));
    let recoveries = search.round(first, RECOVERY_COUNTER)?;
    if !args.once {
        let second = search.sample("crash points within recoveries", second_points(&recoveries));
        search.round(second, RECOVERY_COUNTER)?;
    }
    let Summary { runs, left_out, not_reached, failures, .. } = &search.summary;
    let left_out =
        if *left_out > 0 { format!("; --max-runs left out {left_out}") } else { String::new() };
    console.text(&format!(
        "{}: {} failed, {not_reached} did not reach their crash{left_out}",
        count(*runs, "run"),
        failures.len()
    ));
    console.object(&search.summary)?;
    // The last operations of a storage job can lie beyond the end of the traffic, but only few.
    let otherwise = if *not_reached > runs / 10 { Status::Unknown.exit_code() } else { 0 };
    Ok(failures.iter().map(|failure| failure.exit_code).min().unwrap_or(otherwise))
}

impl Search<'_> {
    /// Returns the points of a round: all of them, or `--max-runs` that are spread over all.
    fn sample(&mut self, what: &str, all: Vec<Point>) -> Vec<Point> {
        if !self.summary.failures.is_empty() {
            return Vec::new();
        }
        let runs = self.args.max_runs.map_or(all.len(), |most| all.len().min(most as usize));
        self.summary.left_out += all.len() - runs;
        self.console.text(&format!("{what}: {}; running {runs}", all.len()));
        spread(&all, runs)
    }

    /// Runs the points. Returns each that passed, with the value of `counter` in its verdict.
    fn round(
        &mut self,
        points: Vec<Point>,
        counter: &str,
    ) -> Result<Vec<(Point, u64)>, HarnessError> {
        let jobs = self.args.jobs.map_or_else(pool::cores, usize::from);
        let (mut passed, mut failed, mut not_reached) = (Vec::new(), Vec::new(), 0);
        let bar = console::spinner("{spinner} {pos}/{len}");
        bar.set_length(points.len() as u64);
        let run = |point: Point| {
            (point, parent::run(&RunJob::by(self.program, point.plan(&self.base))).verdict)
        };
        let record = |(point, verdict): (Point, Result<Verdict, HarnessError>)| {
            bar.inc(1);
            let Ok(Verdict { verdict: Status::Pass, seen, faults, .. }) = verdict else {
                failed.push(point);
                return Ok::<_, HarnessError>(true);
            };
            let fired = faults.iter().find(|it| it.name == "crash_point").map_or(0, |it| it.fired);
            not_reached += u64::from(fired < point.operation.min(1) + point.again.min(1));
            passed.push((point, seen.get(&format!("fault {counter}")).copied().unwrap_or(0)));
            Ok(false)
        };
        // Without a crash, the runs of all members fail alike.
        let max_failures = if counter == OPERATIONS_COUNTER { 1 } else { FAILURES_MAX };
        let limits = &Limits::start(None).with_max_failures(Some(max_failures));
        Sweep { jobs, order: Order::Input, limits }.run(points.into_iter(), run, record)?;
        bar.finish_and_clear();
        self.summary.not_reached += not_reached;
        self.summary.runs += (passed.len() + failed.len()) as u64;
        failed.into_iter().try_for_each(|point| self.report(point))?;
        Ok(passed)
    }

    /// Repeats a failed run to write its report.
    fn report(&mut self, point: Point) -> Result<(), HarnessError> {
        let mut job = RunJob::by(self.program, point.plan(&self.base));
        let (Point { member, operation, again, .. }, policy) = (point, point.policy());
        let mut report = report_folder(None, &job.plan, self.program);
        report.as_mut_os_string().push(format!("-m{member}-{operation}-{again}-{policy}"));
        let report = disambiguate(report, self.program);
        job.report = Some(absolute(&report)?);
        let again = repro::with_server(repro::kept(&report.join("plan.json")), self.program);
        job.commands = Some(repro::commands(&report, &again));
        let (reason, exit_code) = match parent::run(&job).verdict {
            Ok(Verdict { verdict: Status::Pass, .. }) => {
                ("error: the run failed, and passed when repeated".to_owned(), EXIT_HARNESS)
            }
            Ok(Verdict { verdict, check, reason, .. }) => {
                let reason =
                    format!("{}: {}", check.unwrap_or_default(), reason.unwrap_or_default());
                (format!("{}: {reason}", verdict.name()), verdict.exit_code())
            }
            Err(error) => (format!("error: {error}"), EXIT_HARNESS),
        };
        let brief = reason.lines().next().unwrap_or_default();
        self.console.text(&format!("{point}\n  {brief}\n  {}", repro::shrink(&report)));
        let report = report.display().to_string();
        self.summary.failures.push(FailedCrashPoint { point, policy, reason, report, exit_code });
        Ok(())
    }
}
