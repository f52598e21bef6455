//! Derives the dependencies between transactions, from the order of each key's versions and from time.
//!
//! A transaction of unknown outcome gets edges like any other. One leaves it only if a read has shown its write, so it
//! is on a cycle only if it took effect.

use std::collections::{BTreeMap, BTreeSet};

use crate::graph::Dependency::{Onward, Process, ReadWrite, Realtime, WriteRead, WriteWrite};
use crate::graph::{Builder, Graph};
use crate::history::{History, NONE};
use crate::level::Order;
use crate::register_order::Pair;
use crate::{Model, Outcome};

/// `pairs` has what is known of the order of a register's versions, or of the unread appends to a list. It is sorted.
pub(crate) fn graph(history: &History, order: Order, pairs: &[Pair]) -> Graph {
    let mut graph = Builder::new(history.entries.len());
    let readers = Readers::new(history);
    for &(state, reader) in &readers.0 {
        if let Some(writer) = history.writer(history.states[state as usize].version) {
            graph.add(writer, reader, WriteRead, history.states[state as usize].version);
        }
    }
    match history.model {
        Model::ListAppend => lists(history, &readers, pairs, &mut graph),
        Model::RwRegister => registers(history, &readers, pairs, &mut graph),
    }
    if order >= Order::Process {
        processes(history, &mut graph);
    }
    if order == Order::Realtime {
        realtime(history, &mut graph);
    }
    graph.finish()
}

/// Each state with each transaction that read it, sorted. A register's reads after its own write do not count.
struct Readers(Vec<(u32, u32)>);

impl Readers {
    fn new(history: &History) -> Readers {
        let mut pairs = Vec::new();
        for (reader, _) in history.committed() {
            let mut overwritten = BTreeSet::new();
            for (_, step) in history.steps_of(reader) {
                if !step.is_write && !overwritten.contains(&step.key) {
                    pairs.push((step.target, reader));
                } else if history.model == Model::RwRegister {
                    overwritten.insert(step.key);
                }
            }
        }
        pairs.sort_unstable();
        pairs.dedup();
        Readers(pairs)
    }

    fn has(&self, state: u32) -> bool {
        self.0.binary_search_by_key(&state, |pair| pair.0).is_ok()
    }

    fn of(&self, state: u32) -> Vec<u32> {
        let rest = &self.0[self.0.partition_point(|pair| pair.0 < state)..];
        rest.iter().take_while(|pair| pair.0 == state).map(|pair| pair.1).collect()
    }
}

/// Returns the transactions that may have written any of these versions, sorted.
pub(crate) fn writers(history: &History, versions: impl Iterator<Item = u32>) -> Vec<u32> {
    let mut writers: Vec<u32> = versions.filter_map(|version| history.writer(version)).collect();
    writers.sort_unstable();
    writers.dedup();
    writers
}

/// The longest read of a list gives the order of its versions. The appends that no read showed follow those.
fn lists(history: &History, readers: &Readers, pairs: &[Pair], graph: &mut Builder) {
    for (older, newer) in pairs.iter().map(|pair| pair.versions) {
        let [from, to] = [older, newer].map(|version| history.writer(version));
        graph.connect(from.as_slice(), to.as_slice(), WriteWrite, older);
    }
    for key in &history.keys {
        let versions = key.versions.values().copied();
        let unread =
            versions.filter(|version| history.versions[*version as usize].last_read == NONE);
        let mut next = writers(history, unread);
        for (index, state) in history.ancestry(key.longest) {
            graph.connect(&readers.of(index), &next, ReadWrite, index);
            if let Some(writer) = history.writer(state.version) {
                graph.connect(&[writer], &next, WriteWrite, state.version);
                next = vec![writer];
            }
        }
        graph.connect(&readers.of(key.root), &next, ReadWrite, key.root);
    }
}

/// A key starts with `nil`, or with a value that nobody wrote. That precedes all other versions.
fn registers(history: &History, readers: &Readers, pairs: &[Pair], graph: &mut Builder) {
    let mut states = vec![NONE; history.versions.len()];
    let mut starts: Vec<u32> = history.keys.iter().map(|key| key.root).collect();
    for (index, state) in (0..).zip(&history.states).filter(|(_, state)| state.version != NONE) {
        states[state.version as usize] = index;
        let key = history.versions[state.version as usize].key as usize;
        if history.is_unwritten(state) && !readers.has(starts[key]) {
            starts[key] = index;
        }
    }
    for (key, start) in history.keys.iter().zip(starts) {
        let all = writers(history, key.versions.values().copied());
        graph.connect(&readers.of(start), &all, ReadWrite, start);
    }
    for pairs in pairs.chunk_by(|one, other| one.versions.0 == other.versions.0) {
        let version = pairs[0].versions.0;
        let next = writers(history, pairs.iter().map(|pair| pair.versions.1));
        let state = states[version as usize];
        graph.connect(history.writer(version).as_slice(), &next, WriteWrite, version);
        graph.connect(&readers.of(state), &next, ReadWrite, state);
    }
}

fn processes(history: &History, graph: &mut Builder) {
    let mut latest: BTreeMap<u64, u32> = BTreeMap::new();
    for (index, head) in (0..).zip(history.heads()) {
        if let Some(&previous) = latest.get(&head.process)
            && head.outcome != Outcome::Aborted
            && head.may_follow(history.head(previous))
        {
            graph.add(previous, index, Process, NONE);
        }
        if head.outcome == Outcome::Committed {
            latest.insert(head.process, index);
        }
    }
}

/// Each commit leads to a chain of hubs, and each later call leaves from it.
fn realtime(history: &History, graph: &mut Builder) {
    let mut events = Vec::new();
    for (index, head) in (0..).zip(history.heads()) {
        let Some(call) = head.call.filter(|_| head.outcome != Outcome::Aborted) else { continue };
        events.push((call, false, index));
        events.extend((head.outcome == Outcome::Committed).then_some((head.end, true, index)));
    }
    events.sort_unstable();
    let mut latest = None;
    for group in events.chunk_by(|one, other| one.1 == other.1) {
        let transactions = group.iter().map(|event| event.2);
        if group[0].1 {
            let hub = graph.hub([]);
            transactions.for_each(|committed| graph.add(committed, hub, Realtime, NONE));
            if let Some(previous) = latest.replace(hub) {
                graph.add(previous, hub, Onward, NONE);
            }
        } else if let Some(hub) = latest {
            transactions.for_each(|called| graph.add(hub, called, Onward, NONE));
        }
    }
}
