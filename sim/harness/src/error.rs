//! Errors of the harness: each says what failed, the cause, and a remedy.
//!
//! A broken guarantee is a verdict, not an error. After an error nothing is known of the cluster,
//! and the command ends with [`EXIT_HARNESS`].

mod similar;

use std::io;
use std::path::PathBuf;

use mettle_checker::build::Build;
use mettle_scenarios::fault::FAMILIES;
use mettle_scenarios::invocation::{self, command as sim};
use mettle_scenarios::plan::SAVED_BYTES_MAX;
use mettle_scenarios::planted::Plant;
use mettle_scenarios::{LoadError, nearest};

/// The exit code of errors of usage, of input and of the harness.
pub const EXIT_HARNESS: u8 = 4;

/// An error of usage, of input or of the harness.
#[derive(Debug, thiserror::Error)]
#[allow(
    missing_docs,
    reason = "a variant says what happened; its fields have the words of its text"
)]
pub enum HarnessError {
    /// Time, network and disk of this build are the real ones.
    #[error(
        "sim=off: this build has no cfg(madsim), so nothing would be simulated\n  {}",
        cfg_remedy()
    )]
    NotSimulated,
    /// A plan enables a planted bug, and this build has none.
    #[error("this build has no cfg(planted), so it has no planted bugs\n  {}", cfg_remedy())]
    NotPlanted,
    /// A program that `real` needs is not installed.
    #[error(
        "{program} is neither beside this program nor on PATH\n  \
         remedy: cargo install --locked --git REPOSITORY {package}{or}"
    )]
    NotInstalled { program: &'static str, package: &'static str, or: &'static str },
    /// A plan is too large to be saved.
    #[error(
        "the plan has {bytes} bytes, and a saved plan may have {SAVED_BYTES_MAX}\n  \
         remedy: shrink it with `{} shrink`, or cover the bug with a scenario or a unit test",
        sim()
    )]
    PlanTooLarge { bytes: usize },
    /// A test of a build that is not simulated has a simulation.
    #[error(
        "this test was built without cfg(madsim), so nothing would be simulated\n  \
         remedy: write these lines to .cargo/config.toml in the folder of the crate, and unset \
         RUSTFLAGS\n    \
         [target.'cfg(all())']\n    \
         rustflags = [\"--cfg\", \"madsim\"]"
    )]
    TestNotSimulated,
    /// Each seed runs the test again, by its name, in a process of its own.
    #[error(
        "a simulation was run outside of a test, or on another thread than the test's\n  \
         remedy: run it in a function with #[test], on the thread that calls the function"
    )]
    NotInATest,
    /// A child could not know which of them it is to run.
    #[error("the test {test} has two simulations\n  remedy: give the second one a test of its own")]
    TwoInATest { test: String },
    /// A child of a build that is not simulated was given a plan.
    #[error("this build has no cfg(madsim)")]
    NoRuntime,
    /// The members of a run of real processes did not start.
    #[error(
        "cannot run a cluster on this machine: {cause}\n  \
         remedy: name a server that can be started with --server, such as target/release/mettled"
    )]
    NoCluster { cause: io::Error },
    /// The plain build of this program, or of the server, failed.
    #[error(
        "cannot build what real processes need: {cause}\n  \
         remedy: mend what `{command}` says, and run it again"
    )]
    NotBuilt { cause: String, command: String },
    /// There is no such server.
    #[error(
        "{}: {cause}\n  remedy: name a program with --server, or leave it out for mettled",
        .path.display()
    )]
    NoServer { path: PathBuf, cause: io::Error },
    /// The folder for the members' data could not be made, or not be removed.
    #[error(
        "{}: {cause}\n  remedy: make room, or name another place with TMPDIR",
        .path.display()
    )]
    DataFolder { path: PathBuf, cause: io::Error },
    /// A command that rewrites files of the repository was started elsewhere.
    #[error(
        "this command rewrites files of the repository, and this directory is not its root\n  \
         remedy: run it again after `cd {}`",
        .root.as_deref().unwrap_or("the root of the Mettle repository".as_ref()).display()
    )]
    NotAtRoot { root: Option<PathBuf> },

    /// A scenario or a plan was refused.
    #[error(transparent)]
    Scenario(#[from] LoadError),
    /// Several scenarios were refused.
    #[error("{}", lines(.0))]
    Scenarios(Vec<LoadError>),
    /// No command returns this; it remains for programs that match on it.
    #[error("a plan holds its seed\n  remedy: leave out --seed, or name a scenario")]
    SeedBesidePlan,
    /// A plan's file could not be read.
    #[error("cannot read {file}: {cause}\n  remedy: name a scenario, or the plan.json of a report")]
    PlanUnreadable { file: String, cause: io::Error },
    /// A plan was named where a scenario is needed, which has no seed of its own.
    #[error("{word} is a plan, not a scenario\n  remedy: run it with `{run}`")]
    PlanForScenario { word: String, run: String },
    /// A planted bug is to be hunted that has nothing but a kept plan.
    #[error(
        "{bug} has a saved plan or a unit test, and no scenario\n  \
         remedy: try the plan with `{sim} planted --kept {bug}`, or say where to hunt with `--scenario`", sim = sim())]
    BugWithoutScenario { bug: mettle_scenarios::planted::Bug },
    /// A folder was named where one scenario is needed.
    #[error(
        "{word} is a folder of {scenarios} scenarios\n  \
         remedy: name one of them, or use `{sim} sweep`", sim = sim())]
    FolderForScenario { word: String, scenarios: usize },
    /// A plant names a member that the cluster does not have.
    #[error(
        "{plant} names a member, and {scenario} has {members} of them\n  \
         remedy: name m1 to m{members}"
    )]
    PlantedNowhere { plant: Plant, scenario: String, members: u32 },
    /// A word that names no fault.
    #[error("no fault is called {word}{}", near.map_or_else(String::new, |near| format!("; did you mean {near}?")))]
    UnknownFault { word: String, near: Option<&'static str> },
    /// A new scenario was not written.
    #[error("cannot begin {}: {cause}\n  remedy: choose a name that no scenario has", .path.display())]
    NotBegun { path: PathBuf, cause: io::Error },
    /// The system has no random bytes.
    #[error("cannot draw a seed: {cause}\n  remedy: give one with --seed")]
    NoSeed { cause: io::Error },

    /// A path has no meaning here, or a file that must be there cannot be opened.
    #[error("{}: {cause}", .path.display())]
    Path { path: PathBuf, cause: io::Error },
    /// The object of `--json` was not written.
    #[error(
        "the object cannot be written to standard output: {cause}\n  \
         remedy: write it where there is room"
    )]
    ObjectUnwritten { cause: io::Error },
    /// A file of the report was not written.
    #[error(
        "cannot write {}: {cause}\n  remedy: make room, or choose another folder with --report-dir",
        .path.display()
    )]
    ReportUnwritten { path: PathBuf, cause: io::Error },
    /// The verdict was shown, and its report is not there.
    #[error("{reason}")]
    NoReportLeft { reason: String },
    /// A folder that was named for a report holds something else.
    #[error(
        "{} holds other files, and no report\n  remedy: name an empty folder, or one that is not there",
        .path.display()
    )]
    NotAReportFolder { path: PathBuf },
    /// A line of one of two reports to be compared cannot be read.
    #[error("cannot read a report: {cause}")]
    ReportUnreadable { cause: io::Error },
    /// A file of the report to be replayed cannot be read.
    #[error("{}: {cause}\n  remedy: {}", .path.display(), similar::remedy(.path))]
    NoReport { path: PathBuf, cause: io::Error },
    /// The verdict of the report to be replayed is none.
    #[error("{}: {cause}\n  remedy: take a report folder as it was written", .path.display())]
    NoVerdict { path: PathBuf, cause: serde_json::Error },

    /// A replay came to something else than the report says.
    #[error(
        "not the same run: {what} was {was}, is {is}\n  reason: the report was edited, or a \
         run is not determined by its plan\n  remedy: `{sim} same` tells the second case", sim = sim())]
    OtherRun { what: &'static str, was: String, is: String },
    /// This build does not reproduce the run of a report that another build wrote.
    #[error(
        "this build does not reproduce the report's run: the event hash was {was}, and is {is}\n  \
         recorded by: {}\n  this build:  {}\n  remedy: {}; or add --force to go on with the run that this build \
         makes of the plan",
        recorded.as_ref().map_or("a build up to commit 4ad87ed3".to_owned(), ToString::to_string),
        Build::current(),
        checkout(recorded.as_deref())
    )]
    OtherBuild { recorded: Option<Box<Build>>, was: String, is: String },
    /// A report is of a system that this program cannot run.
    #[error(
        "the report is of {system}, and this command runs Mettle's simulated server\n  \
         remedy: use the command on the report's page; `mettle-check` checks its history again"
    )]
    OtherSystem { system: String },
    /// A test asks for no seed.
    #[error(
        "the range of seeds is empty, so nothing would be tested\n  remedy: give a range such as 0..10"
    )]
    NoSeeds,
    /// A cluster that runs already cannot be used.
    #[error("{reason}\n  remedy: {remedy}")]
    Endpoints { reason: String, remedy: String },
    /// The plan of a report is not the one that its verdict was recorded with.
    #[error(
        "plan.json is not the plan that verdict.json was recorded with: plan hash was {was}, is {is}\n  \
         reason: the file was edited or copied here\n  \
         remedy: take a report folder as it was written; to try a change, edit the scenario and \
         `{sim} run` it", sim = sim())]
    OtherPlan { was: String, is: String },
    /// The plan's tape holds something that no client can do.
    #[error(
        "cannot run the plan's tape: {reason}\n  remedy: take `plan.json` as a report has it, and \
         only remove whole steps"
    )]
    UnreadableTape { reason: String },
    /// A run was stopped where somebody wanted to look around: there is no verdict, but this page.
    #[error("the run was stopped\n{page}")]
    Stopped { page: String },
    /// There is no violation before which a replay could stop.
    #[error(
        "what was found has no place in time\n  \
         remedy: name another checker with --checker, or stop with --at TIME or --event N"
    )]
    NoViolation,
    /// A failing run was repeated for its report, and came to another verdict.
    #[error("not the same run twice: event hashes {first} and {second}")]
    NotRepeated { first: String, second: String },
    /// A passing run was repeated in other surroundings, and came to something else.
    #[error("not the same run twice: {told}")]
    NotTheSame { told: String },
    /// More seeds were asked for than a day has.
    #[error(
        "--fresh has {most} seeds for each day and each text\n  \
         remedy: end --seeds at {most}, or give another --seed-base"
    )]
    TooManyFresh { most: u64 },
    /// Ctrl-C would not be heard.
    #[error("cannot hear signals: {cause}")]
    NoSignals { cause: io::Error },
    /// The file of a sweep was not written.
    #[error(
        "cannot keep runs in {}: {cause}\n  remedy: make room, or name another file with --keep",
        .path.display()
    )]
    KeptUnwritten { path: PathBuf, cause: io::Error },
    /// A line of the file of a sweep is none.
    #[error(
        "{}:{line}: not a line of a sweep: {cause}\n  remedy: name a file that \
         `{sim} sweep --keep` wrote",
        .path.display(), sim = sim())]
    KeptUnreadable { path: PathBuf, line: usize, cause: serde_json::Error },
    /// A file is there already, and belongs to another sweep.
    #[error(
        "{} keeps another sweep: other scenarios, seeds or share, or another build made it\n  \
         remedy: remove the file, or name another one with --keep",
        .path.display()
    )]
    KeptOfAnother { path: PathBuf },
    /// The file of what was measured was not written.
    #[error("cannot keep what was measured in {}: {cause}\n  remedy: make room", .path.display())]
    MeasuredUnwritten { path: PathBuf, cause: io::Error },
    /// The file of what was measured is none.
    #[error(
        "{}: not what `{sim} planted --starts` wrote: {cause}\n  \
         remedy: remove the file, and measure again",
        .path.display(), sim = sim())]
    MeasuredUnreadable { path: PathBuf, cause: serde_json::Error },
    /// Two files do not belong together.
    #[error("{} is no share of the sweep of {}: {why}", .path.display(), .first.display())]
    NotOneSweep { path: PathBuf, first: PathBuf, why: &'static str },
    /// Two shares hold the same run.
    #[error(
        "{scenario} seed {seed} is in share {shard} and in another one, or twice in share {shard}\n  \
         remedy: make that share again with a file of its own"
    )]
    MadeTwice { scenario: String, seed: u64, shard: String },
    /// A failing run could not be repeated for its report.
    #[error("failed, and could not be run again for a report: {cause}")]
    NotRunAgain { cause: Box<HarnessError> },
    /// A run does not fail, or not in the way that was asked for.
    #[error(
        "nothing to look for: {}\n  remedy: name the report of a run that fails",
        match &.others[..] {
            [] => "the run breaks no guarantee".to_owned(),
            others => format!("the run fails, but by {} alone", others.join(", ")),
        }
    )]
    NoSuchFailure { others: Vec<String> },
    /// A run failed; the command makes it again.
    #[error("{cause}\n  repro: {repro}")]
    Run { cause: Box<HarnessError>, repro: String },

    /// The path of this very program is not known.
    #[error("cannot find myself: {cause}")]
    NoProgram { cause: io::Error },
    /// A child process did not start.
    #[error("cannot start a child process: {cause}")]
    NoChild { cause: io::Error },
    /// A child process said that its harness failed.
    #[error("{reason}{}", events(.trace))]
    InChild { reason: String, trace: Vec<String> },
    /// A child process ended without an answer.
    #[error("the child process {exit}{}", indented(.complaints))]
    Unanswered { exit: String, has_aborted: bool, complaints: Vec<String> },
    /// The plan did not arrive on standard input.
    #[error("cannot read the plan: {cause}")]
    NoPlan { cause: io::Error },
    /// The answer did not reach standard output.
    #[error("cannot answer: {cause}")]
    AnswerUnwritten { cause: io::Error },

    /// Nothing happens in a run any more.
    #[error("stuck: no event in {limit} {unit}")]
    Stuck { limit: u64, unit: &'static str },
    /// A run took longer than whoever asked for it waits.
    #[error("given up after {seconds} s")]
    OutOfTime { seconds: u64 },
    /// A run used up its events.
    #[error("more than {events} events: the run makes no progress")]
    NoProgress { events: u64 },
    /// The simulator panicked where no member and no client runs.
    #[error("the simulator panicked outside the simulated world")]
    PanicOutside,
    /// The simulator panicked.
    #[error("the simulator panicked at {location}: {message}")]
    Panic { location: String, message: String },
    /// A run ended before the question whether the cluster is whole again.
    #[error("the run ended before the converge phase")]
    NotConverged,
}

