//! `real`: runs a scenario on real mettled or etcd processes, with the simulator's clients, faults and checker.
//! `endpoints` implements the variant for an existing cluster.
//!
//! The simulated build cannot open a real socket, so each run is a child process of `mettle-real`.

mod binaries;
mod endpoints;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use mettle_reports::verdict::{Status, Verdict};
use mettle_scenarios::Plan;
use mettle_scenarios::fault::Fault;
use mettle_scenarios::file::is_plan;
use mettle_sweep::child::Cost;
use mettle_sweep::pool;

use super::load::{load_plan, one_scenario};
use super::output::show;
use super::report_dir::{absolute, report_folder};
use super::repro;
use super::run::drawn_seed;
use super::sweep::count;
use crate::args::RealArgs;
use crate::console::{Console, warn};
use crate::error::{EXIT_HARNESS, HarnessError};
use crate::parent::{self, Program, RunEnd, RunJob};
use crate::planner;
use mettle_cluster::target::real::{Real, Servers, can_inject};

/// Runs a scenario on real processes, once or with several seeds.
pub(crate) fn real(args: &RealArgs) -> Result<u8, HarnessError> {
    let console = Console::new(args.json);
    if let Some(cluster) = args.cluster.cluster()? {
        return endpoints::check(args, cluster, console);
    }
    let (path, plans) = plans(args, args.scenario.as_deref().expect("clap requires it"))?;
    let server = binaries::server(args.server.as_deref(), console)?;
    let promises = args.mettle_promises || binaries::is_mettled(&server);
    let programs = Programs { runner: binaries::runner(console)?, server, promises };
    let first = plans.first().expect("there is at least one run");
    console.text(&format!(
        "{} on {} of {}, seeds from {}{}",
        first.scenario,
        count(first.members.into(), "member"),
        programs.server.display(),
        first.seed,
        if promises { "" } else { "; only etcd's documented guarantees are checked" }
    ));
    let left_out = left_out(&plans);
    Ok(each(args, plans, |plan| RealRun::make(args, &path, plan, &programs), &left_out, console))
}

/// The binaries that a run starts.
struct Programs {
    /// The binary that runs the clients and the checker; `None` for the current one.
    runner: Option<PathBuf>,
    server: PathBuf,
    /// Whether Mettle's own guarantees are checked in addition to etcd's.
    promises: bool,
}

/// Executes the runs, prints their results and returns the most severe exit code.
fn each(
    args: &RealArgs,
    plans: impl IntoIterator<Item = Plan, IntoIter: Send>,
    run: impl Fn(Plan) -> Result<RealRun, HarnessError> + Sync,
    left_out: &[String],
    console: Console,
) -> u8 {
    let mut codes = Vec::new();
    pool::each(plans, args.jobs.into(), run, |_, run| {
        let code = match run.and_then(|run| run.print(args.runs == 1, console)) {
            Ok(code) => code,
            Err(error) => {
                warn(&format!("error: {error}"));
                EXIT_HARNESS
            }
        };
        codes.push(code);
        true
    });
    if !left_out.is_empty() {
        console.text(&format!("  skipped    {}", left_out.join("\n             ")));
    }
    if args.runs > 1 {
        console.text(&sum(&codes));
    }
    codes.into_iter().max_by_key(|code| severity(*code)).unwrap_or(EXIT_HARNESS)
}

/// Formats a one-line count of the verdicts, given the runs' exit codes.
fn sum(codes: &[u8]) -> String {
    let words = [
        (Status::Pass.exit_code(), "pass"),
        (Status::Broken.exit_code(), "broken"),
        (Status::NoConvergence.exit_code(), "no convergence"),
        (Status::Unknown.exit_code(), "unknown"),
        (EXIT_HARNESS, "error"),
    ];
    let counts = words.map(|(wanted, word)| {
        let runs: u64 = codes.iter().map(|code| u64::from(*code == wanted)).sum();
        format!("{runs} {word}")
    });
    format!("{}: {}", count(codes.len() as u64, "run"), counts.join(", "))
}

/// Ranks an exit code. A harness error is worst, as it may hide any verdict; then come 1, 2, 3 and 0.
fn severity(code: u8) -> (u8, u8) {
    let rank = match code {
        0 => 0,
        EXIT_HARNESS => u8::MAX,
        other => u8::MAX - other,
    };
    (rank, code)
}

