//! Finds a short cycle of each kind that a level forbids.
//!
//! Strongly connected components decide in linear time whether there is one. Only `G-single` needs a search for that,
//! and only `consistent-view` forbids it without also forbidding `G-nonadjacent`.

use std::collections::VecDeque;

use crate::Level;
use crate::graph::{Arc, Dependency, Graph, Rule, Vertex, vertex};
use crate::history::NONE;
use crate::level::{AnomalyKind, Order};

/// A search for a shorter cycle visits this many edges, and two more for each edge of the graph.
const SHORTENING_STEPS: usize = 1_000_000;
/// A search on which the verdict depends visits this many times more.
const DECIDING_FACTOR: usize = 50;

pub(crate) struct Cycle {
    pub(crate) kind: AnomalyKind,
    pub(crate) order: Order,
    /// Its edges, each from a transaction to a transaction.
    pub(crate) arcs: Vec<Arc>,
}

pub(crate) struct Search {
    pub(crate) cycles: Vec<Cycle>,
    /// Whether it is certain that it has missed no kind of cycle.
    pub(crate) is_complete: bool,
}

/// Returns the rule of the paths that can form a cycle of this kind, or a worse one. The bit of `G-single` says that
/// the path has an `rw` edge, and that of `G-nonadjacent` that it ends with one.
pub(crate) fn rule(kind: AnomalyKind, order: Order) -> impl Rule {
    move |bit, dependency| match dependency {
        Dependency::WriteRead if kind == AnomalyKind::G0 => None,
        Dependency::Process if order < Order::Process => None,
        Dependency::Realtime if order < Order::Realtime => None,
        Dependency::ReadWrite if kind == AnomalyKind::G2Item => Some(false),
        Dependency::ReadWrite => (kind >= AnomalyKind::GSingle && !bit).then_some(true),
        _ => Some(bit && kind == AnomalyKind::GSingle),
    }
}

fn components(graph: &Graph, kind: AnomalyKind, order: Order) -> Vec<u32> {
    graph.components(&rule(
        if kind == AnomalyKind::GSingle { AnomalyKind::GNonadjacent } else { kind },
        order,
    ))
}

pub(crate) fn search(graph: &Graph, level: Level) -> Search {
    let mut search = Search { cycles: Vec::new(), is_complete: true };
    let kinds = AnomalyKind::CYCLES.into_iter().filter(|kind| level.forbids(*kind, Order::None));
    let widest = kinds.clone().next_back().expect("every level forbids G0");
    if components(graph, widest, level.order).iter().all(|component| *component == NONE) {
        return search;
    }
    for order in Order::ALL.into_iter().filter(|order| *order <= level.order) {
        for kind in kinds.clone() {
            let decides = kind == AnomalyKind::GSingle && kind == widest;
            let (cycle, steps_left) =
                shortest(graph, kind, order, if decides { DECIDING_FACTOR } else { 1 });
            search.cycles.extend(cycle);
            search.is_complete &= !decides || steps_left > 0;
        }
    }
    search
}

/// Returns a short cycle of this kind, or a worse one. In a large graph it may miss a `G-single`.
pub(crate) fn any(graph: &Graph, kind: AnomalyKind, order: Order) -> Option<Cycle> {
    let mut kinds =
        [kind].into_iter().chain((kind == AnomalyKind::GSingle).then_some(AnomalyKind::G1c));
    kinds.find_map(|kind| shortest(graph, kind, order, 1).0)
}

/// Returns the shortest cycle that it finds with `factor` times the usual steps, and the steps that are left.
fn shortest(
    graph: &Graph,
    kind: AnomalyKind,
    order: Order,
    factor: usize,
) -> (Option<Cycle>, usize) {
    let steps_left = factor * (SHORTENING_STEPS + 2 * graph.arcs.len());
    let components = components(graph, kind, order);
    if components.iter().all(|component| *component == NONE) {
        return (None, steps_left);
    }
    let reached = vec![Reached::NEVER; graph.vertices()];
    let mut walker =
        Walker { graph, kind, rule: rule(kind, order), components, reached, steps_left };
    (walker.shortest().map(|arcs| classify(graph, arcs)), walker.steps_left)
}

/// How a search has reached a vertex.
#[derive(Clone, Copy)]
struct Reached {
    start: Vertex,
    length: usize,
    previous: Vertex,
    arc: usize,
}

impl Reached {
    const NEVER: Reached = Reached { start: usize::MAX, length: 0, previous: 0, arc: 0 };
}

struct Walker<'a, R> {
    graph: &'a Graph,
    kind: AnomalyKind,
    rule: R,
    components: Vec<u32>,
    reached: Vec<Reached>,
    steps_left: usize,
}

