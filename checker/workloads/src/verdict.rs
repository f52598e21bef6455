//! The result of a check.

use mettle_checker::anomaly;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use mettle_checker::display::{count, cut, duration};
use mettle_transactions::listing;
use serde_json::{Value, json};

use crate::Edge;

/// Maximum length of a value in a list, in characters.
const VALUE_CHARS: usize = 60;

/// The result of a check.
#[derive(Clone, Debug, Default)]
pub struct Verdict {
    /// What the system has done wrong.
    pub violation: Option<Violation>,
    /// Why a history without a violation does not pass.
    pub doubt: Option<&'static str>,
    /// The ids of the operations that cause the doubt, if any do.
    pub doubted: Vec<u64>,
    /// What the promises have allowed.
    pub tolerated: Tolerated,
    /// What was not checked, and how often.
    pub not_checked: Vec<(&'static str, u64)>,
}

/// A broken promise.
#[derive(Clone, Debug)]
pub struct Violation {
    /// The kind of violation, such as `lost write` or `G1c`.
    pub anomaly: String,
    /// The explanation. It has a further line for each edge of a cycle.
    pub reason: String,
    /// The ids of the operations that show it.
    pub evidence: Vec<u64>,
    /// The edges of the cycle, if it is one.
    pub cycle: Vec<Edge>,
    /// The end of `reason` that lists the values that were lost, duplicated, reordered or never written.
    pub values: String,
}

/// What a history has used of the weaker promises.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tolerated {
    /// The reads that missed an acknowledged write.
    pub stale_reads: u64,
    /// The longest time from an acknowledgement to such a read (ns).
    pub lag_ns: u64,
    /// The acknowledged writes that crashes lost. For a counter, it is their sum.
    pub lost_writes: u64,
    /// The longest time from the acknowledgement of such a write to its crash (ns).
    pub lost_age_ns: u64,
    /// The values that a queue delivered again.
    pub redeliveries: u64,
}

impl Tolerated {
    /// Adds what another history has used.
    pub fn add(&mut self, other: Tolerated) {
        self.stale_reads += other.stale_reads;
        self.lag_ns = self.lag_ns.max(other.lag_ns);
        self.lost_writes += other.lost_writes;
        self.lost_age_ns = self.lost_age_ns.max(other.lost_age_ns);
        self.redeliveries += other.redeliveries;
    }
}

impl fmt::Display for Tolerated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [
            (self.stale_reads, "stale read", format!(", up to {} behind", duration(self.lag_ns))),
            (
                self.lost_writes,
                "lost write",
                format!(", acknowledged up to {} before a crash", duration(self.lost_age_ns)),
            ),
            (self.redeliveries, "repeated dequeue", String::new()),
        ];
        let used = parts.iter().filter(|(number, ..)| *number > 0);
        let texts = used.map(|(number, noun, rest)| count(*number as usize, noun) + rest);
        f.write_str(&texts.collect::<Vec<_>>().join("; "))
    }
}

impl Verdict {
    /// Returns each thing that was not checked, with its count.
    pub fn not_checked_lines(&self) -> impl Iterator<Item = String> {
        self.not_checked.iter().map(|(what, number)| format!("{what} ({number})"))
    }

    /// Returns the edges of the violation's cycle, as the page and `--json` have them.
    pub fn cycle(&self) -> Value {
        let edges = self.violation.iter().flat_map(|violation| &violation.cycle);
        let fields = |edge: &Edge| json!({"from": edge.from, "to": edge.to, "kind": edge.kind, "sentence": edge.sentence});
        edges.map(fields).collect()
    }

    pub(crate) fn skip(&mut self, what: &'static str, number: usize) {
        self.not_checked.extend((number > 0).then_some((what, number as u64)));
    }
}

pub(crate) const UNREAD: &str = "acknowledged writes whose loss no later read would have shown";

/// What can go wrong with a value. The most telling comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Flaw {
    NeverWritten,
    Lost,
    Duplicated,
    Reordered,
    Stale,
    Skipped,
}

impl Flaw {
    fn anomaly(self) -> &'static str {
        match self {
            Flaw::NeverWritten => anomaly::GARBAGE_READ,
            Flaw::Lost => anomaly::LOST_WRITE,
            Flaw::Duplicated => "duplicate value",
            Flaw::Reordered => anomaly::REORDERED_WRITES,
            Flaw::Stale => anomaly::STALE_READ,
            Flaw::Skipped => "skipped record",
        }
    }

    /// Returns the start of a message, and the label of a list.
    fn words(self) -> (&'static str, &'static str) {
        match self {
            Flaw::NeverWritten => ("a value was never written", "never written"),
            Flaw::Lost => ("a write is lost", "lost"),
            Flaw::Duplicated => ("a value is duplicated", "duplicated"),
            Flaw::Reordered => ("values are out of order", "reordered"),
            Flaw::Stale => ("a read is stale", "missed"),
            Flaw::Skipped => ("a consumer skips a record", "skipped"),
        }
    }
}

/// What happened to one value, and the ids of the operations that show it.
pub(crate) type Example = (String, Vec<u64>);

/// The values that have each flaw, with the first example of it.
#[derive(Default)]
pub(crate) struct Flaws(BTreeMap<Flaw, (Example, BTreeSet<(usize, String)>)>);

impl Flaws {
    pub(crate) fn add(&mut self, flaw: Flaw, value: &str, example: impl FnOnce() -> Example) {
        let (_, values) = self.0.entry(flaw).or_insert_with(|| (example(), BTreeSet::new()));
        // Numbers sort by their length first.
        values.insert((value.len(), cut(value, VALUE_CHARS)));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn into_violation(self) -> Option<Violation> {
        let lists = self.0.iter().map(|(flaw, (_, values))| {
            format!("; {}: {}", flaw.words().1, listing(values.iter().map(|value| value.1.clone())))
        });
        let values: String = lists.collect();
        let (flaw, ((sentence, evidence), _)) = self.0.into_iter().next()?;
        let reason = format!("{}: {sentence}{values}", flaw.words().0);
        Some(Violation { values, ..Violation::new(flaw.anomaly(), reason, evidence) })
    }
}

impl Violation {
    pub(crate) fn new(anomaly: &str, reason: String, evidence: Vec<u64>) -> Violation {
        Violation {
            anomaly: anomaly.to_owned(),
            reason,
            evidence,
            cycle: Vec::new(),
            values: String::new(),
        }
    }
}
