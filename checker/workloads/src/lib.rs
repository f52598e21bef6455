//! Checks the histories of Jepsen's workloads. None of these checks searches for an order of the operations.
//!
//! `mettle` and `mettle-check` both push [`Operation`]s, in Jepsen's form, into a [`History`]. So a run and the file
//! that it writes get the same verdict. `docs/models.md` has the rules of each [`Model`].
#![doc(hidden)]

mod bank;
mod counter;
mod kafka;
mod lock;
mod operation;
mod promises;
mod queue;
mod transactions;
mod values;
mod verdict;

use std::fmt::Debug;
use std::panic::{RefUnwindSafe, UnwindSafe};

pub use mettle_transactions::{Assumption, Edge, Level, Outcome};
pub use operation::{Moment, Operation};
pub use promises::Promises;
pub use verdict::{Tolerated, Verdict, Violation};

use promises::Tolerance;

/// What the operations of a history mean.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Model {
    /// Transactions that append to lists, and read them.
    ListAppend,
    /// Transactions that write registers, and read them.
    RwRegister,
    /// A set that only grows.
    Set,
    /// A list that only grows at its end.
    Log,
    /// Registers, each of whose values is written once.
    Map,
    /// A number that only grows.
    Counter,
    /// Accounts, and transfers between them.
    Bank,
    /// A queue without an order.
    Queue,
    /// A lock that gives each holder a fencing token.
    Lock,
    /// Logs with offsets and consumers.
    Kafka,
}

impl Model {
    /// Returns whether the operations are transactions.
    pub fn is_transactional(self) -> bool {
        matches!(self, Model::ListAppend | Model::RwRegister)
    }

    /// Returns the name of its check in a verdict.
    pub fn check_name(self) -> &'static str {
        if self.is_transactional() { ISOLATION } else { CONSISTENCY }
    }
}

/// The name of the check of transactions.
pub const ISOLATION: &str = "isolation";
/// The name of the check of the other models.
pub const CONSISTENCY: &str = "consistency";

/// The check of one model.
trait Check: Debug + Send + Sync + UnwindSafe + RefUnwindSafe {
    /// Fails if the operation is not one of the model's.
    fn push(&mut self, operation: &Operation) -> Result<(), String>;

    fn verdict(&self, tolerance: Tolerance<'_>) -> Verdict;

    fn transactions(&self) -> Option<&mettle_transactions::History> {
        None
    }
}

/// The operations of one run.
#[derive(Debug)]
pub struct History {
    model: Model,
    check: Box<dyn Check>,
    crashes: Vec<Moment>,
}

impl History {
    /// Returns an empty history.
    pub fn new(model: Model) -> History {
        let check: Box<dyn Check> = match model {
            Model::ListAppend | Model::RwRegister => {
                Box::new(transactions::Transactions::new(model))
            }
            Model::Set | Model::Log | Model::Map => Box::new(values::Values::new(model)),
            Model::Counter => Box::<counter::Counter>::default(),
            Model::Bank => Box::<bank::Bank>::default(),
            Model::Queue => Box::<queue::Queue>::default(),
            Model::Lock => Box::<lock::Lock>::default(),
            Model::Kafka => Box::<kafka::Kafka>::default(),
        };
        History { model, check, crashes: Vec::new() }
    }

    /// Returns the history of a bank whose accounts and total are known. Otherwise its first read gives them.
    pub fn of_bank(accounts: u64, total: i64) -> History {
        History { check: Box::new(bank::Bank::new(accounts, total)), ..History::new(Model::Bank) }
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
    }

    /// Returns the transactions, if the model has those.
    pub fn transactions(&self) -> Option<&mettle_transactions::History> {
        self.check.transactions()
    }

    /// Compares the history with what the system promises.
    pub fn check(&self, promises: &Promises) -> Verdict {
        self.check.verdict(Tolerance { promises, crashes: &self.crashes })
    }
}
