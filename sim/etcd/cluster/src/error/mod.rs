//! Harness errors. Each message states what failed, the cause and a remedy.
//!
//! A violated guarantee is a verdict, not an error. An error says nothing about the cluster, and makes the command exit
//! with [`EXIT_HARNESS`].

mod similar;

use std::io;
use std::path::PathBuf;

use mettle_checker::build::Build;
use mettle_scenarios::LoadError;
use mettle_scenarios::invocation::{self, command as sim};
use mettle_scenarios::plan::SAVED_BYTES_MAX;
use mettle_scenarios::planted::Plant;

/// The exit code for usage errors, invalid input and harness failures.
pub const EXIT_HARNESS: u8 = 4;

/// A usage error, invalid input or a failure of the harness itself.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "each variant's message explains its fields")]
pub enum HarnessError {
    /// This build uses the real clock, network and disk.
    #[error("this binary was built without cfg(madsim), so it cannot simulate\n  {}", cfg_remedy())]
    NotSimulated,
    /// A binary that the `real` command needs is not installed.
    #[error(
        "cannot find {program} next to this binary or on PATH\n  \
         remedy: cargo install --locked --git REPOSITORY {package}{or}"
    )]
    NotInstalled { program: &'static str, package: &'static str, or: &'static str },
    /// A plan is too large to be saved.
    #[error(
        "the plan has {bytes} bytes, but the limit for a saved plan is {SAVED_BYTES_MAX}\n  \
         remedy: shrink it with `{} shrink`, or cover the bug with a scenario or a unit test",
        sim()
    )]
    PlanTooLarge { bytes: usize },
    /// A test tried to run a simulation in a build without `cfg(madsim)`.
    #[error(
        "this test was built without cfg(madsim), so it cannot simulate\n  \
         remedy: add these lines to .cargo/config.toml in the crate's directory, and unset \
         RUSTFLAGS\n    \
         [target.'cfg(all())']\n    \
         rustflags = [\"--cfg\", \"madsim\"]"
    )]
    TestNotSimulated,
    /// The test's name is unknown, and is needed to re-execute the test in a subprocess for each seed.
    #[error(
        "a simulation was started outside a test, or on a thread other than the test's own\n  \
         remedy: start it directly from a #[test] function"
    )]
    NotInATest,
    /// A test has two simulations, so its subprocess could not tell which one to run.
    #[error(
        "the test {test} has two simulations\n  remedy: move the second one to a separate test"
    )]
    TwoInATest { test: String },
    /// A child process built without `cfg(madsim)` was asked to simulate a plan.
    #[error("cannot simulate the plan: this binary was built without cfg(madsim)")]
    NoRuntime,
    /// The real server processes could not be started.
    #[error(
        "cannot run a cluster on this machine: {cause}\n  \
         remedy: pass a working server binary with --server, such as target/release/mettled"
    )]
    NoCluster { cause: io::Error },
    /// Building the server or the driver for real processes failed.
    #[error(
        "cannot build the binaries for a run of real processes: {cause}\n  \
         remedy: fix the errors that `{command}` reports, and try again"
    )]
    NotBuilt { cause: String, command: String },
    /// The server binary does not exist.
    #[error(
        "{}: {cause}\n  remedy: pass a server binary with --server, or omit the flag to use mettled",
        .path.display()
    )]
    NoServer { path: PathBuf, cause: io::Error },
    /// The members' data directory could not be created or removed.
    #[error(
        "{}: {cause}\n  remedy: free disk space, or set TMPDIR to another directory",
        .path.display()
    )]
    DataFolder { path: PathBuf, cause: io::Error },
    /// A command that rewrites repository files was started outside the repository root.
    #[error(
        "this command rewrites files in the repository, and must be run from its root\n  \
         remedy: run it again after `cd {}`",
        .root.as_deref().unwrap_or("the root of the Mettle repository".as_ref()).display()
    )]
    NotAtRoot { root: Option<PathBuf> },

    /// A scenario or a plan is invalid.
    #[error(transparent)]
    Scenario(#[from] LoadError),
    /// Several scenarios are invalid.
    #[error("{}", lines(.0))]
    Scenarios(Vec<LoadError>),
    /// No command returns this; it remains for programs that match on it.
    #[error("a plan already contains its seed\n  remedy: omit --seed, or name a scenario")]
    SeedBesidePlan,
    /// A plan's file could not be read.
    #[error("cannot read {file}: {cause}\n  remedy: name a scenario, or the plan.json of a report")]
    PlanUnreadable { file: String, cause: io::Error },
    /// A plan was given where a scenario is required.
    #[error("{word} is a plan, not a scenario\n  remedy: run it with `{run}`")]
    PlanForScenario { word: String, run: String },
    /// A search was requested for a planted bug that has no scenario.
    #[error(
        "{bug} has a saved plan or a unit test, but no scenario to search\n  \
         remedy: run the saved plan with `{sim} planted --saved {bug}`, or choose a scenario with `--scenario`",
        sim = sim())]
    BugWithoutScenario { bug: mettle_scenarios::planted::Bug },
    /// A directory was given where a single scenario is required.
    #[error(
        "{word} is a directory of {scenarios} scenarios\n  \
         remedy: name one of them, or use `{sim} sweep`", sim = sim())]
    FolderForScenario { word: String, scenarios: usize },
    /// A planted bug is restricted to a member that the cluster does not have.
    #[error(
        "{plant} names a member that does not exist: the cluster size of {scenario} is {members}\n  \
         remedy: name m1 to m{members}"
    )]
    PlantedNowhere { plant: Plant, scenario: String, members: u32 },
    /// The file for a new scenario could not be created.
    #[error("cannot create {}: {cause}\n  remedy: choose a scenario name that is not in use", .path.display())]
    NotBegun { path: PathBuf, cause: io::Error },
    /// The operating system's random source failed.
    #[error("cannot generate a random seed: {cause}\n  remedy: pass one with --seed")]
    NoSeed { cause: io::Error },

    /// A path is invalid, or a required file cannot be opened.
    #[error("{}: {cause}", .path.display())]
    Path { path: PathBuf, cause: io::Error },
    /// The `--json` output could not be written.
    #[error(
        "cannot write the JSON result to standard output: {cause}\n  \
         remedy: redirect it to a disk with free space"
    )]
    ObjectUnwritten { cause: io::Error },
    /// A report file could not be written.
    #[error(
        "cannot write {}: {cause}\n  remedy: free disk space, or choose another directory with --report-dir",
        .path.display()
    )]
    ReportUnwritten { path: PathBuf, cause: io::Error },
    /// The run has a verdict, but its report could not be written.
    #[error("{reason}")]
    NoReportLeft { reason: String },
    /// The directory chosen for a report contains unrelated files.
    #[error(
        "{} is not empty and is not a report directory\n  remedy: choose an empty or new directory",
        .path.display()
    )]
    NotAReportFolder { path: PathBuf },
    /// One of two reports being compared cannot be read.
    #[error("cannot read a report: {cause}")]
    ReportUnreadable { cause: io::Error },
    /// A file of the report to be replayed cannot be read.
    #[error("{}: {cause}\n  remedy: {}", .path.display(), similar::remedy(.path))]
    NoReport { path: PathBuf, cause: io::Error },
    /// The `verdict.json` of the report to be replayed cannot be parsed.
    #[error("{}: {cause}\n  remedy: use an unmodified report directory", .path.display())]
    NoVerdict { path: PathBuf, cause: serde_json::Error },

    /// The result of a replay differs from the report.
    #[error(
        "the replay differs from the report: the {what} was {was}, and is now {is}\n  reason: the report was \
         edited, or the run is not deterministic\n  remedy: run `{sim} same` to check determinism", sim = sim())]
    OtherRun { what: &'static str, was: String, is: String },
    /// This build does not reproduce the run of a report that another build wrote.
    #[error(
        "this build does not reproduce the report's run: the event hash was {was}, and is now {is}\n  \
         recorded by: {}\n  this build:  {}\n  remedy: {}; or add --force to continue with this build's run \
         of the same plan",
        recorded.as_ref().map_or("a build up to commit 4ad87ed3".to_owned(), ToString::to_string),
        Build::current(),
        checkout(recorded.as_deref())
    )]
    OtherBuild { recorded: Option<Box<Build>>, was: String, is: String },
    /// The report is for a system that this binary cannot run.
    #[error(
        "the report is for {system}, but this command only runs Mettle's simulated server\n  \
         remedy: use the command shown in the report's index.html, or recheck its history with `mettle check`"
    )]
    OtherSystem { system: String },
    /// A test's seed range is empty.
    #[error(
        "the range of seeds is empty, so nothing would be tested\n  remedy: give a range such as 0..10"
    )]
    NoSeeds,
    /// The cluster given with `--endpoints` cannot be used.
    #[error("{reason}\n  remedy: {remedy}")]
    Endpoints { reason: String, remedy: String },
    /// The arguments do not fit together.
    #[error("{0}")]
    Usage(String),
    /// The plan of a report is not the one that its verdict was recorded with.
    #[error(
        "plan.json is not the plan that verdict.json was recorded with: plan hash was {was}, is {is}\n  \
         reason: the file was edited or copied here\n  \
         remedy: use an unmodified report directory; to try a change, edit the scenario and \
         `{sim} run` it", sim = sim())]
    OtherPlan { was: String, is: String },
    /// The plan's recorded workload is invalid.
    #[error(
        "the plan's recorded workload (`tape`) is invalid: {reason}\n  remedy: start from a report's \
         `plan.json`, and only remove entire steps"
    )]
    UnreadableTape { reason: String },
    /// The run was stopped for inspection. It has no verdict, only a state dump.
    #[error("the run was stopped\n{page}")]
    Stopped { page: String },
    /// The replay cannot stop before the violation, because the finding has no timestamp.
    #[error(
        "cannot stop before the violation: the finding has no timestamp\n  \
         remedy: name another check with --check, or stop with --at TIME or --event N"
    )]
    NoViolation,
    /// A failing run was repeated to write its report, and the result differed.
    #[error(
        "the run is not deterministic: two executions have the event hashes {first} and {second}"
    )]
    NotRepeated { first: String, second: String },
    /// A run was repeated in a different process environment, and the result differed.
    #[error("the run is not deterministic: {told}")]
    NotTheSame { told: String },
    /// The seed range exceeds the number of seeds that `--fresh` reserves per day.
    #[error(
        "--fresh provides only {most} seeds per day and --seed-base\n  \
         remedy: end --seeds at {most}, or give another --seed-base"
    )]
    TooManyFresh { most: u64 },
    /// A sweep's checkpoint file could not be written.
    #[error(
        "cannot write the checkpoint file {}: {cause}\n  remedy: free disk space, or pass another file to --checkpoint",
        .path.display()
    )]
    KeptUnwritten { path: PathBuf, cause: io::Error },
    /// A line of a sweep's checkpoint file cannot be parsed.
    #[error(
        "{}:{line}: invalid line in the checkpoint file: {cause}\n  remedy: name a file that \
         `{sim} sweep --checkpoint` wrote",
        .path.display(), sim = sim())]
    KeptUnreadable { path: PathBuf, line: usize, cause: serde_json::Error },
    /// An existing checkpoint file belongs to a different sweep.
    #[error(
        "{} is the checkpoint of a different sweep: the scenarios, seeds, shard or build differ\n  \
         remedy: remove the file, or name another one with --checkpoint",
        .path.display()
    )]
    KeptOfAnother { path: PathBuf },
    /// The file of planted-bug measurements could not be written.
    #[error("cannot write the measurements to {}: {cause}\n  remedy: free disk space", .path.display())]
    MeasuredUnwritten { path: PathBuf, cause: io::Error },
    /// The file of planted-bug measurements cannot be parsed.
    #[error(
        "{}: not a measurement file written by `{sim} planted --starts`: {cause}\n  \
         remedy: remove the file, and measure again",
        .path.display(), sim = sim())]
    MeasuredUnreadable { path: PathBuf, cause: serde_json::Error },
    /// Two checkpoint files belong to different sweeps.
    #[error("{} is not a shard of the same sweep as {}: {why}", .path.display(), .first.display())]
    NotOneSweep { path: PathBuf, first: PathBuf, why: &'static str },
    /// The same run appears twice in the shards being merged.
    #[error(
        "{scenario} seed {seed} is duplicated: it is in shard {shard}, and again in that or another shard\n  \
         remedy: run that shard again with its own checkpoint file"
    )]
    MadeTwice { scenario: String, seed: u64, shard: String },
    /// A failing run could not be repeated for its report.
    #[error("the run failed, and could not be repeated to write its report: {cause}")]
    NotRunAgain { cause: Box<HarnessError> },
    /// The run passes, or does not fail the requested check.
    #[error(
        "no matching failure: {}",
        match &.others.iter().map(|it| mettle_scenarios::checks::id(it)).collect::<Vec<_>>()[..] {
            [] => "the run has no violation\n  remedy: name the report of a failing run".to_owned(),
            ids => format!("the run fails only {}\n  remedy: pass such a name to --check", ids.join(", ")),
        }
    )]
    NoSuchFailure { others: Vec<String> },
    /// An error in a run, with the command that reproduces it.
    #[error("{cause}\n  repro: {repro}")]
    Run { cause: Box<HarnessError>, repro: String },

    /// The path of the current executable is unknown.
    #[error("cannot determine the path of this executable: {cause}")]
    NoProgram { cause: io::Error },
    /// A child process did not start.
    #[error("cannot start a child process: {cause}")]
    NoChild { cause: io::Error },
    /// A child process reported a harness error.
    #[error("{reason}{}", events(.trace))]
    InChild { reason: String, trace: Vec<String> },
    /// A child process exited without reporting a result.
    #[error("the child process {exit}{}", indented(.complaints))]
    Unanswered { exit: String, has_aborted: bool, complaints: Vec<String> },
    /// The child process could not read the plan from standard input.
    #[error("cannot read the plan: {cause}")]
    NoPlan { cause: io::Error },
    /// The child process could not write its result to standard output.
    #[error("cannot send the result to the parent process: {cause}")]
    AnswerUnwritten { cause: io::Error },

    /// The run has stopped producing events.
    #[error("the run is stuck: no event in {limit} {unit}")]
    Stuck { limit: u64, unit: &'static str },
    /// The run exceeded the caller's wall-clock timeout.
    #[error("the run timed out after {seconds} s")]
    OutOfTime { seconds: u64 },
    /// The run exceeded its event budget.
    #[error("the run exceeded {events} events and is probably in a livelock")]
    NoProgress { events: u64 },
    /// The simulator panicked outside any member or client task.
    #[error("the simulator panicked outside the simulated world")]
    PanicOutside,
    /// The simulator panicked.
    #[error("the simulator panicked at {location}: {message}")]
    Panic { location: String, message: String },
    /// The run ended before the converge phase could check that the cluster recovers.
    #[error("the run ended before the converge phase")]
    NotConverged,
}