impl<R: Rule> Walker<'_, R> {
    /// Searches from each transaction in turn, until the steps are used up.
    fn shortest(&mut self) -> Option<Vec<Arc>> {
        let mut best: Option<Vec<Arc>> = None;
        // Every cycle has a transaction that it enters by another edge than `rw`, or ignores the bit.
        for start in (0..self.graph.transactions).map(|node| vertex(node, false)) {
            let limit = best.as_ref().map_or(usize::MAX, Vec::len);
            if self.steps_left == 0 || limit == 2 {
                break;
            }
            if self.components[start] != NONE {
                best = self.cycle_through(start, limit).or(best);
            }
        }
        best
    }

    /// Returns the shortest cycle through `start`, if it has fewer than `limit` edges.
    fn cycle_through(&mut self, start: Vertex, limit: usize) -> Option<Vec<Arc>> {
        let graph = self.graph;
        let is_single = self.kind == AnomalyKind::GSingle;
        let goal = start + usize::from(is_single);
        let component = self.components[start];
        let mut queue = VecDeque::from([(start, 0)]);
        while let Some((from, length)) = queue.pop_front() {
            if from == goal && length > 0 {
                return Some(self.path(start, goal));
            }
            // An edge that leaves a hub adds nothing to the length, so its end goes to the front.
            let is_hub = from / 2 >= graph.transactions as usize;
            let length = length + usize::from(!is_hub);
            if length >= limit {
                continue;
            }
            self.steps_left = self.steps_left.saturating_sub(graph.leaving(from).len());
            for arc in graph.leaving(from) {
                let Some(to) = graph.follow(from, arc, &self.rule) else { continue };
                let is_inside = self.components[to] == component
                    || is_single && self.components[to ^ 1] == component;
                let known = self.reached[to];
                if !is_inside
                    || to == start && is_single
                    || known.start == start && known.length <= length
                {
                    continue;
                }
                self.reached[to] = Reached { start, length, previous: from, arc };
                if is_hub { queue.push_front((to, length)) } else { queue.push_back((to, length)) }
            }
        }
        None
    }

    /// Returns the edges by which `goal` was reached, without the hubs.
    fn path(&self, start: Vertex, goal: Vertex) -> Vec<Arc> {
        let mut arcs = Vec::new();
        let mut current = goal;
        let mut to = (goal / 2) as u32;
        while current != start || arcs.is_empty() {
            let Reached { previous, arc, .. } = self.reached[current];
            let arc = self.graph.arcs[arc];
            if arc.kind != Dependency::Onward {
                arcs.push(Arc { to, ..arc });
                to = arc.from;
            }
            current = previous;
        }
        arcs.reverse();
        arcs
    }
}

fn is_anti(arc: &Arc) -> bool {
    arc.kind == Dependency::ReadWrite
}

/// Cuts a walk that passes a transaction twice down to a cycle, without making two `rw` edges neighbours.
fn simple(mut arcs: Vec<Arc>) -> Vec<Arc> {
    loop {
        let mut positions = std::collections::BTreeMap::new();
        let repeated = (0..arcs.len())
            .find_map(|second| Some((positions.insert(arcs[second].from, second)?, second)));
        let Some((first, second)) = repeated else { return arcs };
        let inner: Vec<Arc> = arcs.drain(first..second).collect();
        if !(is_anti(&inner[0]) && is_anti(&inner[inner.len() - 1])) {
            arcs = inner;
        }
    }
}

fn classify(graph: &Graph, walk: Vec<Arc>) -> Cycle {
    let mut arcs: Vec<Arc> = Vec::new();
    for arc in simple(walk) {
        // Two transactions may be related in several ways. The one that more levels respect counts.
        let parallel = graph.leaving(vertex(arc.from, false)).map(|index| graph.arcs[index]);
        let stronger = parallel.filter(|other| {
            other.to == arc.to
                && other.kind < arc.kind
                && !is_anti(other)
                && (arc.kind <= Dependency::ReadWrite || other.kind != Dependency::WriteRead)
        });
        let arc = stronger.min_by_key(|other| other.kind).unwrap_or(arc);
        match arcs.last_mut() {
            Some(last) if last.kind == Dependency::Process && arc.kind == last.kind => {
                last.to = arc.to;
            }
            _ => arcs.push(arc),
        }
    }
    let first = (0..arcs.len()).min_by_key(|index| arcs[*index].from).unwrap_or(0);
    arcs.rotate_left(first);
    let has = |kind| arcs.iter().any(|arc| arc.kind == kind);
    let mut neighbours = arcs.iter().zip(arcs.iter().cycle().skip(1));
    let kind = match arcs.iter().filter(|arc| is_anti(arc)).count() {
        0 if has(Dependency::WriteRead) => AnomalyKind::G1c,
        0 => AnomalyKind::G0,
        1 => AnomalyKind::GSingle,
        _ if neighbours.any(|(one, next)| is_anti(one) && is_anti(next)) => AnomalyKind::G2Item,
        _ => AnomalyKind::GNonadjacent,
    };
    let order = match (has(Dependency::Realtime), has(Dependency::Process)) {
        (true, _) => Order::Realtime,
        (false, true) => Order::Process,
        (false, false) => Order::None,
    };
    Cycle { kind, order, arcs }
}
