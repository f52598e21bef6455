//! Puts a cycle into words.

use crate::Model;
use crate::cycles::Cycle;
use crate::graph::{Arc, Dependency};
use crate::history::History;
use crate::report::{Anomaly, Edge};

pub(crate) fn cycle(history: &History, cycle: &Cycle) -> Anomaly {
    let edges: Vec<Edge> = cycle.arcs.iter().map(|arc| edge(history, arc)).collect();
    let summary = format!("{} transactions form a cycle, so no order explains them", edges.len());
    let transactions = edges.iter().map(|edge| edge.from).collect();
    Anomaly { cycle: edges, ..Anomaly::new(summary, transactions) }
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
