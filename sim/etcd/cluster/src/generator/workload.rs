//! The interface for a custom client workload that a test supplies.

use mettle_checker::history::{Request, Response};
use mettle_world::stream::Stream;

/// Generates the operations of one client. The scenario still sets the number of clients, their request rate and their
/// timeout.
pub trait Workload: Send {
    /// Returns the next operation: a put, a range, a delete, a transaction or a compaction.
    fn next(&mut self, turn: &mut Turn) -> Request;

    /// Receives the response to the last operation. Not called if the operation failed.
    fn hear(&mut self, _request: &Request, _answer: &Response) {}
}

/// The inputs for generating one operation.
#[derive(Debug)]
pub struct Turn {
    /// A unique name for the operation. Using it as a value shows which write a read observed.
    pub name: String,
    /// The source of randomness. Using any other source makes the run irreproducible.
    pub random: Stream,
}

/// Creates the workload for a client. Clients are numbered from 1.
pub type Workloads = dyn Fn(u16) -> Box<dyn Workload> + Send + Sync;
