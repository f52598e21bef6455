//! Checks the histories of Jepsen's workloads. Each check takes about linear time.
//!
//! `mettle` and `mettle-check` both push [`Operation`]s, in Jepsen's form, into a [`History`]. So a run and the file
//! that it writes get the same verdict. `docs/models.md` has the rules of each [`Model`].
#![doc(hidden)]

mod bank;
mod check;
mod counter;
mod faults;
mod independent;
mod kafka;
mod ledger;
mod lock;
mod model;
mod operation;
mod promises;
mod queue;
mod transactions;
mod values;
mod verdict;

pub use mettle_transactions::{Assumption, Edge, Level, Outcome};
pub use model::{CONSISTENCY, ISOLATION, Model};
pub use operation::{Moment, Operation};
pub use promises::Promises;
pub use verdict::{Tolerated, Verdict, Violation};

use check::Check;
use faults::Faults;
use mettle_transactions::Transaction;
use promises::Tolerance;

/// The `:f` of the entry of the nemesis in which a run's history has the [initial state](History::start_with).
pub const INITIAL_STATE: &str = "initial-state";

/// The operations of one run.
#[derive(Debug)]
pub struct History {
    model: Model,
    check: Box<dyn Check>,
    crashes: Vec<Moment>,
    faults: Faults,
}

fn new_check(model: Model) -> Box<dyn Check> {
    match model {
        Model::ListAppend | Model::RwRegister => Box::new(transactions::Transactions::new(model)),
        Model::Set | Model::Log | Model::Map => Box::new(values::Values::new(model)),
        Model::Counter => Box::<counter::Counter>::default(),
        Model::Bank => Box::<bank::Bank>::default(),
        Model::Queue => Box::<queue::Queue>::default(),
        Model::Lock => Box::<lock::Lock>::default(),
        Model::Kafka => Box::<kafka::Kafka>::default(),
    }
}

impl History {
    /// Returns an empty history.
    pub fn new(model: Model) -> History {
        History { model, check: new_check(model), crashes: Vec::new(), faults: Faults::default() }
    }

    /// Returns an empty history whose values may be the `[KEY VALUE]` of `jepsen.independent`.
    pub fn of_jepsen(model: Model) -> History {
        let check = Box::new(independent::Independent::new(model, new_check));
        History { check, ..History::new(model) }
    }

    /// Sets the initial balances of a bank, in the form of a read. Otherwise it is checked from its first read on.
    pub fn start_with(&mut self, state: &serde_json::Value) -> Result<(), String> {
        self.check.start_with(state)
    }

    /// Returns the model.
    pub fn model(&self) -> Model {
        self.model
    }

    /// Adds an operation. Those of one client must come in their order. The error says what the model expects.
    pub fn push(&mut self, operation: &Operation) -> Result<(), String> {
        self.check.push(operation)
    }

    /// Records a moment at which [recent writes may be lost](Promises::lost_writes_ns).
    pub fn push_crash(&mut self, at: Moment) {
        self.crashes.insert(self.crashes.partition_point(|crash| *crash < at), at);
        self.push_fault(at, Some(at));
    }

    /// Records a fault, which may end the lease of a lock. One without an end lasts for ever.
    pub fn push_fault(&mut self, start: Moment, end: Option<Moment>) {
        self.faults.push(start, end);
    }

    /// Returns each transaction with the text of its steps, and whether it writes. Other models have none.
    pub fn transactions(&self) -> impl Iterator<Item = (&Transaction, String, bool)> {
        self.check.transactions().into_iter().flat_map(mettle_transactions::History::transactions)
    }

    /// Compares the history with what the system promises.
    pub fn check(&self, promises: &Promises) -> Verdict {
        self.check.verdict(Tolerance { promises, crashes: &self.crashes, faults: &self.faults })
    }
}