impl HarnessError {
    /// A word that names no fault, with the fault that is nearest to it.
    pub fn unknown_fault(word: &str) -> HarnessError {
        let words = FAMILIES.iter().flat_map(|family| family.kinds.iter().map(|kind| kind.word));
        let near = nearest(word, &words.collect::<Vec<_>>());
        HarnessError::UnknownFault { word: word.to_owned(), near }
    }

    /// The error with the command that makes the same run again.
    #[must_use]
    pub fn of_run(self, repro: &str) -> HarnessError {
        HarnessError::Run { cause: Box::new(self), repro: repro.to_owned() }
    }
}

/// How to get the build that wrote a report.
fn checkout(build: Option<&Build>) -> String {
    let Some((commit, build)) = build.and_then(|build| Some((build.short_commit()?, build))) else {
        return "use the build that wrote the report".to_owned();
    };
    let changes = if build.dirty { ", restore its uncommitted changes," } else { "" };
    format!("run `git checkout {commit}`{changes} and build with {}", build.compiler)
}

/// How to get a build with the simulator's cfgs.
fn cfg_remedy() -> &'static str {
    if invocation::is_cargo() {
        "reason: it was not built by `cargo sim`, or RUSTFLAGS (or CARGO_ENCODED_RUSTFLAGS) in the \
         environment replaced that alias's flags\n  \
         remedy: unset RUSTFLAGS, then run `cargo sim …`"
    } else {
        "remedy: install it again with the flags, or use `cargo sim` in a checkout\n    \
         RUSTFLAGS=\"--cfg madsim --cfg planted -C debug-assertions\" \
         cargo install --force --locked --git REPOSITORY mettle-sim"
    }
}

fn lines(errors: &[LoadError]) -> String {
    errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
}

fn events(trace: &[String]) -> String {
    let head = if trace.is_empty() { "" } else { "; last events:" };
    format!("{head}{}", indented(trace))
}

/// Each line on a line of its own, after a line feed.
fn indented(lines: &[String]) -> String {
    lines.iter().fold(String::new(), |text, line| text + "\n  " + line)
}
