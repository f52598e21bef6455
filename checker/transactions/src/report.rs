//! The result of a check.

use std::collections::BTreeMap;

use crate::Level;
use crate::level::{AnomalyKind, Order};

/// The result of a check.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// One example of each kind of anomaly that was found and that the level forbids, the plainest first.
    pub anomalies: Vec<Anomaly>,
    /// False if there is no anomaly, but the search for one ran out of steps. Only `consistent-view` can do that.
    pub is_decided: bool,
    /// The acknowledged writes that no read showed.
    pub unread_writes: u64,
    /// The values of registers that nobody wrote. One for each key counts as written before the history began.
    pub unwritten_values: u64,
    /// The committed transactions without a call, if the level depends on real time.
    pub untimed: u64,
}

/// Something that a level forbids.
#[derive(Clone, Debug, Default)]
pub struct Anomaly {
    /// Elle's name, such as `G2-item` or `G-single-item-realtime`.
    pub name: String,
    /// Its meaning in a few words, such as `write skew`.
    pub meaning: &'static str,
    /// What happened, in one sentence.
    pub summary: String,
    /// The ids of the transactions that show it.
    pub transactions: Vec<u64>,
    /// The edges of its cycle, in order, if it is one.
    pub cycle: Vec<Edge>,
    /// The weakest levels that forbid it.
    pub rules_out: Vec<Level>,
}

/// The reason why one transaction must precede another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Edge {
    /// The id of the earlier transaction.
    pub from: u64,
    /// The id of the later one.
    pub to: u64,
    /// `ww`, `wr`, `rw`, `process` or `realtime`.
    pub kind: &'static str,
    /// The reason, as a sentence.
    pub sentence: String,
}

impl Anomaly {
    pub(crate) fn new(summary: String, transactions: Vec<u64>) -> Anomaly {
        Anomaly { summary, transactions, ..Anomaly::default() }
    }
}

impl Report {
    /// Explains the first anomaly, with a line for each edge of its cycle, and names the others.
    pub fn explanation(&self) -> Option<String> {
        let (first, others) = self.anomalies.split_first()?;
        let levels: Vec<String> = first.rules_out.iter().map(Level::to_string).collect();
        let mut text = format!(
            "{} ({}): {}; this rules out {} and all stronger levels",
            first.name,
            first.meaning,
            first.summary,
            levels.join(", ")
        );
        if !others.is_empty() {
            text += "; also found: ";
            text += &listing(others.iter().map(|anomaly| anomaly.name.clone()));
        }
        text.extend(first.cycle.iter().map(|edge| format!("\n  {}", edge.sentence)));
        Some(text)
    }
}

/// Joins items with commas. Beyond the first 50, it only counts them.
pub fn listing(items: impl IntoIterator<Item = String>) -> String {
    const SHOWN: usize = 50;
    let mut items = items.into_iter();
    let text = items.by_ref().take(SHOWN).collect::<Vec<_>>().join(", ");
    match items.count() {
        0 => text,
        more => format!("{text} and {more} more"),
    }
}

/// Keeps the first anomaly of each kind that a level forbids.
pub(crate) struct Findings {
    level: Level,
    found: BTreeMap<(Order, AnomalyKind), Anomaly>,
}

impl Findings {
    pub(crate) fn new(level: Level) -> Findings {
        Findings { level, found: BTreeMap::new() }
    }

    pub(crate) fn add(
        &mut self,
        kind: AnomalyKind,
        order: Order,
        describe: impl FnOnce() -> Anomaly,
    ) {
        if !self.level.forbids(kind, order) {
            return;
        }
        self.found.entry((order, kind)).or_insert_with(|| {
            let (name, meaning) = kind.names();
            let is_stale_read = kind == AnomalyKind::GSingle && order != Order::None;
            Anomaly {
                name: format!("{name}{}", order.suffix()),
                meaning: if is_stale_read { "stale read" } else { meaning },
                rules_out: Level::weakest_against(kind, order),
                ..describe()
            }
        });
    }

    /// Adds an anomaly that is no cycle of transactions.
    pub(crate) fn add_direct(&mut self, kind: AnomalyKind, describe: impl FnOnce() -> Anomaly) {
        self.add(kind, Order::None, describe);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.found.is_empty()
    }

    pub(crate) fn into_report(self) -> Report {
        Report { anomalies: self.found.into_values().collect(), ..Report::default() }
    }
}
