//! The history of a run (operations and watch streams as clients recorded them) and its file format, version 1.
//!
//! A history file is newline-delimited JSON. The first line is a header
//! (`{"version":1,"seed":7,"scenario":"faults/x"}`; `seed` and `scenario` are optional), and every
//! other line is one [`Record`]:
//!
//! ```json
//! {"id":3,"process":1,"member":2,"op":"put","call_ns":1000,"return_ns":2500,"outcome":"ok",
//!  "request":{"key":"/a","value":"v1"},"response":{"header":{"revision":2}}}
//! ```
//!
//! (a single line in the file). Field names inside `request` and `response` follow etcd's protocol;
//! a field with its zero value may be omitted. Keys and values are JSON strings, or
//! `{"base64":"…"}` when they are not UTF-8.
//!
//! * `op`: `range`, `put`, `delete_range`, `txn`, `compact`; `lease_grant`, `lease_revoke`,
//!   `lease_keep_alive` (one record per renewal), `lease_time_to_live`, `lease_leases`. For watch
//!   streams: `watch_create`, `watch_cancel`, `watch_progress` (sent by the client),
//!   `watch_response` (one line per response, `return_ns` is its arrival time), `watch_end` (the stream
//!   closed). Finally `quiesced` ([`QuiescedRequest`]): no fault was active, and all pending responses had
//!   time to arrive.
//! * A line `{"called_before_ns":5000}` is a watermark: every record called before that time appears
//!   above it. A line `{"end":true}` marks the end of the history.
//! * `outcome`: `ok`, `fail` (definitely did not take effect: see [`outcome_of`]) or `unknown`
//!   (`return_ns` is then null or absent: the operation may take effect at any time, or never).
//! * A `fail` carries `"response":{"error":{"code":"OutOfRange","message":"…"}}`.
//! * All times are nanoseconds on one clock. A process is sequential: it has at most one call in
//!   flight, and an unknown outcome ends the process. Watch stream records are exempt from this rule.
//!
//! A recording client builds a record with [`Record::called`] and one of [`Record::ok`],
//! [`Record::failed`] and [`Record::unknown`].

pub mod binary;
mod blob;
mod compare;
mod kv;
mod lease;
pub mod memory;
mod op;
mod origin;
mod outcome;
mod parse;
mod quiesced;
mod quoted_numbers;
mod read;
mod record;
mod role;
#[cfg(test)]
mod tests;
mod txn_iter;
mod validate;
mod watch;
mod write;

pub use blob::Blob;
pub use compare::{Compare, CompareResult, Operand};
pub use kv::{
    CompactRequest, CompactResponse, DeleteRangeRequest, DeleteRangeResponse, Header, KeyValue,
    PutRequest, PutResponse, RangeRequest, RangeResponse, RequestOp, ResponseOp, SortOrder,
    SortTarget, TxnRequest, TxnResponse,
};
pub use lease::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveResponse, LeaseLeasesRequest,
    LeaseLeasesResponse, LeaseRequest, LeaseRevokeResponse, LeaseStatus, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
};
pub use op::{Op, OpKind};
pub(crate) use origin::RecordedFields;
pub use origin::{Field, Origin};
pub(crate) use outcome::code_of;
pub use outcome::{NOT_TAKEN, REFUSALS, outcome_of};
pub use quiesced::QuiescedRequest;
pub use read::{Limits, Line, Lines, ReadError, Reader, read_file, read_stream};
pub use record::{History, OnStream, Outcome, Record, Request, Response, RpcError};
pub use role::EXPIRY_PROCESS;
pub(crate) use role::{Role, is_local, is_revocation, makes_revision, role};
pub use txn_iter::{PlainOp, PlainResponse, TxnPart};
pub use watch::{
    EVERY_WATCHER, Event, EventType, IsCreate, StreamRef, WatchCancelRequest, WatchCreateRequest,
    WatchFilter, WatchResponse,
};
pub use write::Writer;

/// Returns whether a field has its zero value; such fields are omitted from the file.
pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