impl HarnessError {
    /// Attaches the command that reproduces the run.
    #[must_use]
    pub fn of_run(self, repro: &str) -> HarnessError {
        HarnessError::Run { cause: Box::new(self), repro: repro.to_owned() }
    }
}

/// Returns instructions for rebuilding the binary that wrote a report.
fn checkout(build: Option<&Build>) -> String {
    let Some((commit, build)) = build.and_then(|build| Some((build.short_commit()?, build))) else {
        return "use the build that wrote the report".to_owned();
    };
    let changes = if build.dirty { ", restore its uncommitted changes," } else { "" };
    format!("run `git checkout {commit}`{changes} and build with {}", build.compiler)
}

/// Returns instructions for building with `cfg(madsim)`.
fn cfg_remedy() -> &'static str {
    if invocation::is_cargo() {
        "reason: it was not built by `cargo sim`, or RUSTFLAGS (or CARGO_ENCODED_RUSTFLAGS) in the \
         environment replaced that alias's flags\n  \
         remedy: unset RUSTFLAGS, then run `cargo sim …`"
    } else {
        "remedy: install it again with the flags, or use `cargo sim` in a checkout\n    \
         RUSTFLAGS=\"--cfg madsim\" \
         cargo install --force --locked --git REPOSITORY mettle-sim --profile sim"
    }
}

fn lines(errors: &[LoadError]) -> String {
    errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
}

fn events(trace: &[String]) -> String {
    let head = if trace.is_empty() { "" } else { "; last events:" };
    format!("{head}{}", indented(trace))
}

/// Joins `lines`, starting each on a new, indented line.
fn indented(lines: &[String]) -> String {
    lines.iter().fold(String::new(), |text, line| text + "\n  " + line)
}

impl From<mettle_sweep::console::Unprinted> for HarnessError {
    fn from(error: mettle_sweep::console::Unprinted) -> HarnessError {
        HarnessError::ObjectUnwritten { cause: error.0 }
    }
}
