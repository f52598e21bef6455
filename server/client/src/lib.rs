//! An async client for control planes that keep their state in etcd, or in any server with etcd's API.
//!
//! - [`Client`] reads and writes keys, with TLS, login and endpoint failover.
//! - [`Cache`] mirrors a key range, and serves reads and watches from memory.
//! - [`Informer`], [`WorkQueue`] and [`Leadership`] are the parts of a controller.
//!
//! `examples/controller.rs` uses them all, and `docs/mettled/client.md` in the repository is the manual.

/// Returns whether a planted bug is enabled. Always `false` outside the simulator.
macro_rules! planted {
    ($bug:literal) => {{
        #[cfg(madsim)]
        {
            mettle_platform::hook::planted($bug)
        }
        #[cfg(not(madsim))]
        {
            false
        }
    }};
}

mod backoff;
mod cache;
mod client;
#[cfg(not(madsim))]
mod connect;
mod election;
mod endpoints;
mod error;
mod informer;
mod key_range;
mod kv;
mod lease;
mod monitor;
mod options;
mod until;
mod work_queue;

pub use bytes::Bytes;
pub use mettle_api::mvccpb::event::EventType;
pub use mettle_api::mvccpb::{Event, KeyValue};

pub use cache::{Batch, Cache, CacheOptions, Consistency, Position, Watcher};
pub use client::Client;
#[cfg(not(madsim))]
pub use connect::ClientBuilder;
pub use election::Leadership;
pub use endpoints::Endpoint;
pub use error::Error;
pub use informer::{Change, Informer};
pub use key_range::KeyRange;
pub use kv::{Listing, Outcome, Page, Read, Write};
pub use options::{Login, Options, Tls};
pub use work_queue::{QueueOptions, Work, WorkQueue};