/// Returns the scenario or plan file, and the plan of each run.
fn plans(args: &RealArgs, word: &str) -> Result<(PathBuf, Vec<Plan>), HarnessError> {
    let file = Path::new(word);
    let with_members =
        |plan: Plan| attainable(Plan { members: args.members.unwrap_or(plan.members), ..plan });
    if is_plan(file) {
        let plan = load_plan(word)?;
        let seed = args.seed.unwrap_or(plan.seed);
        let seeds = seed..seed.saturating_add(args.runs);
        let plans = seeds.map(|seed| with_members(Plan { seed, ..plan.clone() }));
        return Ok((file.to_owned(), plans.collect()));
    }
    let (path, scenario) = one_scenario(word, &[])?;
    let seed = match args.seed {
        Some(seed) => seed,
        None => drawn_seed()?,
    };
    let seeds = seed..seed.saturating_add(args.runs);
    let plans = seeds.map(|seed| with_members(planner::plan(&scenario, seed, &[])));
    Ok((path, plans.collect()))
}

/// Lowers the number of faults that must fire, to exclude those that cannot be injected into real processes.
fn attainable(mut plan: Plan) -> Plan {
    let left_out = plan.faults.iter().filter(|planned| can_inject(planned).is_err()).count() as u64;
    plan.floor.faults_fired = plan.floor.faults_fired.saturating_sub(left_out);
    plan
}

/// A finished run.
struct RealRun {
    verdict: Verdict,
    cost: Cost,
    report: PathBuf,
    repro: String,
    /// The members' data directory, which is retained if the run did not pass.
    data: Option<PathBuf>,
}

impl RealRun {
    fn make(
        args: &RealArgs,
        path: &Path,
        plan: Plan,
        programs: &Programs,
    ) -> Result<RealRun, HarnessError> {
        let repro = repro::real(path, args, &plan);
        let report = report(args, &plan);
        let wrong = |cause| HarnessError::DataFolder { path: std::env::temp_dir(), cause };
        // A run that does not pass keeps its data.
        let data = tempfile::TempDir::with_prefix("mettle-real-").map_err(wrong)?.keep();
        let (program, flags) = (programs.server.clone(), args.server_flag.clone());
        let servers = Servers::Started { program, flags, data: data.clone() };
        let real = Real { servers, promises: programs.promises };
        let job = job(plan, &real, programs.runner.clone(), &report, &repro)?;
        let RunEnd { verdict, cost, .. } = parent::run(&job);
        let verdict = verdict.map_err(|cause| {
            cause.of_run(&format!("{repro}\n  member data and logs: {}", data.display()))
        })?;
        let passed = verdict.verdict == Status::Pass;
        keep_logs(&data, &report, job.plan.members)?;
        if passed {
            std::fs::remove_dir_all(&data).map_err(wrong)?;
        }
        let data = (!passed).then_some(data);
        Ok(RealRun { verdict, cost, report, repro, data })
    }

    /// Prints the result and returns the exit code. A passing run among several gets only one line.
    fn print(&self, is_only: bool, console: Console) -> Result<u8, HarnessError> {
        let RealRun { verdict, cost, report, repro, data } = self;
        if is_only || verdict.verdict != Status::Pass {
            show(verdict, *cost, report, &repro::only(repro), Program::SIMULATOR, console)?;
        } else {
            console.text(&line(verdict));
            console.object(verdict)?;
        }
        if let Some(data) = data {
            console.text(&format!("  members    data and logs are in {}", data.display()));
        }
        Ok(verdict.verdict.exit_code())
    }
}

/// Builds the job for a child that runs the plan against real servers.
fn job(
    plan: Plan,
    real: &Real,
    runner: Option<PathBuf>,
    report: &Path,
    repro: &str,
) -> Result<RunJob, HarnessError> {
    let real = serde_json::to_string(real)
        .map_err(|cause| HarnessError::NoCluster { cause: cause.into() })?;
    let mut job = RunJob::new(plan);
    job.report = Some(absolute(report)?);
    job.commands = Some(repro::only(repro));
    job.runner = runner;
    job.words = vec!["--real".into(), real.into()];
    Ok(job)
}

