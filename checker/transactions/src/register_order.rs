//! Infers the order of a register's versions. A read does not reveal it, so each rule is an assumption.

use std::collections::BTreeMap;
use std::str::FromStr;

use crate::graph::{Builder, Dependency, vertex};
use crate::history::{History, NONE};
use crate::level::Kind;
use crate::report::{Anomaly, Findings, listing};
use crate::{Outcome, Transaction};

/// What the user grants about the versions of a register. It parses from its [name](Assumption::NAMES).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Assumption {
    /// A write follows the version that its transaction has read.
    WritesFollowReads,
    /// Each client sees the versions of a key in their order.
    SequentialKeys,
    /// The versions of a key follow real time.
    LinearizableKeys,
    /// The versions follow the [order of commits](Transaction::commit) that the database reports.
    CommitOrder,
    /// Every key starts empty, so a value that nobody wrote is garbage.
    EmptyStart,
}

impl Assumption {
    /// Each assumption with its name.
    pub const NAMES: &[(&str, Assumption)] = &[
        ("wfr-keys", Assumption::WritesFollowReads),
        ("sequential-keys", Assumption::SequentialKeys),
        ("linearizable-keys", Assumption::LinearizableKeys),
        ("commit-order", Assumption::CommitOrder),
        ("empty-start", Assumption::EmptyStart),
    ];
}

impl FromStr for Assumption {
    type Err = String;

    fn from_str(word: &str) -> Result<Assumption, String> {
        let found = Assumption::NAMES.iter().find(|(name, _)| *name == word);
        found.map(|(_, assumption)| *assumption).ok_or_else(|| {
            let names = listing(Assumption::NAMES.iter().map(|(name, _)| (*name).to_owned()));
            format!("unknown assumption {word:?}; the assumptions are {names}")
        })
    }
}

/// What one transaction did to one key, as others can see it.
struct Visit<'a> {
    index: u32,
    head: &'a Transaction,
    /// The versions that it read before it wrote. [`NONE`] is `nil`.
    read: Vec<u32>,
    written: Option<u32>,
}

impl Visit<'_> {
    fn first(&self) -> u32 {
        self.read.first().copied().or(self.written).unwrap_or(NONE)
    }

    fn last(&self) -> u32 {
        self.written.or(self.read.last().copied()).unwrap_or(NONE)
    }
}

/// An older and a newer version, and the transactions that show that.
type Pair = ((u32, u32), [u32; 2]);

/// Returns the pairs of an older and a newer version, sorted. A key whose order is cyclic has none.
pub(crate) fn infer(
    history: &History,
    assumptions: &[Assumption],
    findings: &mut Findings,
) -> Vec<(u32, u32)> {
    let mut pairs: Vec<Pair> = Vec::new();
    if assumptions.iter().all(|assumption| *assumption == Assumption::EmptyStart) {
        return Vec::new();
    }
    for visits in &mut visits(history) {
        for assumption in assumptions {
            match assumption {
                Assumption::WritesFollowReads => pairs.extend(visits.iter().flat_map(updates)),
                Assumption::SequentialKeys => by_process(visits, &mut pairs),
                Assumption::LinearizableKeys => by_time(visits, &mut pairs),
                Assumption::CommitOrder => by_commit(visits, &mut pairs),
                Assumption::EmptyStart => {}
            }
        }
    }
    pairs.retain(|((older, newer), _)| older != newer && *older != NONE);
    pairs.sort_unstable();
    pairs.dedup_by_key(|pair| pair.0);
    let is_cyclic = cyclic_keys(history, &pairs, findings);
    let pairs = pairs.into_iter().map(|pair| pair.0);
    pairs.filter(|(older, _)| !is_cyclic[history.versions[*older as usize].key as usize]).collect()
}

/// Returns the visits of each key.
fn visits(history: &History) -> Vec<Vec<Visit<'_>>> {
    let mut keys: Vec<Vec<Visit<'_>>> = history.keys.iter().map(|_| Vec::new()).collect();
    for (index, head) in (0..).zip(history.heads()) {
        let steps = history.steps_of(index).map(|(_, step)| step);
        for step in steps.filter(|step| step.target != NONE && head.outcome != Outcome::Aborted) {
            let visits = &mut keys[step.key as usize];
            if visits.last().is_none_or(|last| last.index != index) {
                visits.push(Visit { index, head, read: Vec::new(), written: None });
            }
            let visit = visits.last_mut().expect("it was just added");
            if step.is_write {
                visit.written = Some(step.target);
            } else if visit.written.is_none() {
                visit.read.push(history.states[step.target as usize].version);
            }
        }
    }
    keys
}

