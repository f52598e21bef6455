//! Reads Jepsen's `jepsen.log` and `history.txt`. Both have one line `PROCESS :TYPE :F VALUE [ERROR]` per
//! operation; in the log, the logger's name precedes it.
//!
//! # Source
//! Jepsen's `op->str` and `prn-op`, in `jepsen.print` since 0.3.12 and in `jepsen.util` before.

use std::borrow::Cow;

use mettle_checker::history::ReadError;

use super::format::{About, Head, Importer, Opened};
use super::{Recording, bad};
use crate::edn::{self, Edn};
use crate::log::{Event, EventKind};

const LOGGERS: [&str; 2] = ["jepsen.print", "jepsen.util"];

pub(super) struct Jepsen;

impl Importer for Jepsen {
    fn about(&self) -> About {
        About {
            name: "jepsen",
            help: "Jepsen's jepsen.log or history.txt",
            what: "Jepsen's `jepsen.log` of any version, and its `history.txt`",
            judged_as: "the [model](#models) chosen by `--model`",
        }
    }

    fn detects(&self, head: &Head<'_>) -> bool {
        let mut lines =
            head.bytes.split(|byte| b"\r\n".contains(byte)).map(String::from_utf8_lossy);
        is_operation(head.first) || lines.any(|line| logged(&line).is_some())
    }

    fn read(&self, from: Opened<'_>) -> Result<Recording, ReadError> {
        let (name, settings) = (from.name, from.settings);
        let events = events(name, &from.bytes()?)?;
        Recording::of_events(name, &events, settings)
    }

    fn files(&self) -> &'static [&'static str] {
        &["history.txt", "jepsen.log"]
    }
}

/// Returns whether `text` starts with a process id followed by a keyword.
fn is_operation(text: &str) -> bool {
    let mut words = text.split_ascii_whitespace();
    let is_process = |word: &str| word == ":nemesis" || word.parse::<i64>().is_ok();
    words.next().is_some_and(is_process) && words.next().is_some_and(|word| word.starts_with(':'))
}

/// Extracts the operation from a log line, if it has one.
fn logged(line: &str) -> Option<&str> {
    LOGGERS.iter().find_map(|logger| {
        let rest = line.split_once(logger)?.1.trim_start().strip_prefix([':', '-'])?;
        is_operation(rest).then_some(rest)
    })
}

fn events(file: &str, bytes: &[u8]) -> Result<Vec<Event>, ReadError> {
    // Other loggers may write any bytes.
    let lines = || bytes.split(|byte| *byte == b'\n').map(String::from_utf8_lossy);
    let is_log = lines().any(|line| logged(&line).is_some());
    let mut events = Vec::new();
    for (number, line) in (1..).zip(lines()) {
        let operation = if is_log { logged(&line) } else { is_operation(&line).then_some(&*line) };
        let Some(operation) = operation else {
            if !events.is_empty() && line.contains("jepsen.core") && line.contains("Running test") {
                let remedy = "check each test's own directory below store/";
                return Err(bad(
                    file,
                    Some(number),
                    "the log contains a second test, which starts here",
                    remedy,
                ));
            }
            continue;
        };
        let is_text = matches!(line, Cow::Borrowed(_)) && !line.contains('\0');
        let event = if is_text {
            event(operation, number)
        } else {
            Err("is not valid UTF-8 text".to_owned())
        };
        let remedy = "expected an operation of the form PROCESS :TYPE :F VALUE";
        events.push(event.map_err(|cause| bad(file, Some(number), cause, remedy))?);
    }
    Ok(events)
}

fn event(text: &str, line: u64) -> Result<Event, String> {
    let (process, rest) = edn::first(text)?;
    let (kind, rest) = edn::first(rest)?;
    let kind = EventKind::of(&kind)?;
    let (name, rest) = edn::first(rest).map_err(|_| "the operation name (:F) is missing")?;
    let name = if let Edn::Keyword(word) = name { word } else { name.to_string().into() };
    let (value, error) = match edn::first(rest) {
        Ok(parsed) => parsed,
        // A nemesis value may span lines. It is only displayed, so ignore parse errors.
        Err(_) if matches!(process, Edn::Keyword(_)) => (Edn::Nil, ""),
        Err(cause) => return Err(format!("cannot parse the value: {cause}")),
    };
    let error = Some(error.trim()).filter(|error| !error.is_empty());
    Ok(Event::new(line, process, kind, name, value).with_error(error))
}
