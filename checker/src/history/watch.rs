//! Watch stream messages, using etcd's field names.

use serde::{Deserialize, Serialize};

use super::{Blob, Header, KeyValue};

/// A request to create a watcher. The server confirms these requests in order, each with a `created` response on
/// the same stream.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct WatchCreateRequest {
    /// The stream id assigned by the recorder, unique within the history.
    pub stream: u64,
    /// The first key of the watched range.
    pub key: Blob,
    /// The exclusive end of the range, as in [`RangeRequest`](super::RangeRequest).
    #[serde(skip_serializing_if = "super::is_default")]
    pub range_end: Blob,
    /// The first revision to watch; 0 starts after the current revision.
    #[serde(skip_serializing_if = "super::is_default")]
    pub start_revision: i64,
    /// Whether to send periodic progress notifications.
    #[serde(skip_serializing_if = "super::is_default")]
    pub progress_notify: bool,
    /// The event types to filter out.
    #[serde(skip_serializing_if = "super::is_default")]
    pub filters: Vec<WatchFilter>,
    /// Whether to include the previous key-value pair in each event.
    #[serde(skip_serializing_if = "super::is_default")]
    pub prev_kv: bool,
    /// The watcher's id; 0 lets the server choose.
    #[serde(skip_serializing_if = "super::is_default")]
    pub watch_id: i64,
    /// Whether the server may split the events of one revision across several responses.
    #[serde(skip_serializing_if = "super::is_default")]
    pub fragment: bool,
}

/// An event type that a watcher filters out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WatchFilter {
    /// Filters out put events.
    #[serde(rename = "NOPUT")]
    NoPut,
    /// Filters out delete events.
    #[serde(rename = "NODELETE")]
    NoDelete,
}

/// A request to cancel a watcher.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct WatchCancelRequest {
    /// The stream id.
    pub stream: u64,
    /// The id of the watcher to cancel.
    pub watch_id: i64,
}

/// Identifies the stream of a progress request, a watch response or a stream closure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct StreamRef {
    /// The stream id.
    pub stream: u64,
}

/// The watch id that addresses all watchers of a stream; used in responses to manual progress requests.
pub const EVERY_WATCHER: i64 = -1;

/// One response that arrived on a stream.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct WatchResponse {
    /// The response header, with the store's revision when the response was generated.
    pub header: Header,
    /// The watcher's id, or [`EVERY_WATCHER`].
    pub watch_id: i64,
    /// Whether this is the response to a create request.
    #[serde(skip_serializing_if = "super::is_default")]
    pub created: bool,
    /// Whether the watcher has been canceled.
    #[serde(skip_serializing_if = "super::is_default")]
    pub canceled: bool,
    /// The oldest revision that can be watched, if the watcher was canceled because its start was
    /// compacted.
    #[serde(skip_serializing_if = "super::is_default")]
    pub compact_revision: i64,
    /// The human-readable reason for the cancellation.
    #[serde(skip_serializing_if = "super::is_default")]
    pub cancel_reason: String,
    /// Whether this response is a fragment that continues in the next response.
    #[serde(skip_serializing_if = "super::is_default")]
    pub fragment: bool,
    /// The events; empty in creation, cancellation and progress responses.
    #[serde(skip_serializing_if = "super::is_default")]
    pub events: Vec<Event>,
}

/// The kind of an event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum EventType {
    /// The key was put.
    #[default]
    Put,
    /// The key was deleted.
    Delete,
}

/// One change of one key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Event {
    /// Put or delete.
    #[serde(rename = "type")]
    pub kind: EventType,
    /// The key-value pair after a put. For a deletion only `key` and `mod_revision` are set.
    pub kv: KeyValue,
    /// The previous key-value pair, if the watcher requested it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prev_kv: Option<KeyValue>,
    /// Whether the put created the key, for recorders that report this flag instead of the revisions in `kv`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub is_create: Option<IsCreate>,
}

/// Whether an event is a put that created its key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct IsCreate(pub bool);
