//! Searches for a linearization of concurrent operations under any sequential model: Wing and
//! Gong's algorithm with Lowe's cache.
//!
//! An operation is a **candidate** if no other remaining operation returned before it was called. The
//! search **linearizes** one candidate at a time: it appends the candidate to the order and applies it
//! to the state. If the model rejects the recorded response, the search backtracks. A **configuration**
//! is the set of linearized operations together with the state. Four techniques prune the search:
//!
//! * **Cache.** A configuration is expanded only once. The key of a set of operations is the XOR of one
//!   random 128-bit number per operation, so the cost of a step does not depend on the length of the
//!   history. When the cache is full it evicts old configurations, which only costs time.
//! * **Pure operations.** An operation is *pure* if, given its recorded response, it changes no state
//!   in which it is legal. Examples are a read and a compare-and-set of a value to itself. A legal pure
//!   candidate is linearized immediately, without trying alternatives, because moving it to the front
//!   keeps a valid order valid.
//! * **Equivalent operations.** Among operations with the same effect ([`Model::effect`]), the search
//!   tries only the one that returns first.
//! * **Lookahead.** A model may detect ([`Lookahead`]) that a step makes some recorded response
//!   impossible. The search skips such steps. For a register this prunes nearly everything.
//!
//! A model may also decide some histories without a search. The register model does so if no value is
//! written twice, for any number of processes.
//!
//! **Memory** use is estimated, not measured. [`Limits::memory_bytes`] limits everything that a search
//! allocates. If the limit is too low, the outcome is [`Outcome::Unknown`], and
//! [`SearchResult::memory`] gives the bytes needed.
//!
//! An **indeterminate** operation has an unknown outcome and no return time: it may take effect at any
//! time after its call, or never. If every write overwrites the whole state
//! ([`Model::is_overwritten`]), the search tries an indeterminate operation only if it makes the
//! next operation legal.
//! ```
//! use mettle_search::{Call, Limits, Outcome, register::*, search};
//! let write = Call { op: RegisterOp::Write(1), call: 0, returned: Some(10) };
//! let read = Call { op: RegisterOp::Read(Some(1)), call: 5, returned: Some(20) };
//! let found = search(&Register::default(), &[write, read], &Limits::default());
//! assert_eq!(found.outcome, Outcome::Linearizable(vec![0, 1]));
//! ```

pub mod append;
mod cache;
mod engine;
mod list;
mod model;
pub mod register;
mod register_lookahead;
mod register_op;
pub mod shrink;
#[cfg(test)]
mod tests;
mod unique_values;

pub use engine::search;
pub use model::{Call, Limits, Lookahead, Model, Outcome, SearchResult, Stuck};
