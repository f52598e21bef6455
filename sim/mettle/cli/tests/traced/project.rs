//! A directory in which a test runs the command `mettle`.

use std::path::PathBuf;
use std::process::Command;

use crate::support::assert_has;

const HEAD: &str = "title = 't'\nwhy = 'w'\ncluster.converge_within = '3s'\n";
pub(crate) const IDLE: &str = "[[role]]\ncommand = ['sleep', '1000']\n";

/// A directory with a system file.
pub(crate) struct Project(pub(crate) PathBuf);

impl Project {
    /// `keys` precede the first table.
    pub(crate) fn new(name: &str, keys: &str, tables: &[&str]) -> Project {
        let directory = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("system-files").join(name);
        let _ = std::fs::remove_dir_all(&directory);
        std::fs::create_dir_all(&directory).unwrap();
        let text = format!("{HEAD}{keys}\n{}\n[traffic]\nduration = '1s'\n", tables.join("\n"));
        std::fs::write(directory.join("s.toml"), text).unwrap();
        Project(directory)
    }

    /// Returns `mettle` with these arguments, to be run in this directory.
    pub(crate) fn command(&self, arguments: &str) -> Command {
        let mut mettle = Command::new(env!("CARGO_BIN_EXE_mettle"));
        mettle.env("XDG_CACHE_HOME", self.0.join("cache"));
        mettle.args(arguments.split(' ')).current_dir(&self.0);
        mettle
    }

    /// Runs `mettle`, and returns its exit code and all that it has printed.
    pub(crate) fn output(&self, arguments: &str) -> (Option<i32>, String) {
        let output = self.command(arguments).output().unwrap();
        (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    }

    #[track_caller]
    pub(crate) fn prints(&self, arguments: &str, code: i32, parts: &[&str]) {
        let (found, text) = self.output(arguments);
        assert_eq!(found, Some(code), "{text}");
        assert_has(&text, parts);
    }

    /// Runs `mettle`, whose standard output must be one JSON value.
    #[track_caller]
    pub(crate) fn json(&self, arguments: &str, code: i32) -> serde_json::Value {
        let output = self.command(arguments).output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        serde_json::from_slice(&output.stdout).unwrap()
    }

    /// Builds `./program` from C.
    pub(crate) fn compile(&self, source: &str) {
        std::fs::write(self.0.join("program.c"), source).unwrap();
        let mut cc = Command::new("cc");
        cc.args(["-O1", "-g", "-pthread", "program.c", "-o", "program", "-ldl"]);
        assert!(cc.current_dir(&self.0).status().unwrap().success());
    }

    pub(crate) fn report(&self, file: &str) -> String {
        std::fs::read_to_string(self.0.join(REPORT).join(file)).unwrap()
    }
}

pub(crate) const REPORT: &str = "target/simulations/s/seed-0";
/// The start of the verdict of `run s.toml`, if it passes.
pub(crate) const PASS: &str = "PASS  s  seed 0  (";

/// Returns a table whose command is a shell script.
pub(crate) fn shell(table: &str, script: &str) -> String {
    format!("{table}\ncommand = ['sh', '-c', '''{script}''']\n")
}

/// Runs a system without faults.
#[track_caller]
pub(crate) fn run(name: &str, tables: &[&str], code: i32, parts: &[&str]) -> Project {
    let project = Project::new(name, "faults = []", tables);
    project.prints("run s.toml", code, parts);
    project
}