fn updates(visit: &Visit<'_>) -> impl Iterator<Item = Pair> {
    visit.read.iter().filter_map(|read| Some(((*read, visit.written?), [visit.index; 2])))
}

fn in_order(earlier: &Visit<'_>, later: &Visit<'_>) -> Pair {
    ((earlier.last(), later.first()), [earlier.index, later.index])
}

fn by_process(visits: &[Visit<'_>], pairs: &mut Vec<Pair>) {
    let mut latest: BTreeMap<u64, &Visit<'_>> = BTreeMap::new();
    for visit in visits {
        pairs.extend(latest.get(&visit.head.process).map(|earlier| in_order(earlier, visit)));
        if visit.head.outcome == Outcome::Committed {
            latest.insert(visit.head.process, visit);
        }
    }
}

/// Links each visit only to the latest commits. Those overlap, so there are no more of them than clients.
fn by_time(visits: &[Visit<'_>], pairs: &mut Vec<Pair>) {
    let mut events = Vec::new();
    for visit in visits {
        let Some(call) = visit.head.call else { continue };
        events.push((call, false, visit));
        events.extend((visit.head.outcome == Outcome::Committed).then_some((
            visit.head.end,
            true,
            visit,
        )));
    }
    events.sort_by_key(|(time, is_end, _)| (*time, *is_end));
    let mut latest: Vec<&Visit<'_>> = Vec::new();
    for (_, is_end, visit) in events {
        if is_end {
            latest.retain(|other| Some(other.head.end) >= visit.head.call);
            latest.push(visit);
        } else {
            pairs.extend(latest.iter().map(|earlier| in_order(earlier, visit)));
        }
    }
}

fn by_commit(visits: &[Visit<'_>], pairs: &mut Vec<Pair>) {
    let mut writes: Vec<(i64, u32, u32)> = visits
        .iter()
        .filter_map(|visit| Some((visit.head.commit?, visit.written?, visit.index)))
        .collect();
    writes.sort_unstable();
    let ordered = writes.windows(2).filter(|pair| pair[0].0 < pair[1].0);
    pairs.extend(ordered.map(|pair| ((pair[0].1, pair[1].1), [pair[0].2, pair[1].2])));
}

/// Reports a cycle of versions, and returns for each key whether it has one.
fn cyclic_keys(history: &History, pairs: &[Pair], findings: &mut Findings) -> Vec<bool> {
    let mut graph = Builder::new(history.versions.len());
    for ((older, newer), _) in pairs.iter().filter(|((_, newer), _)| *newer != NONE) {
        graph.add(*older, *newer, Dependency::WriteWrite, NONE);
    }
    let components = graph.finish().components(&|bit, _| Some(bit));
    let component = |version| components[vertex(version, false)];
    let on_cycles = pairs.iter().filter(|((older, newer), _)| {
        *newer == NONE || component(*older) != NONE && component(*older) == component(*newer)
    });
    let mut is_cyclic = vec![false; history.keys.len()];
    for ((older, _), _) in on_cycles.clone() {
        let key = history.versions[*older as usize].key;
        is_cyclic[key as usize] = true;
        findings.add_direct(Kind::CyclicVersions, || {
            let related = on_cycles.clone().filter(|((other, _), _)| {
                other == older
                    || component(*older) != NONE && component(*other) == component(*older)
            });
            describe_cycle(history, key, &related.collect::<Vec<_>>())
        });
    }
    is_cyclic
}

fn describe_cycle(history: &History, key: u32, pairs: &[&Pair]) -> Anomaly {
    const CITED: usize = 8;
    let ids = |pair: &Pair| pair.1.map(|index| history.head(index).id);
    let clause = |pair: &&Pair| {
        let [older, newer] = [pair.0.0, pair.0.1].map(|version| history.value_text(version));
        match ids(pair) {
            [first, second] if first == second => format!("{older} before {newer} (T{first})"),
            [first, second] => format!("{older} before {newer} (T{first} and T{second})"),
        }
    };
    let has_nil = pairs.iter().any(|pair| pair.0.1 == NONE);
    let summary = format!(
        "the assumptions give key {} no order, because they put {}{}",
        history.key_text(key),
        listing(pairs.iter().map(clause)),
        if has_nil { ", although nil comes first" } else { "" }
    );
    let mut transactions: Vec<u64> = pairs.iter().take(CITED).flat_map(|pair| ids(pair)).collect();
    transactions.sort_unstable();
    transactions.dedup();
    Anomaly::new(summary, transactions)
}
