//! Extracts the injected faults from a log, for the HTML timeline and the check of a lock.
//!
//! Jepsen does not standardize the names of nemesis operations, so fault intervals are inferred from its conventions:
//! `start-partition` lasts until `stop-partition`, `kill` until `start`, and `pause` until `resume`.

use mettle_checker::display::abridged;

use super::event::Event;
use crate::edn::Edn;

/// Maximum number of faults kept.
const FAULTS_MAX: usize = 10_000;

/// One fault. Times are positions in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Nemesis {
    /// The name (`:f`) of the nemesis operation that started the fault.
    pub name: String,
    /// The value of that operation, shortened.
    pub value: String,
    /// The log position of that operation's invocation.
    pub start: u64,
    /// The log position at which the operation that ended the fault completed; `None` if the fault never ended.
    pub end: Option<u64>,
}

impl Nemesis {
    /// Returns the fault's category (`network`, `process`, `disk` or `clock`), if its name indicates one.
    pub fn family(&self) -> Option<&'static str> {
        const WORDS: [(&str, &[&str]); 4] = [
            ("network", &["partition", "packet"]),
            ("process", &["kill", "pause"]),
            ("disk", &["file", "bitflip", "truncate"]),
            ("clock", &["clock"]),
        ];
        let found = WORDS.iter().find(|(_, words)| words.iter().any(|it| self.name.contains(it)));
        found.map(|(family, _)| *family)
    }
}

/// Returns whether the operation `name` ends a fault that was started by the operation `began`.
fn ends(name: &str, began: &str) -> bool {
    match name.split_once('-').unwrap_or((name, "")) {
        ("heal", "") => true,
        ("stop" | "heal", what) => began.strip_prefix("start").is_some_and(|it| it.ends_with(what)),
        ("start" | "restart", what) => {
            began.strip_prefix("kill").is_some_and(|it| it.ends_with(what))
        }
        ("resume", what) => began.strip_prefix("pause").is_some_and(|it| it.ends_with(what)),
        _ => false,
    }
}

/// Returns whether the operation `name` starts a fault that another ends.
pub(super) fn lasts(name: &str) -> bool {
    ["start", "kill", "pause"].iter().any(|it| name.starts_with(it))
}

pub(super) fn faults(events: &[Event]) -> Vec<Nemesis> {
    let mut entries = (0..).zip(events).filter(|(_, event)| event.is_of_nemesis()).peekable();
    let mut faults: Vec<Nemesis> = Vec::new();
    while let Some((start, call)) = entries.next().filter(|_| faults.len() < FAULTS_MAX) {
        // Nemesis invocations and completions both have type :info, so pair consecutive entries by name.
        let (end, done) =
            entries.next_if(|(_, next)| next.name == call.name).unwrap_or((start, call));
        let name = &*call.name;
        let mut open =
            faults.iter_mut().filter(|it| it.end.is_none() && ends(name, &it.name)).peekable();
        if open.peek().is_some() || ["stop", "heal", "resume"].iter().any(|it| name.starts_with(it))
        {
            open.for_each(|fault| fault.end = Some(end));
            continue;
        }
        let value = if done.value == Edn::Nil {
            String::new()
        } else {
            abridged(&done.value.to_string(), 80)
        };
        let end = (!lasts(name)).then_some(end);
        faults.push(Nemesis { name: name.to_owned(), value, start, end });
    }
    faults
}
