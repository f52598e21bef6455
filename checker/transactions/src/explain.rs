//! Puts a cycle into words.

use std::collections::BTreeSet;

use crate::Model;
use crate::cycles::Cycle;
use crate::graph::{Arc, Dependency};
use crate::history::History;
use crate::register_order::{Link, Pair};
use crate::report::{Anomaly, Edge};

/// `pairs` is the order of versions from which the graph was built.
pub(crate) fn cycle(history: &History, cycle: &Cycle, pairs: &[Pair]) -> Anomaly {
    let mut edges: Vec<Edge> = cycle.arcs.iter().map(|arc| edge(history, arc)).collect();
    let summary = format!("{} transactions form a cycle, so no order explains them", edges.len());
    let mut transactions: Vec<u64> = edges.iter().map(|edge| edge.from).collect();
    let mut cited: BTreeSet<u64> = transactions.iter().copied().collect();
    for (edge, arc) in edges.iter_mut().zip(&cycle.arcs) {
        let Some(pair) = premise(history, arc, pairs) else { continue };
        edge.sentence = format!("{} {}", edge.sentence, describe(history, pair));
        let ids = pair.shown_by.map(|index| history.head(index).id);
        transactions.extend(ids.into_iter().filter(|id| cited.insert(*id)));
    }
    Anomaly { cycle: edges, ..Anomaly::new(summary, transactions) }
}

/// Returns the order of two versions on which an edge rests.
fn premise<'a>(history: &History, arc: &Arc, pairs: &'a [Pair]) -> Option<&'a Pair> {
    let older = match arc.kind {
        Dependency::WriteWrite => arc.subject,
        Dependency::ReadWrite => history.states[arc.subject as usize].version,
        _ => return None,
    };
    let rest = &pairs[pairs.partition_point(|pair| pair.versions.0 < older)..];
    let mut of_older = rest.iter().take_while(|pair| pair.versions.0 == older);
    of_older.find(|pair| history.writer(pair.versions.1) == Some(arc.to))
}

fn describe(history: &History, Pair { versions, shown_by, link }: &Pair) -> String {
    let [older, newer] = [versions.0, versions.1].map(|version| history.value_text(version));
    let [first, second] = shown_by.map(|index| history.head(index).id);
    let verb =
        |version, index| if history.writer(version) == Some(index) { "wrote" } else { "read" };
    let (saw, sees) = (verb(versions.0, shown_by[0]), verb(versions.1, shown_by[1]));
    let then = match link {
        Link::Update => "then".to_owned(),
        Link::Process => format!("its client's later T{second}"),
        Link::Realtime => format!("had committed before T{second}"),
        Link::Commit => format!("T{second}, which committed later,"),
        Link::Path => format!("T{second}, which must follow it,"),
    };
    format!(
        "There {older} precedes {newer}, because T{first} {saw} {older} and {then} {sees} {newer}."
    )
}

fn edge(history: &History, arc: &Arc) -> Edge {
    let from = history.head(arc.from).id;
    let to = history.head(arc.to).id;
    // The later transaction's write to a key: the first of a list, and the one that stays in a register.
    let later_write = |key: u32| {
        let steps = history.steps_of(arc.to).map(|(_, step)| step);
        let mut writes =
            steps.filter(|step| step.is_write && step.key == key).map(|step| step.target);
        let version = match history.model {
            Model::ListAppend => writes.find(|version| follows(history, arc, *version)),
            Model::RwRegister => writes.next_back(),
        };
        version.map_or("write".to_owned(), |version| history.describe_write(version))
    };
    let (kind, reason) = match arc.kind {
        Dependency::WriteWrite => {
            let write = later_write(history.versions[arc.subject as usize].key);
            (
                "ww",
                format!("T{to}'s {write} came after T{from}'s {}", history.value_text(arc.subject)),
            )
        }
        Dependency::WriteRead => {
            ("wr", format!("T{to} saw T{from}'s {}", history.describe_write(arc.subject)))
        }
        Dependency::ReadWrite => {
            let mut steps = history.steps_of(arc.from).map(|(_, step)| step);
            let read = steps.find(|step| !step.is_write && step.target == arc.subject);
            let write = later_write(read.expect("the edge comes from this read").key);
            let seen = history.state_text(arc.subject);
            ("rw", format!("T{from} read {seen} and did not see T{to}'s {write}"))
        }
        Dependency::Process => ("process", "one client ran them in this order".to_owned()),
        Dependency::Realtime | Dependency::Onward => {
            ("realtime", format!("T{from} had committed when T{to} began"))
        }
    };
    Edge { from, to, kind, sentence: format!("T{from} is before T{to}, because {reason}.") }
}

/// Returns whether an append comes after the list or the version that an edge starts from.
fn follows(history: &History, arc: &Arc, version: u32) -> bool {
    let longest = history.keys[history.versions[version as usize].key as usize].longest;
    let mut earlier = history.ancestry(longest).skip_while(|(index, state)| {
        arc.subject != if arc.kind == Dependency::ReadWrite { *index } else { state.version }
    });
    earlier.all(|(_, state)| state.version != version)
}
