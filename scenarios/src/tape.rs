//! The tape of a run: what its clients and watchers do, step by step, in a plan that holds it.
//!
//! A plan without a tape has its operations drawn while the run goes on. The report of a run holds
//! them: then they can be taken away one by one, and a kept plan outlives changes of the traffic.
//!
//! A request is JSON as a history has it: whoever reads one reads the other, and a plan knows no
//! protocol. Numbers that a client had from earlier answers are written as a [`Reference`], whose
//! meaning the run finds out. So a step stays what it was when others are taken away.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// What clients and watchers do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Tape {
    /// The operations, in the order in which they were called. The last one of a lane may come when
    /// the time is over; then it is not called. A lane that has none stays idle.
    pub steps: Vec<Step>,
    /// The watches, in the order in which they began. A watcher that has none stays idle.
    pub watches: Vec<Watch>,
    /// Starts of an open loop at which nothing is called.
    pub skipped: Vec<SkippedStart>,
}

impl Tape {
    /// Whatever is asked of a member after the first `members` is asked of one of them.
    pub fn move_to(&mut self, members: u32) {
        let steps = self.steps.iter_mut().map(|step| &mut step.member);
        for member in steps.chain(self.watches.iter_mut().map(|watch| &mut watch.member)) {
            *member = (*member - 1) % members + 1;
        }
    }

    /// As [`Tape::print`], without the empty lists.
    pub(crate) fn print_saved(&self) -> String {
        let Tape { steps, watches, skipped } = self;
        let lists = [
            (!steps.is_empty()).then(|| list("steps", steps)),
            (!watches.is_empty()).then(|| list("watches", watches)),
            (!skipped.is_empty()).then(|| list("skipped", skipped)),
        ];
        let lists: Vec<String> = lists.into_iter().flatten().collect();
        if lists.is_empty() { "{}".to_owned() } else { format!("{{\n{}\n  }}", lists.join(",\n")) }
    }

    /// JSON with a line for each element, as it stands in a plan.
    pub(crate) fn print(&self) -> String {
        let Tape { steps, watches, skipped } = self;
        let lists = [list("steps", steps), list("watches", watches), list("skipped", skipped)];
        format!("{{\n{}\n  }}", lists.join(",\n"))
    }
}

fn list<T: Serialize>(name: &str, elements: &[T]) -> String {
    let line = |element| serde_json::to_string(element).expect("all keys are strings");
    let lines: Vec<String> =
        elements.iter().map(|element| format!("      {}", line(element))).collect();
    let lines = lines.join(",\n");
    format!("    \"{name}\": [\n{lines}\n    ]")
}

/// One operation of a lane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step {
    /// Unique on the tape, and stable when others are taken away.
    pub name: StepName,
    /// The member that is called, from 1.
    pub member: u32,
    /// When it starts (ns), or as soon as the lane's operation before it has ended. A time and no
    /// pause: so it keeps its place among the faults when earlier steps are taken away.
    pub at_ns: u64,
    /// How long the client waits for an answer (ns).
    pub deadline_ns: u64,
    /// The deadline is shorter than deadlines are.
    #[serde(default, skip_serializing_if = "is_default")]
    pub hurried: bool,
    /// When the client drops the call, if it does (ns).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub abandoned_ns: Option<u64>,
    /// Why it is asked.
    #[serde(default, skip_serializing_if = "is_default")]
    pub aim: Aim,
    /// The kind of the request, in the words of a history: `put`, `txn`.
    pub op: String,
    /// The request, in the words of a history.
    pub request: Value,
}

/// Why an operation is asked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Aim {
    /// For its answer.
    #[default]
    Answer,
    /// For the first page of a list.
    FirstPage,
    /// For a page that comes after another one.
    LaterPage,
    /// For its refusal: an answer breaks a guarantee.
    Refusal,
}

/// One stream of a watcher.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Watch {
    /// Whose it is, from 0.
    pub watcher: u16,
    /// Which of its streams, from 1.
    pub ordinal: u64,
    /// The member that it asks, from 1.
    pub member: u32,
    /// When it begins (ns), or as soon as the watcher's stream before it has ended.
    pub at_ns: u64,
    /// What it asks, from which revision and for how long, in the simulator's words.
    pub watch: Value,
}

/// A start of an open loop for which no lane was free, or no time was left.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SkippedStart {
    /// The client's number.
    pub client: u16,
    /// When (ns).
    pub at_ns: u64,
}

/// Names an operation: the third of client 2 is `2.3`, that of its lane 1 is `2l1.3`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct StepName {
    /// The client's number, as the trace has it.
    pub client: u16,
    /// Which of the client's sequential processes, from 0.
    pub lane: u16,
    /// Which of the lane's operations, from 1.
    pub ordinal: u64,
}

/// What stands in a request instead of something that the client had from earlier answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Reference {
    /// So many revisions after the one that a step returned, and no later than the newest one that
    /// the client has seen. An earlier step of the client stands in for one that returned nothing.
    After(StepName, i64),
    /// So many revisions after the newest one that the client has seen.
    Newest(i64),
    /// So many revisions after the last compaction that is known.
    Compacted(i64),
    /// In a compare: the compared field of its key as the client saw the key last, and so much more.
    LastSeen(i64),
    /// A long value: how it begins, what then comes again and again, and its length in bytes.
    Long(String, Value, u64),
}

impl fmt::Display for StepName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let StepName { client, lane, ordinal } = self;
        match lane {
            0 => write!(f, "{client}.{ordinal}"),
            _ => write!(f, "{client}l{lane}.{ordinal}"),
        }
    }
}

impl From<StepName> for String {
    fn from(name: StepName) -> String {
        name.to_string()
    }
}

impl TryFrom<String> for StepName {
    type Error = String;

    fn try_from(text: String) -> Result<StepName, String> {
        text.parse()
    }
}

impl FromStr for StepName {
    type Err = String;

    fn from_str(text: &str) -> Result<StepName, String> {
        let parts = || {
            let (process, ordinal) = text.split_once('.')?;
            let (client, lane) = process.split_once('l').unwrap_or((process, "0"));
            let (client, lane) = (client.parse().ok()?, lane.parse().ok()?);
            Some(StepName { client, lane, ordinal: ordinal.parse().ok()? })
        };
        parts().ok_or_else(|| format!("`{text}` names no step; one is `2.3` or `2l1.3`"))
    }
}

/// Whether a field has its usual value; the plan leaves such fields out.
fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_is_found_by_its_name() {
        let first = StepName { client: 2, lane: 0, ordinal: 3 };
        let second = StepName { lane: 1, ..first };
        for (name, text) in [(first, "2.3"), (second, "2l1.3")] {
            assert_eq!(name.to_string(), text);
            assert_eq!(text.parse(), Ok(name));
        }
        for wrong in ["", "2", "2.", "l1.3", "2l.3", "2.x"] {
            assert!(wrong.parse::<StepName>().is_err(), "{wrong}");
        }
    }
}
