//! gRPC over our own byte streams: tonic's codecs and hyper's HTTP/2, without tonic's transport.
//!
//! tonic's own transport arms real tokio timers and so cannot run in a simulated world. The
//! replacement is the same source in both worlds:
//!
//! - [`Executor`] and [`Timer`] give hyper the runtime and the member's [`Clock`](crate::Clock).
//! - [`serve`] accepts connections and serves a tower service on them. A broken connection ends
//!   alone; a failing `accept` is tried again.
//! - [`Drain`] shuts down gracefully: GOAWAY first, then a wait for the calls in flight.
//! - [`Channel`] is what a generated client calls: it connects when first asked, connects again
//!   when the connection is gone, and makes one connection at a time.
//! - [`DeadlineLayer`] holds a whole RPC, response body included, to its `grpc-timeout`.
//! - [`Patience`] has a client take its large answer, or lose its connection.
//! - [`SlowClients`] has a client open its connection and send its requests in time.
//! - [`LimitLayer`] refuses messages that are too large, in the words of grpc-go.
//!
//! # What was sent
//!
//! A channel **never sends a request twice**. A request that hyper hands back untouched (the
//! connection turned out to be dead before a byte of it was written) is tried on a new connection;
//! any other failure is the caller's to judge. When it is certain that the request never left, the
//! status says so: ask [`never_sent`]. All other failures may have happened after the server acted.

mod authority;
mod channel;
mod coalesce;
mod cork;
mod deadline;
mod dial;
mod drain;
mod error;
mod gather;
mod limit;
mod rt;
mod serve;
mod settings;
mod slow;
mod taken;

pub use channel::{Channel, Dial};
pub use deadline::{Deadline, DeadlineLayer, grpc_timeout, is_grpc};
pub use drain::Drain;
pub use error::{NeverSent, never_sent};
pub use limit::{Limit, LimitLayer};
pub use rt::{Executor, Timer};
pub use serve::{serve, serve_with_drain};
pub use settings::Settings;
pub use slow::SlowClients;
pub use taken::Patience;

/// A gRPC message begins with a byte for its compression and four for its length.
pub const PREFIX_BYTES: usize = 5;

/// The probe of each refusal that a server gives from this room.
pub const REFUSAL_PROBES: [&str; 3] = [deadline::REFUSED, limit::REFUSED, slow::REFUSED];

#[cfg(test)]
mod tests;
