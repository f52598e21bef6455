//! Runs a sequence of command lines and checks the exit code and output of each.

use mettle_testing::Failed;
use serde_json::Value;

use super::workspace::{CommandOutput, Workspace};

/// The command lines of one test. A command may use the files that earlier ones wrote.
pub(super) struct Session {
    pub(super) name: &'static str,
    pub(super) lines: &'static [Line],
}

/// A command line and its expected results.
pub(super) struct Line {
    /// The arguments after `cargo sim`.
    pub(super) words: &'static str,
    /// The expected exit code.
    pub(super) code: i32,
    pub(super) expected: &'static [Expect],
}

/// An expectation on a command's output.
#[derive(Clone, Copy)]
pub(super) enum Expect {
    /// Stdout contains this text.
    Stdout(&'static str),
    /// Stderr contains this text.
    Stderr(&'static str),
    /// Stdout is one JSON object, whose value at this JSON pointer equals this JSON text.
    Json(&'static str, &'static str),
    /// This file contains this text.
    File(&'static str, &'static str),
    /// A description and a predicate that must hold for stdout.
    That(&'static str, fn(&str) -> bool),
}

impl Session {
    /// Runs the command lines in a new working directory.
    pub(super) fn run(&self) -> Result<(), Failed> {
        let workspace = Workspace::new(self.name)?;
        for Line { words, code, expected } in self.lines {
            let said = workspace.run(words, *code)?;
            if let Some(sign) = expected.iter().find(|sign| !sign.is_there(&said, &workspace)) {
                let (wanted, CommandOutput { out, err }) = (sign.wanted(), said);
                return Err(format!("cargo sim {words}\nexpected: {wanted}\n{out}{err}").into());
            }
        }
        workspace.remove()
    }
}

impl Expect {
    fn is_there(self, said: &CommandOutput, workspace: &Workspace) -> bool {
        match self {
            Expect::Stdout(text) => said.out.contains(text),
            Expect::Stderr(text) => said.err.contains(text),
            Expect::Json(pointer, text) => {
                let wanted = serde_json::from_str::<Value>(text).ok();
                wanted.is_some() && value_at(&said.out, pointer) == wanted
            }
            Expect::File(file, text) => workspace.read(file).is_some_and(|all| all.contains(text)),
            Expect::That(_, is_true) => is_true(&said.out),
        }
    }

    fn wanted(self) -> String {
        match self {
            Expect::Stdout(text) => format!("stdout contains `{text}`"),
            Expect::Stderr(text) => format!("stderr contains `{text}`"),
            Expect::Json(pointer, text) => format!("{pointer} is {text}"),
            Expect::File(file, text) => format!("{file} contains `{text}`"),
            Expect::That(sentence, _) => sentence.to_owned(),
        }
    }
}

/// Parses `json` and returns the value at a JSON pointer, if there is one.
pub(super) fn value_at(json: &str, pointer: &str) -> Option<Value> {
    serde_json::from_str::<Value>(json).ok()?.pointer(pointer).cloned()
}
