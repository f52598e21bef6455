//! The request and response types of the watch hub.

use super::shared::SharedEvent;
use crate::command::{AuthError, KeyRange};

/// The watch id of responses not tied to a watcher: rejected creations and requested progress notifications.
pub const NO_WATCHER: i64 = -1;

/// A request to create a watcher.
///
/// # Source
/// etcd `rpc.proto`, `WatchCreateRequest`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchRequest {
    /// The keys to watch.
    pub range: KeyRange,
    /// The first revision to send; 0 means the next revision.
    pub start_revision: i64,
    /// The watcher's id, unique within the stream; 0 lets the hub choose.
    pub watch_id: i64,
    /// Whether to send periodic progress notifications while idle.
    pub progress_notify: bool,
    /// Whether to filter out put events.
    pub no_put: bool,
    /// Whether to filter out delete events.
    pub no_delete: bool,
    /// Whether each event includes the previous key-value pair.
    pub prev_kv: bool,
    /// Whether large responses may be split into fragments.
    pub fragment: bool,
}

/// A response queued for a watch stream's client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchResponse {
    /// The watcher's id, or [`NO_WATCHER`].
    pub watch_id: i64,
    /// The hub's revision when this was queued.
    pub revision: i64,
    /// The content of the response.
    pub body: WatchBody,
}

/// The content of a watch response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchBody {
    /// The watcher was created.
    Created,
    /// The watcher was not created. On the wire this is both `created` and `canceled`, with watch id -1.
    /// Under a watcher's id, it means that the watcher lost its permission and was cancelled.
    Rejected(WatchRejected),
    /// The watcher was cancelled at the client's request.
    Canceled,
    /// The watcher was cancelled because its next revision is below this compact revision.
    Compacted(i64),
    /// A progress notification: all events up to the response's revision have been sent.
    Progress,
    /// Events from one or more revisions.
    Events {
        /// The events, in revision order.
        events: Vec<SharedEvent>,
        /// Whether more fragments of the same response follow.
        fragment: bool,
    },
}

/// The reason for rejecting a watch creation request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WatchRejected {
    /// The stream already has a watcher with that id.
    #[error("duplicate watch ID provided on the WatchStream")]
    DuplicateId,
    /// The key range is empty.
    #[error("watcher range is empty")]
    EmptyRange,
    /// The start revision is negative.
    ///
    /// # Source
    /// etcd rejects this since #20707; in earlier versions such a watcher reads garbage.
    #[error("start revision is negative")]
    NegativeRevision,
    /// The stream's credentials do not allow reading the range.
    #[error(transparent)]
    Auth(AuthError),
}