/// Copies the members' logs into the report, since the data of a run that passes is removed.
fn keep_logs(data: &Path, report: &Path, members: u32) -> Result<(), HarnessError> {
    (1..=members).try_for_each(|member| {
        let (name, path) = (format!("m{member}.log"), report.join(format!("m{member}.log")));
        std::fs::copy(data.join(name), &path)
            .map(drop)
            .map_err(|cause| HarnessError::ReportUnwritten { path, cause })
    })
}

/// Formats a passing run as `seed 7 pass: 812 ok, 3 fail, 0 unknown, kill 3/3, 4 leaders`.
fn line(verdict: &Verdict) -> String {
    let Verdict { seed, operations, faults, leaders, .. } = verdict;
    let faults = faults.iter().filter(|fault| fault.fired > 0);
    let faults = faults.map(|fault| format!("{} {}/{}, ", fault.name, fault.effect, fault.fired));
    let faults = faults.collect::<Vec<_>>().concat();
    let (ok, fail, unknown) = (operations.ok, operations.fail, operations.unknown);
    let notes: BTreeSet<&str> =
        verdict.notes.iter().map(|note| mettle_scenarios::checks::id(&note.checker)).collect();
    let notes = notes.iter().map(|check| format!("; note: {check}")).collect::<Vec<_>>().concat();
    let leaders = count(*leaders, "leader");
    format!("seed {seed} pass: {ok} ok, {fail} fail, {unknown} unknown, {faults}{leaders}{notes}")
}

/// Returns a run's report directory.
fn report(args: &RealArgs, plan: &Plan) -> PathBuf {
    let default = report_folder(plan, Program::SIMULATOR);
    let name = default.file_name().unwrap_or_default().to_string_lossy().into_owned();
    match &args.report_dir {
        Some(folder) if args.runs == 1 => folder.clone(),
        Some(folder) => folder.join(name),
        None => default.with_file_name(format!("real-{name}")),
    }
}

/// Lists the kinds of fault in the plans that cannot be injected into real processes, with a count and the reason.
fn left_out(plans: &[Plan]) -> Vec<String> {
    let mut kinds: Vec<(&Fault, &str, u64)> = Vec::new();
    for planned in plans.iter().flat_map(|plan| &plan.faults) {
        let Err(why) = can_inject(planned) else { continue };
        let word = planned.fault.word();
        match kinds.iter_mut().find(|(fault, known, _)| (fault.word(), *known) == (word, why)) {
            Some((_, _, count)) => *count += 1,
            None => kinds.push((&planned.fault, why, 1)),
        }
    }
    kinds.iter().map(|(fault, why, count)| format!("{} ×{count}: {why}", fault.word())).collect()
}

#[cfg(test)]
mod tests {
    use mettle_server::probe::NAMES;

    use super::*;

    #[test]
    fn skipped_faults_are_listed_once_per_kind() {
        let text = "title = 't'\nwhy = 'w'\n[cluster]\n[traffic]\nduration = '30s'\n\
                    [[fault]]\nkind = 'power_loss'\nat = '1s'\nevery = '9s'\ntimes = 3\n\
                    [[fault]]\nkind = 'kill'\n";
        let scenario = mettle_scenarios::parse("x", "test/x", text, NAMES).unwrap();
        let plan = planner::plan(&scenario, 1, &[]);
        let lines = left_out(&[plan.clone(), plan.clone()]);
        let [line] = &lines[..] else { panic!("{lines:?}") };
        assert_eq!(plan.floor.faults_fired - 3, attainable(plan.clone()).floor.faults_fired);
        assert_eq!(line, "power_loss ×6: the host cannot be made to lose power or unsynced data");
    }

    #[test]
    fn the_worst_run_gives_the_exit_code() {
        let worst = |codes: &[u8]| codes.iter().map(|code| severity(*code)).max().unwrap().1;
        assert_eq!((worst(&[0, 3, 1, 2]), worst(&[0, 0]), worst(&[1, 4])), (1, 0, 4));
    }

    #[test]
    fn the_last_line_counts_verdicts() {
        let line = "5 runs: 2 pass, 1 broken, 0 no convergence, 1 unknown, 1 error";
        assert_eq!(sum(&[0, 3, 1, 0, 4]), line);
    }
}
