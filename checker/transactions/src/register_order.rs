//! The rules for the order of a register's versions, which a read does not reveal. The user may assume each, and a level
//! may [imply](crate::implied_order) it.

use std::collections::BTreeMap;
use std::str::FromStr;

use crate::graph::{Builder, Dependency, vertex};
use crate::history::{History, NONE};
use crate::level::AnomalyKind;
use crate::report::{Anomaly, Findings, listing};
use crate::{Model, Outcome, Transaction};

/// What the user grants about the versions of a register. It parses from its [name](Assumption::NAMES).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
pub(crate) struct Visit<'a> {
    pub(crate) index: u32,
    head: &'a Transaction,
    /// The versions that it read before it wrote. [`NONE`] is `nil`.
    pub(crate) read: Vec<u32>,
    pub(crate) written: Option<u32>,
}

impl Visit<'_> {
    fn first(&self) -> u32 {
        self.read.first().copied().or(self.written).unwrap_or(NONE)
    }

    pub(crate) fn last(&self) -> u32 {
        self.written.or(self.read.last().copied()).unwrap_or(NONE)
    }

    pub(crate) fn before(&self, later: &Visit<'_>, link: Link) -> Pair {
        Pair { versions: (self.last(), later.first()), shown_by: [self.index, later.index], link }
    }
}

/// An older and a newer version.
#[derive(Clone, Copy)]
pub(crate) struct Pair {
    pub(crate) versions: (u32, u32),
    /// The transactions that read or wrote them.
    pub(crate) shown_by: [u32; 2],
    pub(crate) link: Link,
}

/// What puts the two transactions of a pair in order.
#[derive(Clone, Copy)]
pub(crate) enum Link {
    /// They are the same.
    Update,
    Process,
    Realtime,
    Commit,
    /// The graph has a path between them.
    Path,
}

/// Returns the pairs that the assumptions give, sorted. A key whose order is cyclic has none.
pub(crate) fn assumed(
    history: &History,
    assumptions: &[Assumption],
    findings: &mut Findings,
) -> Vec<Pair> {
    let mut pairs: Vec<Pair> = Vec::new();
    let has_none = assumptions.iter().all(|assumption| *assumption == Assumption::EmptyStart);
    if has_none || history.model != Model::RwRegister {
        return pairs;
    }
    for visits in &visits(history) {
        for assumption in assumptions {
            match assumption {
                Assumption::WritesFollowReads => by_updates(visits, &mut pairs),
                Assumption::SequentialKeys => by_process(visits, &mut pairs),
                Assumption::LinearizableKeys => by_time(visits, &mut pairs),
                Assumption::CommitOrder => by_commit(visits, &mut pairs),
                Assumption::EmptyStart => {}
            }
        }
    }
    sort(&mut pairs);
    let is_cyclic = cyclic_keys(history, &pairs, findings);
    pairs.retain(|pair| !is_cyclic[history.versions[pair.versions.0 as usize].key as usize]);
    pairs
}

/// Keeps the first of equal pairs, and drops those that say nothing.
pub(crate) fn sort(pairs: &mut Vec<Pair>) {
    pairs.retain(|Pair { versions: (older, newer), .. }| older != newer && *older != NONE);
    pairs.sort_by_key(|pair| pair.versions);
    pairs.dedup_by_key(|pair| pair.versions);
}

/// Returns the visits of each key. Those of a list have only the appends that no read showed.
pub(crate) fn visits(history: &History) -> Vec<Vec<Visit<'_>>> {
    let mut keys: Vec<Vec<Visit<'_>>> = history.keys.iter().map(|_| Vec::new()).collect();
    for (index, head) in (0..).zip(history.heads()) {
        let steps = history.steps_of(index).map(|(_, step)| step);
        let steps = steps.filter(|step| match history.model {
            Model::ListAppend => {
                step.is_write && history.versions[step.target as usize].last_read == NONE
            }
            Model::RwRegister => step.target != NONE,
        });
        for step in steps.filter(|_| head.outcome != Outcome::Aborted) {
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

pub(crate) fn by_updates(visits: &[Visit<'_>], pairs: &mut Vec<Pair>) {
    for Visit { index, read, written, .. } in visits {
        pairs.extend(read.iter().filter_map(|read| {
            Some(Pair { versions: (*read, (*written)?), shown_by: [*index; 2], link: Link::Update })
        }));
    }
}

pub(crate) fn by_process(visits: &[Visit<'_>], pairs: &mut Vec<Pair>) {
    let mut latest: BTreeMap<u64, &Visit<'_>> = BTreeMap::new();
    for visit in visits {
        let earlier = latest.get(&visit.head.process).filter(|it| visit.head.may_follow(it.head));
        pairs.extend(earlier.map(|earlier| earlier.before(visit, Link::Process)));
        if visit.head.outcome == Outcome::Committed {
            latest.insert(visit.head.process, visit);
        }
    }
}

/// Links each visit only to the latest commits. Those overlap, so there are no more of them than clients.
pub(crate) fn by_time(visits: &[Visit<'_>], pairs: &mut Vec<Pair>) {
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
            pairs.extend(latest.iter().map(|earlier| earlier.before(visit, Link::Realtime)));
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
    pairs.extend(ordered.map(|pair| Pair {
        versions: (pair[0].1, pair[1].1),
        shown_by: [pair[0].2, pair[1].2],
        link: Link::Commit,
    }));
}

/// Reports a cycle of versions, and returns for each key whether it has one.
fn cyclic_keys(history: &History, pairs: &[Pair], findings: &mut Findings) -> Vec<bool> {
    let mut graph = Builder::new(history.versions.len());
    for (older, newer) in pairs.iter().map(|pair| pair.versions).filter(|it| it.1 != NONE) {
        graph.add(older, newer, Dependency::WriteWrite, NONE);
    }
    let components = graph.finish().components(&|bit, _| Some(bit));
    let component = |version| components[vertex(version, false)];
    let on_cycles = pairs.iter().filter(|Pair { versions: (older, newer), .. }| {
        *newer == NONE || component(*older) != NONE && component(*older) == component(*newer)
    });
    let mut is_cyclic = vec![false; history.keys.len()];
    for Pair { versions: (older, _), .. } in on_cycles.clone() {
        let key = history.versions[*older as usize].key;
        is_cyclic[key as usize] = true;
        findings.add_direct(AnomalyKind::CyclicVersions, || {
            let related = on_cycles.clone().filter(|Pair { versions: (other, _), .. }| {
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
    let ids = |pair: &Pair| pair.shown_by.map(|index| history.head(index).id);
    let clause = |pair: &&Pair| {
        let [older, newer] =
            [pair.versions.0, pair.versions.1].map(|version| history.value_text(version));
        match ids(pair) {
            [first, second] if first == second => format!("{older} before {newer} (T{first})"),
            [first, second] => format!("{older} before {newer} (T{first} and T{second})"),
        }
    };
    let has_nil = pairs.iter().any(|pair| pair.versions.1 == NONE);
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
