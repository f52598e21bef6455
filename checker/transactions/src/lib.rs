//! Checks the isolation of transactions on lists and registers, from what their clients saw.
//!
//! No value is written twice to one key, so each read names the writers that it depends on. The check builds Adya's
//! graph of those dependencies, and looks for the cycles that a level forbids. The method is that of Elle (Kingsbury and
//! Alvaro, VLDB 2020). It also infers the order of versions that the level demands. Every anomaly that it reports is
//! real, but it may miss one that only a search through those orders would show.
//!
//! ```
//! use mettle_transactions::{History, Model, Options, Outcome, Step, Transaction, check};
//!
//! // Each transaction misses the other's append.
//! let mut history = History::new(Model::ListAppend);
//! for (id, read, written) in [(1, 0, 1), (2, 1, 0)] {
//!     let steps = [Step::Read(read.into(), Vec::new()), Step::Write(written.into(), 7.into())];
//!     history.push(Transaction::new(id, id, Outcome::Committed), &steps).unwrap();
//! }
//! assert!(check(&history, &Options::new("snapshot-isolation".parse().unwrap())).anomalies.is_empty());
//! assert_eq!(check(&history, &Options::default()).anomalies[0].name, "G2-item");
//! ```
//!
//! | module | purpose |
//! |---|---|
//! | `history` | stores the transactions compactly |
//! | `level` | the anomalies, and what each isolation level forbids |
//! | `direct`, `durability` | the anomalies that need no graph |
//! | `dependencies`, `register_order` | derive the graph's edges |
//! | `implied_order`, `reach` | order the versions that no read orders, as the level demands |
//! | `graph`, `cycles` | find a short cycle of each kind |
//! | `explain` | puts a cycle into words |

mod cycles;
mod dependencies;
mod direct;
mod durability;
mod explain;
mod graph;
mod history;
mod implied_order;
mod level;
mod options;
mod reach;
mod register_order;
mod report;

pub use history::{History, Model, Outcome, Step, Symbol, Transaction};
pub use level::Level;
pub use options::Options;
pub use register_order::Assumption;
pub use report::{Anomaly, Edge, Report, listing};

use report::Findings;

/// Checks a history. Its work is counted in steps, so the result does not depend on the machine.
pub fn check(history: &History, options: &Options) -> Report {
    let mut findings = Findings::new(options.level);
    let unwritten_values = direct::check(history, &options.assumptions, &mut findings);
    let unread_writes = durability::check(history, &mut findings);
    let assumed = register_order::assumed(history, &options.assumptions, &mut findings);
    let search =
        cycles::search(&dependencies::graph(history, options.level.order, &assumed), options.level);
    for cycle in &search.cycles {
        findings.add(cycle.kind, cycle.order, || explain::cycle(history, cycle, &assumed));
    }
    if findings.is_empty() {
        implied_order::check(history, options.level, &assumed, &mut findings);
    }
    let mut report = findings.into_report();
    report.is_decided = search.is_complete || !report.anomalies.is_empty();
    report.unread_writes = unread_writes;
    report.unwritten_values = unwritten_values;
    if options.level.order == level::Order::Realtime {
        let committed = history.committed();
        report.untimed = committed.filter(|(_, entry)| entry.head.call.is_none()).count() as u64;
    }
    report
}
