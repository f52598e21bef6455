//! What clients do when a test brings operations of its own.

use mettle_checker::history::{Request, Response};

use crate::stream::Stream;

/// The operations of one client, for as long as a run has traffic. The scenario still says how many
/// clients there are, how fast they call, and how long they wait for an answer.
pub trait Workload: Send {
    /// The next operation: a put, a range, a deletion, a transaction or a compaction.
    fn next(&mut self, turn: &mut Turn) -> Request;

    /// Hears the answer to the last operation, if there was one.
    fn hear(&mut self, _request: &Request, _answer: &Response) {}
}

/// What a workload is given for one operation.
#[derive(Debug)]
pub struct Turn {
    /// The operation's name, which no other one has: a value with this name tells whose write was read.
    pub name: String,
    /// Random numbers. A workload that takes them from elsewhere cannot be run again.
    pub random: Stream,
}

/// Makes the workload of each client; clients are counted from 1.
pub type Workloads = dyn Fn(u16) -> Box<dyn Workload> + Send + Sync;
