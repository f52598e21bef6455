//! The recorded workload (tape) of a plan: every client operation and watch, in order.
//!
//! A plan without a tape generates its operations during the run, and the run's report records them. The shrinker can
//! then remove them one by one, and a saved plan is not affected by changes to the workload generator.
//!
//! Requests use the same JSON as a history, so this crate needs no protocol types. A value that a client took from an
//! earlier response is stored as a [`Reference`] and resolved at run time, so a step keeps its meaning when other steps
//! are removed.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A recorded or scripted workload.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Tape {
    /// The operations, in call order. A lane (one of a client's sequential processes) skips its last operation if the
    /// traffic has already ended, and stays idle if it has none.
    pub steps: Vec<Step>,
    /// The watches, in start order. A watcher without watches stays idle.
    pub watches: Vec<Watch>,
    /// The times at which an open-loop client was due to start an operation but did not.
    pub skipped: Vec<SkippedStart>,
}

impl Tape {
    /// Redirects the operations and watches of higher-numbered members to the first `members` members.
    pub fn move_to(&mut self, members: u32) {
        let steps = self.steps.iter_mut().map(|step| &mut step.member);
        for member in steps.chain(self.watches.iter_mut().map(|watch| &mut watch.member)) {
            *member = (*member - 1) % members + 1;
        }
    }

    /// Like [`Tape::print`], but omits empty lists.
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

    /// Formats the tape as JSON with one element per line, indented for embedding in a plan.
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

/// One operation in a lane, which is one of a client's sequential processes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step {
    /// The step's name. It is unique in the tape, and stays the same if other steps are removed.
    pub name: StepName,
    /// The member that receives the request, numbered from 1.
    pub member: u32,
    /// The start time (ns). The step starts later if the lane's previous operation is still running. The time is
    /// absolute, so the step keeps its position relative to the faults when earlier steps are removed.
    pub at_ns: u64,
    /// The request's timeout (ns).
    pub deadline_ns: u64,
    /// Whether the deadline is deliberately shorter than normal.
    #[serde(default, skip_serializing_if = "is_default")]
    pub hurried: bool,
    /// The time (ns) after the start of the call at which the client cancels it, if it does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub abandoned_ns: Option<u64>,
    /// The purpose of the request.
    #[serde(default, skip_serializing_if = "is_default")]
    pub aim: StepPurpose,
    /// The request type, as named in a history, such as `put` or `txn`.
    pub op: String,
    /// The request body, in the JSON format of a history.
    pub request: Value,
}

impl Step {
    /// The `op` of the operations of the permission and lock workloads.
    pub const ACCESS: &str = "access";
    /// The client numbers of those operations.
    pub const ACCESS_CLIENTS: std::ops::Range<u16> = 257..296;
    /// The `op` of the operations of the cache clients.
    pub const CACHE: &str = "cache";
    /// The client numbers of those operations.
    pub const CACHE_CLIENTS: std::ops::Range<u16> = 296..304;
    /// The `op` of a call of any unary RPC.
    pub const RPC: &str = "rpc";
    /// The client numbers of those calls.
    pub(crate) const RPC_CLIENTS: std::ops::Range<u16> = 304..336;

    /// Returns whether the step calls an RPC by its name.
    pub fn is_rpc(&self) -> bool {
        self.op == Step::RPC
    }

    /// Returns whether the step belongs to a cache client.
    pub fn is_cache(&self) -> bool {
        self.op == Step::CACHE
    }

    /// Returns whether the step is a request of one of the `clients` in `[traffic]`.
    pub fn is_of_keys(&self) -> bool {
        !self.is_access() && !self.is_cache() && !self.is_rpc()
    }

    /// Returns whether the step belongs to the permission and lock workloads, and not to a client of keys.
    pub fn is_access(&self) -> bool {
        self.op == Step::ACCESS
    }
}

/// The purpose of an operation, which determines how its response is handled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StepPurpose {
    /// A normal request.
    #[default]
    Answer,
    /// The first page of a paginated list.
    FirstPage,
    /// A later page of a paginated list.
    LaterPage,
    /// An invalid request that the server must reject. A successful response is a violation.
    Refusal,
}

/// One watch stream of a watcher.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Watch {
    /// The watcher's number, from 0.
    pub watcher: u16,
    /// The stream's position among the watcher's streams, from 1.
    pub ordinal: u64,
    /// The member that serves the stream, numbered from 1.
    pub member: u32,
    /// The start time (ns). The stream starts later if the watcher's previous stream is still open.
    pub at_ns: u64,
    /// The watch request, its start revision and its duration, in the simulator's JSON format.
    pub watch: Value,
}

/// An open-loop operation that was skipped because no lane was free, or the traffic or the run ended first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SkippedStart {
    /// The client's number.
    pub client: u16,
    /// The time (ns) at which the operation was due.
    pub at_ns: u64,
}

/// The name of an operation. `2.3` is client 2's third operation in lane 0, and `2l1.3` is its third in lane 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct StepName {
    /// The client's number, as shown in the trace.
    pub client: u16,
    /// The lane, which is one of the client's sequential processes, from 0.
    pub lane: u16,
    /// The operation's position in its lane, from 1.
    pub ordinal: u64,
}

/// A placeholder in a recorded request that is resolved at run time, usually from the client's earlier responses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Reference {
    /// An offset from the revision that the named step returned, capped at the newest revision that the client has
    /// seen. If that step returned nothing, an earlier step of the same client is used.
    After(StepName, i64),
    /// An offset from the newest revision that the client has seen.
    Newest(i64),
    /// An offset from the last known compact revision.
    Compacted(i64),
    /// In a transaction's comparison: an offset from the compared field's value when the client last saw the key.
    LastSeen(i64),
    /// A long value in compact form: a prefix, a repeated filler, and the total length in bytes.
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
        parts().ok_or_else(|| format!("`{text}` is not an operation name such as `2.3` or `2l1.3`"))
    }
}

/// Returns whether a field has its default value, in which case the plan omits it.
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
