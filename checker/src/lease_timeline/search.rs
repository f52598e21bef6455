//! Orders the events of one lease id, by a breadth-first search of limited width.

use super::event::{Event, LeaseEventKind};
use super::state::{Lease, Optional, State};

/// The width that orders almost every legal timeline.
pub(super) const NARROW: usize = 3;
/// The width at which the search gives up.
pub(super) const WIDE: usize = 256;
/// How many events the search tries as the next one of an order.
const CHOICES_MAX: usize = 32;

/// A partial order. It has applied the events before `next`, except those in `pending`.
#[derive(Clone)]
struct Node {
    next: usize,
    pending: Vec<usize>,
    state: State,
}

/// An event that no order can continue with, and a state in which the search tried.
#[derive(Clone, Debug)]
pub(crate) struct Stuck {
    pub(super) event: Event,
    pub(super) state: State,
}

pub(super) struct Search<'a> {
    /// Sorted by earliest time.
    events: &'a [Event],
    optional: &'a Optional,
    /// At index i: the latest time and slot at which something can precede all events from i on.
    limits: Vec<(u64, i64)>,
    /// Whether the last run left orders out.
    pub(super) is_partial: bool,
    pub(super) steps: u64,
}

impl<'a> Search<'a> {
    pub(super) fn new(events: &'a [Event], optional: &'a Optional) -> Self {
        let mut limits = vec![(u64::MAX, i64::MAX); events.len() + 1];
        for (index, event) in events.iter().enumerate().rev() {
            limits[index] = before(limits[index + 1], event);
        }
        Search { events, optional, limits, is_partial: false, steps: 0 }
    }

    /// Returns the states in which the events can end.
    pub(super) fn run(&mut self, starts: &[State], width: usize) -> Result<Vec<State>, Box<Stuck>> {
        self.is_partial = false;
        let start = |state: &State| Node { next: 0, pending: Vec::new(), state: state.clone() };
        let mut layer: Vec<Node> = starts.iter().map(start).collect();
        let mut found = Vec::new();
        for _ in self.events {
            for node in &layer {
                self.expand(node, &mut found);
            }
            if found.is_empty() {
                return Err(Box::new(self.stuck(&layer[0])));
            }
            self.steps += found.len() as u64;
            found.sort_by_key(|node| node.state.cost());
            layer.clear();
            for node in found.drain(..) {
                let covers = |it: &Node| {
                    it.next == node.next
                        && it.state.covers(&node.state)
                        && it.pending == node.pending
                };
                if layer.iter().any(covers) {
                    continue;
                }
                if layer.len() == width {
                    self.is_partial = true;
                    break;
                }
                layer.push(node);
            }
        }
        Ok(layer.into_iter().map(|node| node.state).collect())
    }

    /// Returns the latest time of the next step, and the remaining events that can have begun by then, each with
    /// whether the slots let it be next.
    fn open<'n>(
        &self,
        node: &'n Node,
    ) -> (u64, impl Iterator<Item = (usize, bool)> + Clone + use<'a, 'n>) {
        let (events, pending) = (self.events, node.pending.iter().copied());
        let (now_ns, slot) =
            pending.clone().map(|index| &events[index]).fold(self.limits[node.next], before);
        let open = pending.chain(node.next..events.len());
        let open = open.take_while(move |index| events[*index].from_ns <= now_ns);
        (now_ns, open.map(move |index| (index, events[index].low <= slot)))
    }

    fn expand(&mut self, node: &Node, found: &mut Vec<Node>) {
        let events = self.events;
        let (now_ns, open) = self.open(node);
        let mut enabled =
            open.clone().filter_map(|(index, is_enabled)| is_enabled.then_some(index));
        let after = |index: usize, state| {
            let pending = node.pending.iter().copied().filter(|it| *it != index);
            let pending = pending.chain(node.next..index).collect();
            Node { next: node.next.max(index + 1), pending, state }
        };
        // An event that changes nothing is never better placed later.
        if let Some(index) = enabled.clone().find(|index| node.state.satisfies(&events[*index])) {
            return found.push(after(index, node.state.clone()));
        }
        let has_revocation = |revision| {
            let mut open = open.clone().map(|(index, _)| &events[index]);
            open.any(|event| event.kind == LeaseEventKind::Revoke && event.revision() == revision)
        };
        for index in enabled.by_ref().take(CHOICES_MAX) {
            node.state.step(&events[index], now_ns, self.optional, |state| match state.lease {
                Lease::Revoking { revision, .. } if !has_revocation(revision) => {}
                _ => found.push(after(index, state)),
            });
        }
        self.is_partial |= enabled.next().is_some();
    }

    fn stuck(&self, node: &Node) -> Stuck {
        let left = node.pending.iter().copied().chain(node.next..self.events.len());
        let event = left.map(|index| self.events[index]).min_by_key(|it| (it.by_ns, it.high));
        Stuck { event: event.expect("an event is left"), state: node.state.clone() }
    }
}

fn before((now_ns, slot): (u64, i64), event: &Event) -> (u64, i64) {
    (now_ns.min(event.by_ns), slot.min(event.high))
}
