//! The command `mettle`. It is the test program of every system file, and the file's path stands in for a test's name.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use mettle_reports::program::{self, Program};
use mettle_reports::verdict::Status;
use mettle_scenarios::system::{Meanings, OpenImage};

use super::arguments::{Arguments, standalone_grammar};
use super::command::{self, explain, finish};
use super::failure::{describe, headline};
use super::runner::{Plans, Runner};
use super::{Problem, Summary, Test, child, from_file, relocation, say, sweep_command};
use crate::job::CHILD;
use crate::report::{TOOL, commands, write_program};
use crate::rules::Rules;

/// What only the command needs. Its package supplies these, so that a Rust test does not compile them.
#[doc(hidden)]
pub struct CommandExtras {
    /// Unpacks a container image.
    pub open_image: OpenImage,
    /// Runs `mettle init`.
    pub init: Init,
}

/// Takes a Compose file, a model and a language, and returns the text to print.
type Init = fn(Option<PathBuf>, Option<String>, Option<String>) -> Result<String, String>;

/// The main function of `mettle`. Returns its exit code.
#[doc(hidden)]
pub fn mettle_command(extras: CommandExtras) -> u8 {
    from_file::OPEN_IMAGE.get_or_init(|| extras.open_image);
    TOOL.get_or_init(|| "mettle");
    let words: Vec<OsString> = std::env::args_os().skip(1).collect();
    if let (Some(arguments), Some(file)) = (program::arguments(), words.first()) {
        return as_test_program(file.as_ref(), &words, arguments);
    }
    let arguments = match Arguments::parse(standalone_grammar(), words.clone()) {
        Ok(arguments) => arguments,
        Err(error) => return explain(&error),
    };
    match &*arguments.verb {
        "init" => {
            let (model, language) = (arguments.get("model"), arguments.get("language"));
            let text = (extras.init)(arguments.get("COMPOSE"), model, language);
            return finish(text.map(|text| (text, Status::Pass)).map_err(Problem::Error));
        }
        "run" => {
            let seed = arguments.get("seed");
            let runner = of_file(&arguments).and_then(|runner| runner.with_run_options(&arguments));
            return finish(runner.and_then(|runner| runner.run_once(seed)));
        }
        "sweep" => return sweep_command::sweep(of_file(&arguments), &arguments),
        "merge" => return sweep_command::merge(&arguments),
        _ => {}
    }
    let report = arguments.report();
    match recorded_file(&report) {
        Ok(Some(file)) => finish(of_report(&file, &report).and_then(|it| it.carry_out(&arguments))),
        // A Rust test has made the report.
        Ok(None) => command::cargo_mettle(),
        Err(reason) => finish(Err(Problem::Error(reason))),
    }
}

/// Serves the ways in which [`Program`] starts a test: as the child of a run, or for `cargo mettle`.
#[allow(clippy::print_stdout, reason = "command-line output")]
fn as_test_program(file: &Path, words: &[OsString], arguments: Vec<OsString>) -> u8 {
    if words.iter().any(|word| word == "--list") {
        println!("{}", file.display());
        return 0;
    }
    if arguments[0] == CHILD {
        child(|job| {
            from_file::load(file, job.rules.settings.clone().unwrap_or_default(), &job.meanings)
        });
    }
    let report = arguments.iter().map(PathBuf::from).find(|it| it.join(program::FILE).is_file());
    let report = report.unwrap_or_default();
    let moved = recorded_file(&report).ok().flatten();
    command::main(of_report(moved.as_deref().unwrap_or(file), &report), arguments)
}

/// Returns the system file of a report, if it has one.
fn recorded_file(report: &Path) -> Result<Option<PathBuf>, String> {
    let program = Program::read(report).map_err(|error| {
        format!("{} is not a report: {}: {error}", report.display(), program::FILE)
    })?;
    if Rules::of_report(report)?.and_then(|rules| rules.settings).is_none() {
        return Ok(None);
    }
    let report = report.canonicalize().map_err(|error| format!("{}: {error}", report.display()))?;
    let file = relocation::system_file(&program, &report);
    let is_here = std::env::current_dir().is_ok_and(|current| current == program.directory);
    if !is_here || file != Path::new(&program.test) {
        say(&format!("mettle: the system file is {}", file.display()));
    }
    Ok(Some(file))
}

fn of_report(file: &Path, report: &Path) -> Result<Runner, Problem> {
    let settings =
        Rules::of_report(report).map_err(Problem::Error)?.and_then(|rules| rules.settings);
    runner(file, load(file, settings.unwrap_or_default())?, None)
}

fn load(file: &Path, settings: BTreeMap<String, String>) -> Result<Test, Problem> {
    from_file::load(file, settings, &Meanings::new()).map_err(Problem::Error)
}

fn runner(file: &Path, test: Test, reports: Option<PathBuf>) -> Result<Runner, Problem> {
    let (path, directory) = (
        std::env::current_exe().map_err(Problem::error)?,
        std::env::current_dir().map_err(Problem::error)?,
    );
    let project = directory.join(file).with_file_name("").canonicalize().map_err(Problem::error)?;
    let absolute =
        project.join(file.file_name().unwrap_or_default()).into_os_string().into_string();
    let absolute =
        absolute.map_err(|path| Problem::Error(format!("{} is not UTF-8", path.display())))?;
    let name = file.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    let reports = reports.unwrap_or_else(|| Path::new("target/simulations").join(&name));
    Runner::of(test, name, Program { path, test: absolute, directory, location: None }, reports)
}

/// Prepares the system file of `run` or `sweep`.
fn of_file(arguments: &Arguments) -> Result<Runner, Problem> {
    let file = arguments.report();
    let mut test = load(&file, arguments.settings())?;
    for name in &test.unused_variables {
        let unused = format!("no text of {} has the placeholder `{{{name}}}`", file.display());
        if arguments.settings().contains_key(name) {
            return Err(Problem::Error(format!("`--set {name}=…` would have no effect: {unused}")));
        }
        say(&format!("warning: the variable `{name}` has no effect: {unused}"));
    }
    (test.saved_plan, test.known) = (arguments.get("plan"), arguments.get("known"));
    runner(&file, test, arguments.get("report-dir"))
}

impl Runner {
    /// Runs one seed, and writes its report even if it passes.
    fn run_once(&self, seed: Option<u64>) -> Result<(String, Status), Problem> {
        self.warn();
        let own = if let Plans::Saved(plan) = &self.plans { plan.seed } else { 0 };
        let seed = seed.unwrap_or(own);
        let plan = self.plan(seed).map_err(Problem::Error)?;
        let report = self.directory.join(self.report_name(seed));
        mettle_output::report::check(&report).map_err(Problem::error)?;
        // A directory must have a file of Mettle's to be hidden from the run, as it will be from the next.
        write_program(&self.directory, &self.program).map_err(Problem::error)?;
        let judged = self.require_start(&plan, self.report(plan.clone(), &report)?)?;
        let Some(finding) = judged.verdict.findings.first() else {
            let mut summary = Summary::new(self)?;
            summary.add(&judged.verdict);
            if summary.faults == 0 {
                say("warning: no fault fired");
            }
            return Ok((
                format!("{summary}\n  report   {}", report.join("index.html").display()),
                Status::Pass,
            ));
        };
        let text = describe(&judged, finding, &[("shrink", commands(&report).shrink)], &report);
        Ok((format!("{}: {text}", headline(seed, finding.verdict)), finding.verdict))
    }
}
