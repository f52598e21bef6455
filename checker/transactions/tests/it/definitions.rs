//! Decides each level by its definition: some order of the versions must leave no anomaly that the level forbids.

use mettle_transactions::{Model, Outcome};

use crate::database::{Executed, KEYS};

/// For each transaction, the set of those to which it has an edge.
type Relation = [u8; 8];

fn union(one: Relation, other: Relation) -> Relation {
    std::array::from_fn(|from| one[from] | other[from])
}

/// Returns the paths of an edge of `first`, and then one of `second`.
fn then(first: Relation, second: Relation) -> Relation {
    first.map(|mut middle| {
        let mut ends = 0;
        while middle != 0 {
            ends |= second[middle.trailing_zeros() as usize];
            middle &= middle - 1;
        }
        ends
    })
}

fn closure(relation: Relation) -> Relation {
    (0..3).fold(relation, |paths, _| union(paths, then(paths, paths)))
}

fn has_loop(relation: Relation) -> bool {
    (0..8).any(|node| relation[node] >> node & 1 == 1)
}

const G0: u8 = 1;
/// `G1a`, `G1b` or `G1c`.
const G1: u8 = 2;
const LOST_UPDATE: u8 = 4;
const G_SINGLE: u8 = 8;
const G_NONADJACENT: u8 = 16;
const G2: u8 = 32;
const INTERNAL: u8 = 64;

/// What each level forbids, in the order of `Level::all`.
const FORBIDDEN: [u8; 7] = [
    G0,
    G0 | G1,
    G0 | G1 | LOST_UPDATE,
    G0 | G1 | LOST_UPDATE | G_SINGLE,
    G0 | G1 | LOST_UPDATE | G_SINGLE | G_NONADJACENT | INTERNAL,
    G0 | G1 | LOST_UPDATE | G_SINGLE | G_NONADJACENT | G2,
    G0 | G1 | LOST_UPDATE | G_SINGLE | G_NONADJACENT | G2 | INTERNAL,
];

/// The graph of one order of commits, and its anomalies that are no cycles.
#[derive(Default)]
struct Graph {
    ww: Relation,
    wr: Relation,
    rw: Relation,
    anomalies: u8,
}

fn link(relation: &mut Relation, from: usize, to: usize) {
    relation[from] |= u8::from(from != to) << to;
}

impl Graph {
    fn add_key(&mut self, model: Model, history: &[Executed], commits: &[usize], key: i64) {
        let mut versions: Vec<(usize, i64)> = Vec::new();
        for writer in commits {
            for (_, value) in history[*writer].writes().filter(|write| write.0 == key) {
                versions.pop_if(|last| last.0 == *writer && model == Model::RwRegister);
                versions.push((*writer, value));
            }
        }
        versions.windows(2).for_each(|pair| link(&mut self.ww, pair[0].0, pair[1].0));
        let mut updated = Vec::new();
        for &reader in commits.iter().filter(|it| history[**it].outcome == Outcome::Committed) {
            // Its last read, and its writes since then.
            let (mut read, mut written, mut has_written) = (None, Vec::new(), false);
            for (_, step) in history[reader].steps.iter().filter(|step| step.0 == key) {
                match step {
                    Ok(value) => {
                        if let Some(read) = read.filter(|_| !has_written) {
                            self.anomalies |= if updated.contains(&read) { LOST_UPDATE } else { 0 };
                            updated.push(read);
                        }
                        has_written = true;
                        written.push(*value);
                    }
                    Err(seen) => {
                        let is_own = match read {
                            _ if model == Model::RwRegister && !written.is_empty() => {
                                seen.last() == written.last()
                            }
                            Some(read) => *seen == [Vec::clone(read), written].concat(),
                            None => seen.ends_with(&written),
                        };
                        self.anomalies |= if is_own { 0 } else { INTERNAL };
                        (read, written) = (Some(seen), Vec::new());
                        let is_own_write = |value| history[reader].writes().any(|it| it.1 == value);
                        if model == Model::ListAppend {
                            self.add_list_read(&versions, reader, seen);
                        } else if !seen.last().is_some_and(|value| is_own_write(*value)) {
                            self.add_register_read(&versions, reader, seen, has_written);
                        }
                    }
                }
            }
        }
    }

