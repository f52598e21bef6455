//! The watch hub: tracks all watchers, their progress, and the responses queued for clients.
//!
//! The hub is a pure state machine: it takes store changes and client requests and puts responses into outboxes. It
//! never blocks, reads no clock and does not depend on protobuf.
//!
//! A client *stream* carries many *watchers*. The hub's *revision* is the last one it was notified of.
//!
//! - A **synced** watcher has been sent everything up to the hub's revision; [`Hub::notify`] sends it the next one.
//! - An **unsynced** watcher started in the past, or fell behind because its stream's outbox was full. It catches up in
//!   bounded steps ([`Hub::turn`]), from the hub's cache of recent revisions or from the store, which is read without
//!   the hub's lock. If compaction overtakes it, it is cancelled with the compact revision: events are never skipped
//!   silently.
//! - Every watcher has a `next` revision: everything before it has been queued, and nothing at or after it. It never
//!   decreases, even when a snapshot replaces the store ([`Hub::restore`]).
//!
//! A slow stream does not affect the others: its outbox is bounded, its watchers become unsynced, and the store's
//! history acts as the queue. The total size of all outboxes is limited too. Above that limit, a stream gets one small
//! response each time its client drains the outbox, so every client that keeps reading makes progress.
//!
//! A *progress notification* at revision R guarantees that everything up to R has already been sent. Periodic ones go
//! to idle synced watchers. Requested ones (watch id -1) are sent once all watchers of the stream are synced and none
//! starts at a future revision.
//!
//! All events of one revision are sent in one response, unless the watcher allows fragments. One response may carry
//! several revisions. Watchers of the same event share one copy ([`SharedEvent`]), which is charged to each outbox.

mod catch_up;
mod hub;
mod invariants;
mod message;
mod recent;
mod revoke;
mod shared;
mod stream;
mod synced;
#[cfg(test)]
mod tests;
mod watcher;

pub use catch_up::{LoadedHistory, PendingReads};
pub use hub::Hub;
pub use message::{NO_WATCHER, WatchBody, WatchRejected, WatchRequest, WatchResponse};
pub use shared::{EventIds, SharedEvent};
pub use stream::StreamId;
