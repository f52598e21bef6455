//! The graph of dependencies, and its strongly connected components.
//!
//! The first nodes are the transactions. The others are *hubs*, which connect many transactions to many others with a
//! linear number of edges. A path through hubs counts as one edge, of the kind with which it entered them.

use std::ops::Range;

use crate::history::NONE;

/// The kind of an edge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Dependency {
    WriteWrite,
    WriteRead,
    ReadWrite,
    Process,
    Realtime,
    /// An edge that leaves a hub.
    Onward,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Arc {
    pub(crate) from: u32,
    pub(crate) to: u32,
    pub(crate) kind: Dependency,
    /// The version that `from` wrote, the state that it read, or [`NONE`].
    pub(crate) subject: u32,
}

pub(crate) struct Builder {
    transactions: u32,
    nodes: u32,
    arcs: Vec<Arc>,
}

impl Builder {
    pub(crate) fn new(transactions: usize) -> Builder {
        Builder { transactions: transactions as u32, nodes: transactions as u32, arcs: Vec::new() }
    }

    pub(crate) fn add(&mut self, from: u32, to: u32, kind: Dependency, subject: u32) {
        if from != to {
            self.arcs.push(Arc { from, to, kind, subject });
        }
    }

    /// Returns a new hub that leads to `targets`.
    pub(crate) fn hub(&mut self, targets: impl IntoIterator<Item = u32>) -> u32 {
        let hub = self.nodes;
        self.nodes += 1;
        for target in targets {
            self.add(hub, target, Dependency::Onward, NONE);
        }
        hub
    }

    /// Connects each source to each target but itself. `targets` is sorted.
    pub(crate) fn connect(
        &mut self,
        sources: &[u32],
        targets: &[u32],
        kind: Dependency,
        subject: u32,
    ) {
        if sources.len().min(targets.len()) <= 4 {
            for source in sources {
                for target in targets {
                    self.add(*source, *target, kind, subject);
                }
            }
            return;
        }
        let up_to = self.chain(targets.iter());
        let mut starting_at = self.chain(targets.iter().rev());
        starting_at.reverse();
        for source in sources {
            let hubs = match targets.binary_search(source) {
                Ok(own) => [up_to[..own].last(), starting_at.get(own + 1)],
                Err(_) => [up_to.last(), None],
            };
            for hub in hubs.into_iter().flatten() {
                self.add(*source, *hub, kind, subject);
            }
        }
    }

    /// Returns a hub for each target, which leads to it and to all before it.
    fn chain<'a>(&mut self, targets: impl Iterator<Item = &'a u32>) -> Vec<u32> {
        let mut hubs: Vec<u32> = Vec::new();
        for target in targets {
            hubs.push(self.hub(hubs.last().copied().into_iter().chain([*target])));
        }
        hubs
    }

    pub(crate) fn finish(self) -> Graph {
        let mut starts = vec![0_usize; self.nodes as usize + 1];
        for arc in &self.arcs {
            starts[arc.from as usize] += 1;
        }
        let mut total = 0;
        for start in &mut starts {
            total += *start;
            *start = total;
        }
        let mut arcs = self.arcs.clone();
        for arc in self.arcs.into_iter().rev() {
            starts[arc.from as usize] -= 1;
            arcs[starts[arc.from as usize]] = arc;
        }
        Graph { transactions: self.transactions, starts, arcs }
    }
}

pub(crate) struct Graph {
    pub(crate) transactions: u32,
    /// Where the edges of each node begin.
    starts: Vec<usize>,
    pub(crate) arcs: Vec<Arc>,
}

/// A node, with one bit that a search keeps about the path to it.
pub(crate) type Vertex = usize;

pub(crate) fn vertex(node: u32, bit: bool) -> Vertex {
    2 * node as usize + usize::from(bit)
}

/// Says whether a path with this bit may take an edge, and gives its bit afterwards.
pub(crate) trait Rule: Fn(bool, Dependency) -> Option<bool> {}

impl<F: Fn(bool, Dependency) -> Option<bool>> Rule for F {}

impl Graph {
    pub(crate) fn vertices(&self) -> usize {
        2 * (self.starts.len() - 1)
    }

    /// Returns the indexes of a vertex's edges.
    pub(crate) fn leaving(&self, vertex: Vertex) -> Range<usize> {
        self.starts[vertex / 2]..self.starts[vertex / 2 + 1]
    }

    pub(crate) fn follow(&self, from: Vertex, arc: usize, rule: &impl Rule) -> Option<Vertex> {
        let Arc { to, kind, .. } = self.arcs[arc];
        let bit = from % 2 == 1;
        let bit = if kind == Dependency::Onward { bit } else { rule(bit, kind)? };
        Some(vertex(to, bit))
    }

    /// Returns the strongly connected component of each vertex that is on a cycle, and [`NONE`] for the others.
    ///
    /// This is Tarjan's algorithm, with its own stack.
    pub(crate) fn components(&self, rule: &impl Rule) -> Vec<u32> {
        const DONE: u32 = u32::MAX;
        let mut components = vec![NONE; self.vertices()];
        let mut lowest = vec![0; self.vertices()];
        let mut visited = 0;
        let mut open = Vec::new();
        let mut path: Vec<(Vertex, u32, Range<usize>)> = Vec::new();
        for root in (0..self.transactions).map(|node| vertex(node, false)) {
            let mut next = (lowest[root] == 0).then_some(root);
            loop {
                if let Some(entered) = next.take() {
                    visited += 1;
                    lowest[entered] = visited;
                    open.push(entered);
                    path.push((entered, visited, self.leaving(entered)));
                }
                let Some((current, number, arcs)) = path.last_mut() else { break };
                let current = *current;
                if let Some(arc) = arcs.next() {
                    match self.follow(current, arc, rule) {
                        Some(to) if lowest[to] == 0 => next = Some(to),
                        Some(to) => lowest[current] = lowest[current].min(lowest[to]),
                        None => {}
                    }
                    continue;
                }
                if lowest[current] == *number {
                    let first = open.iter().rposition(|open| *open == current).expect("it is open");
                    let component = if first + 1 < open.len() { *number } else { NONE };
                    for member in open.drain(first..) {
                        lowest[member] = DONE;
                        components[member] = component;
                    }
                }
                path.pop();
                if let Some((parent, ..)) = path.last() {
                    lowest[*parent] = lowest[*parent].min(lowest[current]);
                }
            }
        }
        components
    }
}
