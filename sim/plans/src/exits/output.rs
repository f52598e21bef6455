//! Finds a process's fatal message in its output. An error that it logged earlier, and survived, is no part of that.

use std::collections::VecDeque;

use super::log_line::{self, begins_with, has_level, prefix, summary};
use super::panics::Panics;

/// Output that is older than this at an exit (ns) does not say why the process exits.
pub(super) const RECENT_NS: u64 = 1_000_000_000;
/// The lines of one message are printed within this time (ns).
const MESSAGE_NS: u64 = 50_000_000;
/// The most lines in a message, without its stack.
const MESSAGE_LINES: usize = 12;
/// The most lines of the level `panic` that are kept.
const LOGGED_PANICS_MAX: usize = 8;
/// The rest of a longer line is ignored.
const LINE_BYTES_MAX: usize = 16 << 10;

/// How a process has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// It has exited at its own request. Its message is its last output.
    Exit,
    /// It has logged its message at the level `fatal`, and then exited.
    Fatal,
    /// It has logged its message at the level `panic`, and the logger then panicked. That is how etcd stops, for a
    /// failed disk as for a failed assertion. A server in C or C++ logs at the level `fatal`, and aborts.
    LoggedPanic,
    /// Its runtime has reported a panic or an uncaught exception. No fault explains that.
    Panic,
}

/// What a process has said about its end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FatalMessage {
    /// It is empty if the process exited silently.
    pub text: String,
    /// How the process ended.
    pub ending: Ending,
}

/// The part of one process's output that can say why it ends.
#[derive(Default)]
pub struct Output {
    partial: String,
    /// The last lines other than stack frames, a usage text and those of a minor level, with their times (ns).
    last: VecDeque<(u64, String)>,
    /// The line of a minor level that follows them.
    minor: Option<(u64, String)>,
    /// The latest line of the level `fatal`.
    fatal: Option<(u64, String)>,
    /// That line, after those that were printed together with it.
    up_to_fatal: String,
    /// The latest lines of the level `panic`. Before Go reports a panic, deferred functions may run for any time, and
    /// may recover from it only to log another.
    logged_panics: VecDeque<String>,
    panics: Panics,
    is_in_usage: bool,
}

impl Output {
    /// Adds what the process has written in one call, which need not be whole lines.
    pub fn write(&mut self, now_ns: u64, text: &str) {
        for piece in text.split_inclusive('\n') {
            self.partial.push_str(prefix(piece, LINE_BYTES_MAX - self.partial.len()));
            if piece.ends_with('\n') {
                self.end_line(now_ns);
            }
        }
    }

    fn end_line(&mut self, now_ns: u64) {
        let line = std::mem::take(&mut self.partial);
        self.add_line(now_ns, &line);
    }

    /// Adds one complete line of output.
    pub fn add_line(&mut self, now_ns: u64, line: &str) {
        let line = line.trim_end();
        if line.is_empty() {
            return;
        }
        self.panics.add(now_ns, line);
        let is_fatal = log_line::is_fatal(line);
        if is_fatal {
            self.fatal = Some((now_ns, summary(line)));
        } else if has_level(line, "panic") {
            self.logged_panics.truncate(LOGGED_PANICS_MAX - 1);
            self.logged_panics.push_front(summary(line));
        }
        // A parser of arguments may print its usage after any error of the program.
        let is_listing = line.starts_with([' ', '\t']) || line.ends_with(':');
        self.is_in_usage = begins_with(line, "usage:") || self.is_in_usage && is_listing;
        if log_line::is_frame(line) || self.is_in_usage {
            return;
        }
        let is_minor = log_line::is_minor(line);
        self.minor = is_minor.then(|| (now_ns, line.to_owned()));
        if !is_minor {
            if self.last.len() == MESSAGE_LINES {
                // The report of a crash must not displace the error just before it.
                let is_expendable = |(at_ns, line): &(u64, String)| {
                    at_ns + MESSAGE_NS < now_ns
                        || !has_level(line, "error") && !has_level(line, "fatal")
                };
                self.last.remove(self.last.iter().position(is_expendable).unwrap_or(0));
            }
            self.last.push_back((now_ns, line.to_owned()));
        }
        if is_fatal {
            self.up_to_fatal = self.last_message(now_ns);
        }
    }

    /// Returns the line with which the process has announced this panic of Go, if it has.
    fn announcement(&self, panic: &str) -> Option<&String> {
        let message = panic.strip_prefix("panic: ")?.split(" [recovered").next()?;
        let is_own = !message.starts_with("runtime error");
        self.logged_panics.iter().find(|line| is_own && line.contains(message))
    }

    /// Returns the first panic or uncaught exception. The process may have survived it.
    pub fn panic(&self) -> Option<&str> {
        self.panics.first.as_deref().filter(|it| self.announcement(it).is_none())
    }

    /// Returns the fatal message of a process that has just ended, with its exit code if it has one.
    pub fn fatal_message(&mut self, now_ns: u64, code: Option<i32>) -> FatalMessage {
        self.end_line(now_ns);
        if let Some(text) = self.panics.at_exit(now_ns, code) {
            return match self.announcement(&text) {
                Some(line) => FatalMessage { text: line.clone(), ending: Ending::LoggedPanic },
                None => FatalMessage { text, ending: Ending::Panic },
            };
        }
        match &self.fatal {
            Some((at_ns, line)) if now_ns <= at_ns + RECENT_NS => {
                FatalMessage { text: self.with_causes(*at_ns, line), ending: Ending::Fatal }
            }
            _ => FatalMessage { text: self.last_message(now_ns), ending: Ending::Exit },
        }
    }

    /// Returns the message of a process that has just aborted, if it has announced that with a line of level `fatal`.
    pub fn announced_abort(&self, now_ns: u64) -> Option<FatalMessage> {
        self.fatal.as_ref().filter(|(at_ns, _)| now_ns <= at_ns + RECENT_NS)?;
        Some(FatalMessage { text: self.up_to_fatal.clone(), ending: Ending::LoggedPanic })
    }

    /// Adds the exception or the indented causes that a logger has printed below a fatal line.
    fn with_causes(&self, at_ns: u64, fatal: &str) -> String {
        let later = self.last.iter().skip_while(|(_, line)| summary(line) != fatal).skip(1);
        let is_cause = |line: &str| {
            line.starts_with([' ', '\t'])
                || line.starts_with("Caused by")
                || line.contains("Exception")
        };
        let causes = later.take_while(|(ns, line)| *ns <= at_ns + MESSAGE_NS && is_cause(line));
        causes.fold(fatal.to_owned(), |text, (_, line)| format!("{text} | {}", line.trim()))
    }

    /// Returns the lines that were printed together, just before the exit. A process goes on after a warning, so that
    /// counts only if the exit follows it at once.
    fn last_message(&self, now_ns: u64) -> String {
        let end_ns =
            self.last.back().map(|last| last.0).filter(|end_ns| now_ns <= end_ns + RECENT_NS);
        let is_part =
            |(at_ns, _): &&(u64, String)| end_ns.is_some_and(|end_ns| end_ns <= at_ns + MESSAGE_NS);
        let minor = self.minor.iter().filter(|(at_ns, _)| now_ns <= at_ns + MESSAGE_NS);
        let lines = self.last.iter().filter(is_part).chain(minor);
        let lines: Vec<_> = lines.map(|(_, line)| summary(line)).collect();
        let first = lines.iter().rposition(|it| begins_with(it, "error: ")).unwrap_or(0);
        lines[first..].join(" | ")
    }
}
