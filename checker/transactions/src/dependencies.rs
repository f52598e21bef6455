//! Derives the dependencies between transactions, from the order of each key's versions and from time.
//!
//! A transaction of unknown outcome gets edges like any other. One leaves it only if a read has shown its write, so it
//! is on a cycle only if it took effect.

use std::collections::{BTreeMap, BTreeSet};

use crate::graph::Dependency::{Onward, Process, ReadWrite, Realtime, WriteRead, WriteWrite};
use crate::graph::{Builder, Graph};
use crate::history::{History, NONE};
use crate::level::Order;
use crate::report::Findings;
use crate::{Model, Options, Outcome, register_order};

pub(crate) fn graph(history: &History, options: &Options, findings: &mut Findings) -> Graph {
    let mut graph = Builder::new(history.entries.len());
    let readers = Readers::new(history);
    for &(state, reader) in &readers.0 {
        if let Some(writer) = history.writer(history.states[state as usize].version) {
            graph.add(writer, reader, WriteRead, history.states[state as usize].version);
        }
    }
    match history.model {
        Model::ListAppend => lists(history, &readers, &mut graph),
        Model::RwRegister => {
            let order = register_order::infer(history, &options.assumptions, findings);
            registers(history, &readers, &order, &mut graph);
        }
    }
    if options.level.order >= Order::Process {
        processes(history, &mut graph);
    }
    if options.level.order == Order::Realtime {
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

    fn of(&self, state: u32) -> Vec<u32> {
        let rest = &self.0[self.0.partition_point(|pair| pair.0 < state)..];
        rest.iter().take_while(|pair| pair.0 == state).map(|pair| pair.1).collect()
    }
}

/// Returns the transactions that may have written any of these versions, sorted.
fn writers(history: &History, versions: impl Iterator<Item = u32>) -> Vec<u32> {
    let mut writers: Vec<u32> = versions.filter_map(|version| history.writer(version)).collect();
    writers.sort_unstable();
    writers.dedup();
    writers
}

/// The longest read of a list gives the order of its versions. The appends that no read showed follow those.
fn lists(history: &History, readers: &Readers, graph: &mut Builder) {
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

/// `order` has the pairs of versions of which the first is known to be older, sorted. `nil` precedes them all.
fn registers(history: &History, readers: &Readers, order: &[(u32, u32)], graph: &mut Builder) {
    for key in &history.keys {
        let all = writers(history, key.versions.values().copied());
        graph.connect(&readers.of(key.root), &all, ReadWrite, key.root);
    }
    let mut states = vec![NONE; history.versions.len()];
    for (index, state) in (0..).zip(&history.states).filter(|(_, state)| state.version != NONE) {
        states[state.version as usize] = index;
    }
    for pairs in order.chunk_by(|one, other| one.0 == other.0) {
        let version = pairs[0].0;
        let next = writers(history, pairs.iter().map(|pair| pair.1));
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
            && head.call.is_none_or(|call| history.head(previous).end < call)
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
