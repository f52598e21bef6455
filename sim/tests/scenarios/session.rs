//! Command lines that are typed one after another, and what each of them has to answer.

use mettle_testing::Failed;
use serde_json::Value;

use super::workspace::{Said, Workspace};

/// The command lines of one trial. A line may use what the lines before it wrote.
pub(super) struct Session {
    pub(super) name: &'static str,
    pub(super) lines: &'static [Line],
}

/// A command line.
pub(super) struct Line {
    /// The words that follow `cargo sim`.
    pub(super) words: &'static str,
    /// The exit code.
    pub(super) code: i32,
    pub(super) signs: &'static [Sign],
}

/// Something that shows that a command did its work.
#[derive(Clone, Copy)]
pub(super) enum Sign {
    /// Standard output holds this text.
    Out(&'static str),
    /// Standard error holds this text.
    Beside(&'static str),
    /// Standard output is one JSON object. The value at this pointer is this JSON text.
    Json(&'static str, &'static str),
    /// This file holds this text.
    File(&'static str, &'static str),
    /// This sentence is true of standard output; the function decides that.
    That(&'static str, fn(&str) -> bool),
}

impl Session {
    /// Types the lines in a workspace of their own.
    pub(super) fn run(&self) -> Result<(), Failed> {
        let workspace = Workspace::new(self.name)?;
        for Line { words, code, signs } in self.lines {
            let said = workspace.run(words, *code)?;
            if let Some(sign) = signs.iter().find(|sign| !sign.is_there(&said, &workspace)) {
                let (wanted, Said { out, err }) = (sign.wanted(), said);
                return Err(format!("cargo sim {words}\nexpected: {wanted}\n{out}{err}").into());
            }
        }
        workspace.remove()
    }
}

impl Sign {
    fn is_there(self, said: &Said, workspace: &Workspace) -> bool {
        match self {
            Sign::Out(text) => said.out.contains(text),
            Sign::Beside(text) => said.err.contains(text),
            Sign::Json(pointer, text) => {
                let wanted = serde_json::from_str::<Value>(text).ok();
                wanted.is_some() && value_at(&said.out, pointer) == wanted
            }
            Sign::File(file, text) => workspace.read(file).is_some_and(|all| all.contains(text)),
            Sign::That(_, is_true) => is_true(&said.out),
        }
    }

    fn wanted(self) -> String {
        match self {
            Sign::Out(text) => format!("standard output holds `{text}`"),
            Sign::Beside(text) => format!("standard error holds `{text}`"),
            Sign::Json(pointer, text) => format!("{pointer} is {text}"),
            Sign::File(file, text) => format!("{file} holds `{text}`"),
            Sign::That(sentence, _) => sentence.to_owned(),
        }
    }
}

/// The value at a pointer, if the text is JSON and has one there.
pub(super) fn value_at(json: &str, pointer: &str) -> Option<Value> {
    serde_json::from_str::<Value>(json).ok()?.pointer(pointer).cloned()
}
