//! Which transactions lead to which, among those that are close to each other.
//!
//! The transactions are numbered in a topological order that follows time where it can. A path between two of them
//! passes only those in between, so one word for each has all its recent ancestors.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::graph::{Graph, Rule, Vertex};

/// A set of the positions just before `end`. The lowest bit stands for the last of them.
#[derive(Clone, Copy, Default)]
struct Window {
    end: u32,
    bits: u128,
}

impl Window {
    /// Returns the bits as they are in a window with a later end.
    fn at(self, end: u32) -> u128 {
        self.bits.checked_shl(end - self.end).unwrap_or(0)
    }
}

pub(crate) struct Reach {
    /// The ancestors of each vertex. The window of a transaction ends at its own position.
    windows: Vec<Window>,
}

impl Reach {
    /// `rule` must allow no cycle. Without `has_bit`, it never sets the bit. `time` has each transaction's.
    pub(crate) fn new(
        graph: &Graph,
        rule: &impl Rule,
        has_bit: bool,
        time: impl Fn(u32) -> u64,
    ) -> Reach {
        let vertices = (0..graph.vertices()).step_by(if has_bit { 1 } else { 2 });
        let successors =
            |from: Vertex| graph.leaving(from).filter_map(move |arc| graph.follow(from, arc, rule));
        let mut waiting = vec![0_u32; graph.vertices()];
        for to in vertices.clone().flat_map(successors) {
            waiting[to] += 1;
        }
        // A hub has no time and no position, and goes first.
        let entry = |vertex: Vertex| {
            let node = (vertex / 2) as u32;
            Reverse(((node < graph.transactions).then(|| time(node)), vertex))
        };
        let mut ready: BinaryHeap<_> = vertices.filter(|it| waiting[*it] == 0).map(entry).collect();
        let mut windows = vec![Window::default(); graph.vertices()];
        let mut end = 0;
        while let Some(Reverse((time, from))) = ready.pop() {
            let mut bits = windows[from].at(end);
            windows[from] = Window { end, bits };
            if time.is_some() {
                (end, bits) = (end + 1, bits << 1 | 1);
            }
            for to in successors(from) {
                windows[to] = Window { end, bits: windows[to].at(end) | bits };
                waiting[to] -= 1;
                ready.extend((waiting[to] == 0).then(|| entry(to)));
            }
        }
        debug_assert!(waiting.iter().all(|count| *count == 0));
        Reach { windows }
    }

    pub(crate) fn position(&self, transaction: Vertex) -> u32 {
        self.windows[transaction].end
    }

    /// Returns the candidates that lead to `target`, apart from those that lead to another one that does. The
    /// candidates are sorted by position.
    pub(crate) fn nearest<'a, T>(
        &'a self,
        candidates: &'a [(Vertex, T)],
        target: Vertex,
    ) -> impl Iterator<Item = &'a T> {
        let Window { end, mut bits } = self.windows[target];
        let before = candidates.partition_point(|(vertex, _)| self.position(*vertex) < end);
        let found = candidates[..before].iter().rev().map_while(move |(vertex, candidate)| {
            let own = self.windows[*vertex];
            let rest = bits.checked_shr(end - 1 - own.end).filter(|rest| *rest != 0)?;
            let is_ancestor = rest & 1 == 1;
            if is_ancestor {
                bits &= !own.at(end);
            }
            Some(is_ancestor.then_some(candidate))
        });
        found.flatten()
    }
}
