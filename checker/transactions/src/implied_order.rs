//! Finds the anomalies that remain in every order of a register's versions, or of the appends that nobody read.
//!
//! If one order of two versions would close a cycle that the level forbids, a legal history has the other. That gives
//! further edges, which may order further versions. A level that forbids `G-single` implies `wfr-keys` in this way, with
//! `strong-session-` also `sequential-keys`, and with `strong-` also `linearizable-keys`. Those hold at any distance, and
//! other paths count between [nearby](crate::reach) transactions. At a weaker level, an order that is implied would add
//! only edges that follow from the others.

use crate::cycles::{self, Cycle};
use crate::graph::{Graph, Vertex, vertex};
use crate::history::History;
use crate::level::{AnomalyKind, Order};
use crate::reach::Reach;
use crate::register_order::{self, Link, Pair, Visit};
use crate::report::Findings;
use crate::{Level, Model, dependencies, explain};

/// The number of times that the graph is built for one level.
const ROUNDS_MAX: usize = 6;

/// The history must have no other anomaly. `assumed` is the order that the user's assumptions give.
pub(crate) fn check(history: &History, level: Level, assumed: &[Pair], findings: &mut Findings) {
    let kinds = [AnomalyKind::GSingle, AnomalyKind::GNonadjacent, AnomalyKind::G2Item];
    let all = Order::ALL.into_iter().flat_map(|order| kinds.map(|kind| (kind, order)));
    let mut forbidden = all.filter(|(kind, order)| level.forbids(*kind, *order));
    let Some(widest) = forbidden.next_back() else { return };
    // An order of unread appends adds only `ww` edges beside existing paths, which matters only if some cycles are legal.
    if history.model == Model::ListAppend && widest.0 == AnomalyKind::G2Item {
        return;
    }
    let inference = Inference { history, keys: register_order::visits(history), assumed };
    let find = |(kind, order)| Some((kind, order, inference.cycle(kind, order)?));
    let Some(found) = find(widest) else { return };
    // The cycle depends on the level from which the order follows, so the weakest such level gives the name.
    let (kind, order, (cycle, pairs)) = forbidden.find_map(find).unwrap_or(found);
    findings.add(kind, order, || explain::cycle(history, &cycle, &pairs));
}

struct Inference<'a> {
    history: &'a History,
    /// The visits of each key, in the order of their transactions.
    keys: Vec<Vec<Visit<'a>>>,
    assumed: &'a [Pair],
}

impl Inference<'_> {
    /// Returns a cycle that follows if those of this kind and the worse ones are forbidden, with the order of versions.
    fn cycle(&self, kind: AnomalyKind, order: Order) -> Option<(Cycle, Vec<Pair>)> {
        let mut pairs = self.assumed.to_vec();
        for visits in &self.keys {
            register_order::by_updates(visits, &mut pairs);
            match order {
                Order::None => {}
                Order::Process => register_order::by_process(visits, &mut pairs),
                Order::Realtime => {
                    register_order::by_time(visits, &mut pairs);
                    register_order::by_process(visits, &mut pairs);
                }
            }
        }
        self.by_reads(&mut pairs);
        self.tidy(&mut pairs);
        for round in 1.. {
            let graph = dependencies::graph(self.history, order, &pairs);
            if let Some(cycle) = cycles::any(&graph, kind, order) {
                return Some((cycle, pairs));
            }
            let known = pairs.len();
            if round < ROUNDS_MAX {
                self.by_paths(&graph, kind, order, &mut pairs);
                self.tidy(&mut pairs);
            }
            if pairs.len() == known {
                break;
            }
        }
        None
    }

    /// The graph always has the edges of `nil` and of the values that nobody wrote.
    fn tidy(&self, pairs: &mut Vec<Pair>) {
        let is_written = |version| self.history.writer(version).is_some();
        pairs.retain(|pair| is_written(pair.versions.0) && is_written(pair.versions.1));
        register_order::sort(pairs);
    }

    /// A transaction sees no older version of any key than one from which it has read.
    fn by_reads(&self, pairs: &mut Vec<Pair>) {
        let history = self.history;
        let visit = |key: u32, index: u32| {
            let visits = &self.keys[key as usize];
            visits.get(visits.binary_search_by_key(&index, |visit| visit.index).ok()?)
        };
        for (reader, _) in history.committed() {
            let mut keys: Vec<u32> = history.steps_of(reader).map(|(_, step)| step.key).collect();
            keys.sort_unstable();
            keys.dedup();
            let versions =
                keys.iter().filter_map(|key| visit(*key, reader)).flat_map(|it| &it.read);
            for writer in dependencies::writers(history, versions.copied()) {
                let steps = |index: &u32| history.entries[*index as usize].steps.len();
                let shorter = std::cmp::min_by_key(reader, writer, steps);
                pairs.extend(history.steps_of(shorter).filter_map(|(_, step)| {
                    Some(visit(step.key, writer)?.before(visit(step.key, reader)?, Link::Path))
                }));
            }
        }
    }

    /// A version is older than those that are written or read by the transactions to which its writer leads.
    fn by_paths(&self, graph: &Graph, kind: AnomalyKind, order: Order, pairs: &mut Vec<Pair>) {
        let has_bit = kind != AnomalyKind::G2Item;
        let time = |index| {
            let head = self.history.head(index);
            head.call.unwrap_or(head.end)
        };
        let reach = Reach::new(graph, &cycles::rule(kind, order), has_bit, time);
        for visits in &self.keys {
            let writers = |bit: bool| {
                let writers = visits.iter().filter(|visit| visit.written.is_some());
                let mut writers: Vec<(Vertex, &Visit<'_>)> =
                    writers.map(|visit| (vertex(visit.index, bit), visit)).collect();
                writers.sort_by_key(|(vertex, _)| reach.position(*vertex));
                writers
            };
            // The other order would close the path: to a writer with `ww`, and to a reader with `rw`. Where only
            // neighbouring `rw` edges are allowed, the latter path must neither begin nor end with one.
            let (before_write, before_read) =
                (writers(false), writers(kind == AnomalyKind::GNonadjacent));
            for visit in visits {
                let mut add = |writers, bit, newer| {
                    let earlier = reach.nearest(writers, vertex(visit.index, bit));
                    pairs.extend(earlier.map(|earlier: &&Visit<'_>| Pair {
                        versions: (earlier.last(), newer),
                        ..earlier.before(visit, Link::Path)
                    }));
                };
                for read in &visit.read {
                    add(&before_read, false, *read);
                }
                if let Some(written) = visit.written {
                    add(&before_write, false, written);
                    if has_bit {
                        add(&before_write, true, written);
                    }
                }
            }
        }
    }
}
