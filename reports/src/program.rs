//! `program.json`: names the test program that made a report.
//!
//! Only that program contains the system under test. So a command on such a report starts the program, and the test
//! carries out the command instead of its own runs.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Component, Path, PathBuf};
use std::process::{Command, Stdio};

use serde::{Deserialize, Serialize};

/// The file's name in a report directory.
pub const FILE: &str = "program.json";

/// The environment variable that carries the command's arguments, which libtest would reject.
pub const ARGUMENTS: &str = "METTLE_ARGUMENTS";
/// Separates the arguments in that variable.
const SEPARATOR: u8 = 0x1f;
/// The environment variable that carries the directory in which the user typed a command.
pub const CALLER_DIRECTORY: &str = "METTLE_CALLER_DIRECTORY";

/// The environment variable that carries the name of that command, such as `mettle`.
pub const CALLER_COMMAND: &str = "METTLE_CALLER_COMMAND";

/// One test of a test program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Program {
    /// The executable.
    pub path: PathBuf,
    /// The full name of the test.
    pub test: String,
    /// The test's working directory.
    pub directory: PathBuf,
    /// The directory in which the file was written. Earlier releases do not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub location: Option<PathBuf>,
}

/// Returns the path that is to the directory `to` what `path` is to `from`. All are absolute, and without `..`.
pub fn moved(path: &Path, from: &Path, to: &Path) -> Option<PathBuf> {
    let (levels, common) = from.ancestors().enumerate().find(|(_, it)| path.starts_with(it))?;
    let rest = path.strip_prefix(common).ok()?;
    Some(to.ancestors().nth(levels)?.components().chain(rest.components()).collect())
}

impl Program {
    /// Reads the file of a report.
    pub fn read(report: &Path) -> io::Result<Program> {
        Ok(serde_json::from_str(&mettle_scenarios::file::read_text(&report.join(FILE))?)?)
    }

    /// Returns where a report was written. For one that does not say, assumes the default place within `target`.
    pub fn first_location(&self, report: &Path, target: &Path) -> Option<PathBuf> {
        self.location.clone().or_else(|| {
            let names: Vec<Component<'_>> = report.components().collect();
            let at = names.iter().rposition(|name| name.as_os_str() == "simulations")?;
            Some(target.components().chain(names[at..].iter().copied()).collect())
        })
    }

    /// Returns the test program of the project that now holds `report`, if the two were moved or copied together.
    fn beside(&self, report: &Path) -> Option<Program> {
        // The program is TARGET/PROFILE/deps/CRATE-HASH.
        let first = self.first_location(report, self.path.ancestors().nth(3)?)?;
        let path = moved(&self.path, &first, report).filter(|it| it.is_file())?;
        // The target directory may have moved alone.
        let directory = moved(&self.directory, &first, report).filter(|it| it.is_dir());
        Some(Program {
            path,
            directory: directory.unwrap_or_else(|| self.directory.clone()),
            ..self.clone()
        })
    }

    /// Returns the command that runs the test with these arguments for Mettle.
    pub fn command(&self, arguments: &[OsString]) -> Command {
        let mut command = Command::new(&self.path);
        command.args([&self.test, "--exact", "--include-ignored", "--nocapture", "--quiet"]);
        command
            .env(ARGUMENTS, arguments.join(OsStr::from_bytes(&[SEPARATOR])))
            .current_dir(&self.directory);
        command
    }

    /// Returns whether the program exists and still has the test. Otherwise libtest would run nothing, and succeed.
    fn has_test(&self) -> io::Result<bool> {
        Ok(self.command(&[]).arg("--list").output()?.stdout.starts_with(self.test.as_bytes()))
    }
}

/// Returns the arguments, if this process was started by [`Program::command`].
pub fn arguments() -> Option<Vec<OsString>> {
    let joined = std::env::var_os(ARGUMENTS)?.into_vec();
    Some(
        joined
            .split(|byte| *byte == SEPARATOR)
            .map(|word| OsString::from_vec(word.into()))
            .collect(),
    )
}

/// Resolves a path among the [`arguments`] against the directory in which the user typed it.
pub fn resolve(path: &Path) -> PathBuf {
    Path::new(&std::env::var_os(CALLER_DIRECTORY).unwrap_or_default()).join(path)
}

/// Returns whether a test that is started with these arguments finds its standard output on its standard input. That
/// keeps libtest's first lines out of a JSON object.
pub fn is_output_parked(arguments: &[OsString]) -> bool {
    arguments.iter().any(|argument| argument == "--json")
}

/// If an argument after the first is a directory with a `program.json`, replaces this process with that program, which
/// carries out the command. Returns the error if that fails.
pub fn delegate(tool: &str, arguments: &[OsString]) -> Option<String> {
    let is_report = |argument: &OsString| Path::new(argument).join(FILE).is_file();
    let at = 1 + arguments.get(1..)?.iter().position(is_report)?;
    let run = || -> io::Result<std::convert::Infallible> {
        let report = std::fs::canonicalize(&arguments[at])?;
        let recorded = Program::read(&report)?;
        let program = recorded.beside(&report).unwrap_or(recorded);
        if !program.has_test().unwrap_or(false) {
            let (path, test) = (program.path.display(), &program.test);
            return Err(io::Error::other(format!(
                "{path} is gone, or has no test `{test}`: run `cargo test` again"
            )));
        }
        // The test has its own working directory.
        let mut arguments = arguments.to_vec();
        arguments[at] = report.into();
        let mut command = program.command(&arguments);
        if is_output_parked(&arguments) {
            command.stdin(io::stdout().as_fd().try_clone_to_owned()?).stdout(Stdio::null());
        }
        Err(command
            .env(CALLER_COMMAND, tool)
            .env(CALLER_DIRECTORY, std::env::current_dir()?)
            .exec())
    };
    let Err(error) = run();
    Some(format!("{}: {error}", Path::new(&arguments[at]).join(FILE).display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_program_moves_with_its_reports() {
        let scratch = tempfile::tempdir().unwrap();
        let copy = scratch.path().join("copy");
        std::fs::create_dir_all(copy.join("target/debug/deps")).unwrap();
        std::fs::write(copy.join("target/debug/deps/it-1"), "").unwrap();
        // As the release 34267410 has written it.
        let text = r#"{"path": "/old/target/debug/deps/it-1", "test": "t", "directory": "/old"}"#;
        let old: Program = serde_json::from_str(text).unwrap();
        let new = Program { location: Some("/old/kept/seed-0".into()), ..old.clone() };

        let found = [
            old.beside(&copy.join("target/simulations/it-t/seed-0")),
            new.beside(&copy.join("kept/seed-0")),
        ];
        let alone = new.beside(&copy.join("a/b/c"));

        for program in found.map(Option::unwrap) {
            assert_eq!(
                (program.path, &program.directory),
                (copy.join("target/debug/deps/it-1"), &copy)
            );
        }
        assert_eq!(alone, None);
    }
}
