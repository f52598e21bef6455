//! The command `mettle`. It is the test program of every system file, and the file's path stands in for a test's name.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use mettle_reports::program::{self, Program};
use mettle_scenarios::system::{Meanings, Openers};
use mettle_sweep::command::faults;
use mettle_sweep::console::Console;
use mettle_sweep::flags::REPORTS;

use super::arguments::{Command, Mettle, parse};
use super::command::{carry_out, delegate, finish};
use super::runner::Runner;
use super::{Problem, Test, child, from_file, relocation, say, sweep_command};
use crate::job::CHILD;
use crate::report::TOOL;
use crate::rules::Rules;

/// What only the command needs. Its package supplies these, so that a Rust test does not compile them.
#[doc(hidden)]
pub struct CommandExtras {
    /// Unpacks a container image, and reads a Compose project.
    pub openers: Openers,
    /// Runs `mettle init`.
    pub init: Init,
}

/// Takes a Compose file, a model and a language, and returns the text to print.
type Init = fn(Option<PathBuf>, Option<String>, Option<String>) -> Result<String, String>;

/// Carries out a command of `mettle` that is not for another program. Returns its exit code.
#[doc(hidden)]
pub fn mettle_command(words: &[OsString], extras: CommandExtras) -> u8 {
    from_file::OPENERS.get_or_init(|| extras.openers);
    TOOL.get_or_init(|| "mettle");
    let Some((arguments, file)) = program::arguments().zip(words.first()) else {
        return main(words, extras.init);
    };
    // [`Program`] has started this process as it starts a test: for a run, or for `cargo mettle`.
    if words.iter().any(|word| word == "--list") {
        Console::new(false).text(&file.to_string_lossy());
        return 0;
    }
    if arguments[0] == CHILD {
        child(|job| {
            from_file::load(
                file.as_ref(),
                job.rules.settings.clone().unwrap_or_default(),
                &job.meanings,
            )
        });
    }
    mettle_sweep::console::reclaim_output(&arguments);
    main(&arguments, extras.init)
}

fn main(words: &[OsString], init: Init) -> u8 {
    mettle_scenarios::invocation::set("mettle".to_owned());
    let text = match parse(words) {
        Err(code) => return code,
        Ok(Mettle::OfTest(command)) => return finish(of_test(command, words)),
        Ok(Mettle::Merge(flags)) => return sweep_command::merge(&flags),
        Ok(Mettle::Init { compose, model, language }) => init(compose, model, language),
        Ok(Mettle::Faults { fault }) => faults::text(fault.as_deref()),
        Ok(Mettle::Schema { kind }) => Ok(kind.schema()),
        Ok(Mettle::Check) => Err("`check` is carried out by mettle-check".to_owned()),
        Ok(
            Mettle::List
            | Mettle::New
            | Mettle::Real
            | Mettle::Same
            | Mettle::Planted
            | Mettle::Ablate,
        ) => Err("this command is carried out by mettle-sim".to_owned()),
    };
    finish(
        text.map(|text| Console::new(false).text(text.trim_end()))
            .map(|()| 0)
            .map_err(Problem::Error),
    )
}

/// Finds the system file of a command, or lets the Rust test of its report carry it out.
fn of_test(command: Command, words: &[OsString]) -> Result<u8, Problem> {
    let path = command.path().to_owned();
    let (file, mut settings) = if path.is_dir() || command.target().is_none() {
        recorded_file(&path).map_err(Problem::Error)?.ok_or_else(|| delegate(&path, words))?
    } else {
        (path, BTreeMap::new())
    };
    let given: BTreeMap<_, _> =
        command.target().iter().flat_map(|target| target.set.clone()).collect();
    settings.extend(given.clone());
    let test = from_file::load(&file, settings, &Meanings::new()).map_err(Problem::Error)?;
    for name in test.unused_variables.iter().filter(|_| command.target().is_some()) {
        let unused = format!("no text of {} has the placeholder `{{{name}}}`", file.display());
        if given.contains_key(name) {
            return Err(Problem::Error(format!("`--set {name}=…` would have no effect: {unused}")));
        }
        say(&format!("warning: the variable `{name}` has no effect: {unused}"));
    }
    carry_out(command, test, |test| runner(&file, test))
}

/// A system file, and the values of its variables.
type Recorded = (PathBuf, BTreeMap<String, String>);

/// Returns the system file of a report, unless a Rust test has made that.
fn recorded_file(report: &Path) -> Result<Option<Recorded>, String> {
    let program = Program::read(report).map_err(|error| {
        format!("{} is not a report: {}: {error}", report.display(), program::FILE)
    })?;
    // The directory that holds the reports has no options, and a test has no such name.
    let is_file = Path::new(&program.test).is_absolute().then(BTreeMap::new);
    let Some(settings) = Rules::of_report(report)?.and_then(|rules| rules.settings).or(is_file)
    else {
        return Ok(None);
    };
    let report = report.canonicalize().map_err(|error| format!("{}: {error}", report.display()))?;
    let file = relocation::system_file(&program, &report);
    let is_here = std::env::current_dir().is_ok_and(|current| current == program.directory);
    if !is_here || file != Path::new(&program.test) {
        say(&format!("mettle: the system file is {}", file.display()));
    }
    Ok(Some((file, settings)))
}

fn runner(file: &Path, test: Test) -> Result<Runner, Problem> {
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
    let reports = Path::new(REPORTS).join(&name);
    Runner::of(test, name, Program { path, test: absolute, directory, location: None }, reports)
}
