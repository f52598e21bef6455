//! The commands `sweep` and `merge` of `mettle` and `cargo mettle`.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use indicatif::{ProgressBar, ProgressStyle};
use mettle_checker::display::printable;
use mettle_reports::program;
use mettle_sweep::driver::{self, EXIT_ERROR, Finished, Progress};
use mettle_sweep::flags::{MergeFlags, SweepFlags};
use mettle_sweep::shell_word;

use super::arguments::Arguments;
use super::runner::Runner;
use super::sweep::{Reviewer, Swept, output};
use super::{Problem, Summary, printable_lines, say};
use crate::report::command;
use crate::{FileSystem, known};

/// Where `merge` writes its page by default.
const REPORTS: &str = "target/simulations";

/// Prints progress on the standard error.
struct Terminal(ProgressBar);

impl Terminal {
    fn new() -> Terminal {
        let style = ProgressStyle::with_template("{wide_msg}").expect("a valid template");
        Terminal(ProgressBar::no_length().with_style(style))
    }
}

impl Progress for Terminal {
    fn line(&self, text: &str) {
        self.0.suspend(|| say(text));
    }

    fn status(&self, done: u64, all: u64, text: &str) {
        match all {
            0 => self.0.finish_and_clear(),
            // A time limit ends such a sweep.
            100_000.. => self.0.set_message(text.to_owned()),
            _ => self.0.set_message(format!("{done}/{all}: {text}")),
        }
    }
}

/// Carries out `sweep`, and returns its exit code.
pub(super) fn sweep(runner: Result<Runner, Problem>, arguments: &Arguments) -> u8 {
    let mut flags = SweepFlags::of(&arguments.values);
    flags.resolve(program::resolve);
    let is_json = flags.output.json;
    let mut has_unnamed_seeds = false;
    let swept = runner.and_then(|runner| {
        let mut runner = runner.with_run_options(arguments)?;
        let repro = runner.adopt(arguments, &mut flags)?;
        has_unnamed_seeds = flags.is_default_length || flags.fresh;
        runner.sweep_with(flags, &repro, &Terminal::new())
    });
    let Ok(Swept { finished, details }) = swept.inspect_err(|problem| say(&problem.to_string()))
    else {
        return EXIT_ERROR;
    };
    let Some(details) = details else { return show(&finished, finished.lines(), is_json) };
    let (text, code) = match details {
        Ok(summary) => (Some(summary.to_string()), None),
        Err(problem @ Problem::Failed(_)) => (Some(problem.to_string()), Some(problem.exit_code())),
        Err(problem) => {
            // Without a failure, the driver tells a lack of evidence from an error.
            let is_unknown = finished.groups.is_empty() && finished.exit_code != EXIT_ERROR;
            match problem {
                Problem::Error(why) if is_unknown => {
                    say(&format!("the result is unknown: {why}"));
                    (None, None)
                }
                problem => {
                    say(&problem.to_string());
                    (None, Some(problem.exit_code()))
                }
            }
        }
    };
    let seeds = has_unnamed_seeds.then(|| format!("seeds {}", finished.summary.seeds));
    let lines = text.iter().chain(&seeds).chain(&finished.footer).map(String::as_str);
    let own_code = show(&finished, lines, is_json);
    code.filter(|_| finished.errors.is_empty()).unwrap_or(own_code)
}

/// Carries out `merge`, and returns its exit code.
pub(super) fn merge(arguments: &Arguments) -> u8 {
    let flags = MergeFlags::of(&arguments.values);
    let directory = flags.output.report_dir.as_deref().unwrap_or(Path::new(REPORTS));
    let mut reviewer = Reviewer::new(None, Summary::default());
    match driver::merge(&flags.files, &output(&flags.output, directory), &mut reviewer) {
        Ok(finished) => show(&finished, finished.lines(), flags.output.json),
        Err(error) => {
            say(&format!("error: {error}"));
            EXIT_ERROR
        }
    }
}

/// Prints the lines, and with `--json` the object. Returns the exit code.
fn show<'a>(finished: &Finished, lines: impl Iterator<Item = &'a str>, is_json: bool) -> u8 {
    let text = lines.collect::<Vec<_>>().join("\n");
    let printed = if is_json {
        say(&text);
        let object = serde_json::to_string(finished).expect("the result serializes");
        printable(&object).into_owned()
    } else {
        printable_lines(&text)
    };
    finished.errors.iter().for_each(|error| say(&format!("error: {error}")));
    match writeln!(std::io::stdout(), "{printed}") {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => {
            say(&format!("error: cannot print the result: {error}"));
            EXIT_ERROR
        }
        _ => finished.exit_code,
    }
}

impl Runner {
    /// Applies the command line to the test. Returns the command that repeats a run, without its seed.
    fn adopt(&mut self, arguments: &Arguments, flags: &mut SweepFlags) -> Result<String, Problem> {
        let rules = &mut self.test.system.rules;
        let quoted = |path: &Path| shell_word(&path.to_string_lossy());
        let mut options = Vec::new();
        if let Some(file) = &flags.known {
            rules.known = Some(known::load(file).map_err(Problem::Error)?);
            options.push(format!("--known {}", quoted(file)));
        }
        let settings = rules.settings.iter().flatten();
        options.extend(
            settings
                .map(|(name, value)| format!("--set {}", shell_word(&format!("{name}={value}")))),
        );
        options.extend(
            arguments.get::<String>("faults").map(|list| format!("--faults {}", shell_word(&list))),
        );
        options.extend(arguments.has("no-holds").then(|| "--no-holds".to_owned()));
        let own_options = options.len();
        if let Some(profile) = arguments.get::<FileSystem>("file-system") {
            rules.file_system = profile;
            options.push(format!(
                "--file-system {}",
                serde_json::json!(profile).as_str().unwrap_or_default()
            ));
        }
        if let Some(most) = arguments.get("crash-points") {
            self.test.search.crash_points = most;
            options.push(format!("--crash-points {most}"));
        }
        self.jobs = flags.jobs();
        self.directory = flags.output.report_dir.clone().unwrap_or_else(|| self.directory.clone());
        let is_system_file = rules.settings.is_some();
        let is_open_ended = flags.hours.is_some() || (flags.fresh && flags.max_seconds.is_some());
        flags.is_default_length = is_system_file && !is_open_ended && flags.seeds.is_none();
        let file: PathBuf =
            if is_system_file { self.system_file() } else { self.directory.clone() };
        let plan = self.test.saved_plan.as_deref().filter(|_| is_system_file);
        // `run` has fewer options, but does not shrink.
        let is_plain = is_system_file && options.len() == own_options;
        options.extend(plan.map(|plan| format!("--plan {}", quoted(plan))));
        let (verb, seed) = if is_plain { ("run", "--seed") } else { ("sweep", "--seeds") };
        Ok([vec![command(verb, &file)], options, vec![seed.to_owned()]].concat().join(" "))
    }

    /// Returns the path of the system file, relative to the working directory if it is below that.
    fn system_file(&self) -> PathBuf {
        let path = Path::new(&self.program.test);
        path.strip_prefix(&self.program.directory).unwrap_or(path).to_owned()
    }
}
