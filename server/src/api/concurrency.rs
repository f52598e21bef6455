//! The Lock and Election services. They keep no state: both run etcd's client recipe on ordinary keys.
//!
//! A contender's key is `NAME/` and its lease id in hexadecimal, attached to that lease. The key with the lowest create
//! revision holds the lock or leads. So RPC users and `etcdctl lock` share one first-come, first-served queue.
//!
//! # Source
//! etcd `client/v3/concurrency` and `server/etcdserver/api/{v3lock,v3election}`.

mod changes;
mod election;
mod lock;
mod queue;

use std::sync::Arc;

use bytes::Bytes;
use mettle_core::auth::Owner;
use mettle_core::command::{KeyRange, Rejected};
use mettle_core::limits::CONTENDERS_MAX;
use mettle_core::node::{Handle, NodeError};
use tokio::sync::Semaphore;
use tonic::Status;

use super::Refusal;
use crate::planted;

/// The Lock and Election services of a client listener.
#[derive(Clone)]
pub(super) struct Concurrency {
    node: Handle,
    contenders: Arc<Semaphore>,
}

impl Concurrency {
    pub(super) fn new(node: Handle) -> Self {
        Concurrency { node, contenders: Arc::new(Semaphore::new(CONTENDERS_MAX)) }
    }

    /// Rejects a call whose keys and values would take more than `--max-request-bytes` in the log.
    fn check_size(&self, bytes: usize) -> Result<(), Refusal> {
        if bytes > self.node.config().max_request_bytes {
            Err(Refusal::RequestTooLarge)
        } else {
            Ok(())
        }
    }
}

/// Returns the keys of the contenders for `name`.
pub(super) fn queue_range(name: &[u8]) -> KeyRange {
    let followed_by = |byte: u8| Bytes::from([name, &[byte]].concat());
    KeyRange { key: followed_by(b'/'), range_end: followed_by(b'/' + 1) }
}

/// A queue, as seen by a waiter or an observer, who must keep the permission to read it.
struct QueueView {
    range: KeyRange,
    owner: Owner,
}

impl QueueView {
    /// Checks the permission again if the policy has changed. Call it after each read, before its result is used.
    fn confirm(&mut self, node: &Handle) -> Result<(), Refusal> {
        if planted!("observer_outlives_permission") {
            return Ok(());
        }
        if self.owner.update(node.store().auth().policy()) {
            self.owner.read(&self.range)?;
        }
        Ok(())
    }
}

/// An error of a lock or an election.
#[derive(Clone, Copy, Debug, thiserror::Error)]
enum QueueError {
    #[error("{}", .0.code_and_text().1)]
    Refused(Refusal),
    #[error("mutex: session is expired")]
    SessionExpired,
    #[error("election: not leader")]
    NotLeader,
    #[error("election: no leader")]
    NoLeader,
    #[error("\"leader\" field must be provided")]
    MissingLeader,
}

impl From<Refusal> for QueueError {
    fn from(refusal: Refusal) -> QueueError {
        QueueError::Refused(refusal)
    }
}

impl From<NodeError> for QueueError {
    fn from(error: NodeError) -> QueueError {
        QueueError::Refused(error.into())
    }
}

impl From<Rejected> for QueueError {
    fn from(rejected: Rejected) -> QueueError {
        QueueError::Refused(rejected.into())
    }
}

impl From<QueueError> for Status {
    /// etcd implements these services with an internal client, whose errors lose their original gRPC codes.
    fn from(failure: QueueError) -> Status {
        Status::unknown(failure.to_string())
    }
}
