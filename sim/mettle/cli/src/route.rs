//! Decides which program carries out a command.
//!
//! One executable is not possible: the simulator of `mettled` replaces tokio for its whole build, and defines some of the
//! C library's functions that the `mettle` crate defines too.

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use mettle_reports::commands::quoted;
use mettle_reports::program;
use mettle_scenarios::file::{is_plan, read_text};
use mettle_scenarios::system::is_system_file;

/// The commands that only a scenario has.
const OF_SCENARIOS: [&str; 6] = ["list", "new", "real", "same", "planted", "ablate"];
/// The commands that take a system file or a scenario, and those that take a report.
const OF_FILES: [&str; 3] = ["run", "sweep", "plan"];
const OF_REPORTS: [&str; 7] = ["replay", "shrink", "why", "verify", "export", "save", "known"];

pub(crate) enum Route {
    Here,
    To(&'static Program),
    /// The arguments fit no program, for this reason.
    Nowhere(String),
}

/// A program behind `mettle`.
pub(crate) struct Program {
    name: &'static str,
    /// What it calls itself in the commands that it prints.
    typed: &'static str,
    purpose: &'static str,
    install: &'static str,
}

const SIMULATOR: Program = Program {
    name: "mettle-sim",
    typed: "mettle",
    purpose: "a file without `[[role]]` is a scenario for mettled or etcd, and that",
    install: "RUSTFLAGS=\"--cfg madsim\" cargo install --locked --git $REPO mettle-sim --profile sim",
};

const CHECKER: Program = Program {
    name: "mettle-check",
    typed: "mettle check",
    purpose: "`mettle check`",
    install: "cargo install --locked --git $REPO mettle-check",
};

impl Route {
    /// Chooses the program, and rewrites the arguments for it.
    pub(crate) fn of(words: &mut Vec<OsString>) -> Route {
        let verb = words.first().and_then(|verb| verb.to_str()).unwrap_or_default().to_owned();
        let mut paths = words.iter().skip(1).map(Path::new);
        match &*verb {
            "check" => {
                words.remove(0);
                Route::To(&CHECKER)
            }
            "merge" if paths.any(mettle_sweep::driver::is_of_etcd) => Route::To(&SIMULATOR),
            verb if OF_SCENARIOS.contains(&verb) => Route::To(&SIMULATOR),
            verb if OF_FILES.contains(&verb) || OF_REPORTS.contains(&verb) => {
                Route::by_arguments(verb, words)
            }
            _ => Route::Here,
        }
    }

    fn by_arguments(verb: &str, words: &mut Vec<OsString>) -> Route {
        let is_value = |at: &usize| {
            ["--report-dir", "--nightly", "--plan"].iter().any(|it| words[at - 1] == *it)
        };
        let places: Vec<usize> = (1..words.len()).filter(|at| !is_value(at)).collect();
        let paths = || places.iter().map(|at| (*at, Path::new(&words[*at])));
        let has_program = |report: &Path| report.join(program::FILE).is_file();
        if paths().any(|(_, path)| is_system_file(path) || has_program(path)) {
            return Route::Here;
        }
        // The plan of a report stands for that report.
        let own_plan = paths().find(|(_, path)| {
            path.ends_with("plan.json") && path.parent().is_some_and(has_program)
        });
        if let Some((at, plan)) = own_plan {
            let report =
                plan.parent().filter(|it| *it != Path::new("")).unwrap_or(Path::new(".")).into();
            let plan = std::mem::replace(&mut words[at], report);
            words.extend(
                OF_FILES.contains(&verb).then(|| ["--plan".into(), plan]).into_iter().flatten(),
            );
            return Route::Here;
        }
        if let Some((_, plan)) = paths().find(|(_, path)| is_plan_of_test(path)) {
            let plan = quoted(plan);
            return Route::Nowhere(format!(
                "{plan} is a plan for a system file or a Rust test, so name that too: mettle {verb} FILE_OR_REPORT --plan {plan}"
            ));
        }
        let first = words.get(1).map(Path::new).filter(|it| !it.to_string_lossy().starts_with('-'));
        // The simulator has shipped scenarios and plans that are no files. Any other missing file is reported here.
        let may_be_shipped = |path: &Path| {
            path.starts_with("scenarios") || OF_FILES.contains(&verb) && path.extension().is_none()
        };
        let is_missing = first.is_some_and(|path| !path.exists() && !may_be_shipped(path));
        let names_nothing = words[1..].iter().all(|word| word == "--help" || word == "-h")
            && (verb != "sweep" || words.len() > 1);
        if is_missing || names_nothing { Route::Here } else { Route::To(&SIMULATOR) }
    }
}

fn is_plan_of_test(path: &Path) -> bool {
    let json = is_plan(path).then(|| read_text(path).ok()?.parse::<serde_json::Value>().ok());
    json.flatten().is_some_and(|plan| plan.get("test_options").is_some())
}

impl Program {
    /// Replaces this process with the program, which is beside this one or on the `PATH`. Returns only the error.
    pub(crate) fn exec(&self, words: &[OsString]) -> String {
        let Program { name, typed, purpose, install } = self;
        let beside = std::env::current_exe()
            .ok()
            .and_then(|own| which::which(own.with_file_name(name)).ok());
        match beside.or_else(|| which::which(name).ok()) {
            Some(path) => format!(
                "cannot start {}: {}",
                path.display(),
                Command::new(&path).arg0(typed).args(words).exec()
            ),
            None => format!(
                "{purpose} needs {name}, which is not installed\n  With the URL of Mettle's repository in REPO, this installs it:\n  {install}"
            ),
        }
    }
}
