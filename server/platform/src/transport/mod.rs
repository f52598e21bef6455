//! gRPC over the platform's byte streams, using tonic's codecs and hyper's HTTP/2 but not tonic's transport.
//!
//! tonic's transport uses real tokio timers, so it cannot run in the simulator. This replacement runs the same code in
//! production and in simulation:
//!
//! - [`Executor`] and [`Timer`] adapt the runtime and the member's [`Clock`](crate::Clock) to hyper.
//! - [`serve`] accepts connections and runs a tower service on them. A broken connection does not affect others, and
//!   a failed `accept` is retried.
//! - [`Drain`] shuts down gracefully: it sends GOAWAY, then waits for the calls in flight.
//! - [`Channel`] is the transport for generated clients. It connects lazily, reconnects after a failure, and holds one
//!   connection at a time.
//! - [`DeadlineLayer`] enforces `grpc-timeout` on a whole RPC, including the response body.
//! - [`SendTimeout`] disconnects a client that stops reading a large response.
//! - [`SlowClients`] sets timeouts for opening a connection and for sending a request.
//! - [`LimitLayer`] rejects oversized messages with the same status as grpc-go.
//!
//! # Delivery guarantee
//!
//! A channel **never sends a request twice**. It only retries a request that hyper returns unsent, because the
//! connection was dead before any byte was written. Every other failure goes to the caller. [`never_sent`] returns
//! true if the request definitely was not sent; after any other failure, the server may have executed it.

mod authority;
mod channel;
mod coalesce;
mod cork;
mod deadline;
mod dial;
mod drain;
mod error;
mod limit;
mod read_timeout;
mod rt;
mod send_timeout;
mod serve;
mod settings;
mod single_task;

pub use channel::{Channel, Dial};
pub use deadline::{Deadline, DeadlineLayer, grpc_timeout, is_grpc};
pub use drain::Drain;
pub use error::{NeverSent, never_sent};
pub use limit::{Limit, LimitLayer};
pub use read_timeout::SlowClients;
pub use rt::{Executor, Timer};
pub use send_timeout::{Contention, SendTimeout};
pub use serve::{serve, serve_with_drain};
pub use settings::Settings;

/// Size of a gRPC message prefix: a one-byte compression flag and a four-byte length.
pub const PREFIX_BYTES: usize = 5;

/// The names of the simulator's coverage probes that this module hits when it rejects a request.
pub const REFUSAL_PROBES: [&str; 3] = [deadline::REFUSED, limit::REFUSED, read_timeout::REFUSED];

#[cfg(test)]
mod tests;