    fn add_list_read(&mut self, versions: &[(usize, i64)], reader: usize, seen: &[i64]) {
        if versions.iter().map(|version| &version.1).take(seen.len()).eq(seen) {
            self.add_read(versions, reader, seen.len());
        } else {
            self.anomalies |= G0;
        }
    }

    /// A read that follows the transaction's own write is no dependency.
    fn add_register_read(
        &mut self,
        versions: &[(usize, i64)],
        reader: usize,
        seen: &[i64],
        has_written: bool,
    ) {
        let position = versions.iter().position(|version| seen.contains(&version.1));
        if position.is_none() && !seen.is_empty() {
            self.anomalies |= G1;
        } else if !has_written {
            self.add_read(versions, reader, position.map_or(0, |position| position + 1));
        }
    }

    fn add_read(&mut self, versions: &[(usize, i64)], reader: usize, shown: usize) {
        let (last, next) = (versions[..shown].last(), versions.get(shown));
        last.inspect(|last| link(&mut self.wr, last.0, reader));
        next.inspect(|next| link(&mut self.rw, reader, next.0));
        if last.zip(next).is_some_and(|(last, next)| last.0 == next.0 && last.0 != reader) {
            self.anomalies |= G1;
        }
    }

    fn anomalies(&self, order: Relation) -> u8 {
        let dependencies = union(union(self.ww, self.wr), order);
        let paths = closure(dependencies);
        let cycles = [
            (G0, closure(union(self.ww, order))),
            (G1, paths),
            (G_SINGLE, then(paths, self.rw)),
            (G_NONADJACENT, closure(then(paths, self.rw))),
            (G2, closure(union(paths, self.rw))),
        ];
        cycles.iter().filter(|it| has_loop(it.1)).fold(self.anomalies, |all, it| all | it.0)
    }
}

/// Returns whether the history is legal, for each of `Level::all`.
pub(crate) fn legal_levels(model: Model, history: &[Executed]) -> [bool; 21] {
    let mut levels = [false; 21];
    try_orders(model, history, &mut Vec::new(), &mut levels);
    levels
}

/// Tries each order of commits that begins with `commits`. A transaction of unknown outcome may be left out.
fn try_orders(model: Model, history: &[Executed], commits: &mut Vec<usize>, levels: &mut [bool]) {
    let is_left = |index: &usize| history[*index].outcome != Outcome::Aborted;
    let left: Vec<usize> =
        (0..history.len()).filter(is_left).filter(|it| !commits.contains(it)).collect();
    if left.iter().all(|index| history[*index].outcome == Outcome::Unknown) {
        let mut graph = Graph::default();
        (0..KEYS).for_each(|key| graph.add_key(model, history, commits, key));
        let mut orders = [Relation::default(); 3];
        for &from in commits.iter().filter(|it| history[**it].outcome == Outcome::Committed) {
            for &to in commits.iter().filter(|it| history[from].end < history[**it].call) {
                link(&mut orders[2], from, to);
                if history[from].client == history[to].client {
                    link(&mut orders[1], from, to);
                }
            }
        }
        for (levels, order) in levels.chunks_mut(FORBIDDEN.len()).zip(orders) {
            let anomalies = if levels.contains(&false) { graph.anomalies(order) } else { 0 };
            for (is_legal, forbidden) in levels.iter_mut().zip(FORBIDDEN) {
                *is_legal |= anomalies & forbidden == 0;
            }
        }
    }
    for next in left {
        if levels.contains(&false) {
            commits.push(next);
            try_orders(model, history, commits, levels);
            commits.pop();
        }
    }
}
