//! The models, and the names of their checks.

/// What the operations of a history mean.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
