//! History records: a timed operation, or a message on a watch stream.

use serde::{Deserialize, Serialize};

use super::{
    CompactRequest, CompactResponse, DeleteRangeRequest, DeleteRangeResponse, Header,
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveResponse, LeaseLeasesRequest,
    LeaseLeasesResponse, LeaseRequest, LeaseRevokeResponse, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse, Op, Origin, PlainOp, PutRequest, PutResponse, QuiescedRequest,
    RangeRequest, RangeResponse, StreamRef, TxnRequest, TxnResponse, WatchCancelRequest,
    WatchCreateRequest, WatchResponse,
};

/// Everything that the clients of one run recorded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The file's header line.
    pub origin: Origin,
    /// The records in file order. The checker relies on their timestamps, not on this order.
    pub records: Vec<Record>,
}

/// The outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// The operation succeeded.
    Ok,
    /// The operation definitely did not take effect.
    Fail,
    /// The operation may take effect at any time, or never.
    Unknown,
}

/// One line of a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The record id, unique within the history.
    pub id: u64,
    /// The calling process: a client with at most one call in flight.
    pub process: u64,
    /// The member that the request was sent to, numbered from 1; 0 if unknown.
    pub member: u64,
    /// The connection id assigned by the recorder; 0 if unknown. A connection never outlives one
    /// incarnation of its member.
    pub connection: u64,
    /// The time of the call, in nanoseconds.
    pub call_ns: u64,
    /// The time of the response, in nanoseconds; `None` if the outcome is unknown.
    pub return_ns: Option<u64>,
    /// The outcome.
    pub outcome: Outcome,
    /// The request.
    pub request: Request,
    /// The response; `None` if this kind of record has none, or none was received.
    pub response: Option<Response>,
}

/// The request of a record, or the watch stream that it belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// `range`
    Range(RangeRequest),
    /// `put`
    Put(PutRequest),
    /// `delete_range`
    DeleteRange(DeleteRangeRequest),
    /// `txn`
    Txn(TxnRequest),
    /// `compact`
    Compact(CompactRequest),
    /// `watch_create`
    WatchCreate(WatchCreateRequest),
    /// `watch_cancel`
    WatchCancel(WatchCancelRequest),
    /// `watch_progress`: a manual progress request.
    WatchProgress(StreamRef),
    /// `watch_response`: a message received on the stream, stored as the record's response.
    WatchResponse(StreamRef),
    /// `watch_end`: the stream closed; the record's response holds the error, if any.
    WatchEnd(StreamRef),
    /// `quiesced`: no fault was active from `call_ns` to `return_ns`.
    Quiesced(QuiescedRequest),
    /// `lease_grant`
    LeaseGrant(LeaseGrantRequest),
    /// `lease_revoke`
    LeaseRevoke(LeaseRequest),
    /// `lease_keep_alive`
    LeaseKeepAlive(LeaseRequest),
    /// `lease_time_to_live`
    LeaseTimeToLive(LeaseTimeToLiveRequest),
    /// `lease_leases`
    LeaseLeases(LeaseLeasesRequest),
}

impl Request {
    /// Returns the request's puts that attach a lease, from all transaction branches.
    #[inline]
    pub(crate) fn lease_puts(&self) -> impl Iterator<Item = &PutRequest> + Clone {
        self.ops().filter_map(|op| match op {
            PlainOp::Put(put) if put.lease != 0 => Some(put),
            _ => None,
        })
    }

    /// Returns the request type.
    pub fn op(&self) -> Op {
        match self {
            Request::Range(_) => Op::Range,
            Request::Put(_) => Op::Put,
            Request::DeleteRange(_) => Op::DeleteRange,
            Request::Txn(_) => Op::Txn,
            Request::Compact(_) => Op::Compact,
            Request::WatchCreate(_) => Op::WatchCreate,
            Request::WatchCancel(_) => Op::WatchCancel,
            Request::WatchProgress(_) => Op::WatchProgress,
            Request::WatchResponse(_) => Op::WatchResponse,
            Request::WatchEnd(_) => Op::WatchEnd,
            Request::Quiesced(_) => Op::Quiesced,
            Request::LeaseGrant(_) => Op::LeaseGrant,
            Request::LeaseRevoke(_) => Op::LeaseRevoke,
            Request::LeaseKeepAlive(_) => Op::LeaseKeepAlive,
            Request::LeaseTimeToLive(_) => Op::LeaseTimeToLive,
            Request::LeaseLeases(_) => Op::LeaseLeases,
        }
    }
}

/// The response stored in a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// The response to `range`.
    Range(RangeResponse),
    /// The response to `put`.
    Put(PutResponse),
    /// The response to `delete_range`.
    DeleteRange(DeleteRangeResponse),
    /// The response to `txn`.
    Txn(TxnResponse),
    /// The response to `compact`.
    Compact(CompactResponse),
    /// The response to `lease_grant`.
    LeaseGrant(LeaseGrantResponse),
    /// The response to `lease_revoke`.
    LeaseRevoke(LeaseRevokeResponse),
    /// The response to `lease_keep_alive`.
    LeaseKeepAlive(LeaseKeepAliveResponse),
    /// The response to `lease_time_to_live`.
    LeaseTimeToLive(LeaseTimeToLiveResponse),
    /// The response to `lease_leases`.
    LeaseLeases(LeaseLeasesResponse),
    /// A response that arrived on a watch stream.
    Watch(WatchResponse),
    /// An error, which any request may return.
    Error(RpcError),
}

impl Response {
    /// Returns the response header, if one was recorded. Errors have no header.
    pub fn header(&self) -> Option<Header> {
        match self {
            Response::Range(range) => range.header,
            Response::Put(put) => put.header,
            Response::DeleteRange(delete) => delete.header,
            Response::Txn(txn) => txn.header,
            Response::Compact(compact) => compact.header,
            Response::LeaseGrant(answer) => answer.header,
            Response::LeaseRevoke(answer) => answer.header,
            Response::LeaseKeepAlive(answer) => answer.header,
            Response::LeaseTimeToLive(answer) => answer.header,
            Response::LeaseLeases(answer) => answer.header,
            Response::Watch(watch) => Some(watch.header),
            Response::Error(_) => None,
        }
    }
}

/// An error returned by the server or by the transport.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RpcError {
    /// The name of the gRPC status code, such as `OutOfRange`.
    pub code: String,
    /// The error text.
    #[serde(default)]
    pub message: String,
}

/// The fields common to all records received on a watch stream.
#[derive(Clone, Copy, Debug)]
pub struct OnStream {
    /// The record id.
    pub id: u64,
    /// The client's process id.
    pub process: u64,
    /// The member that serves the stream.
    pub member: u64,
    /// The time, in nanoseconds.
    pub at_ns: u64,
    /// The stream id assigned by the recorder.
    pub stream: u64,
}

impl Record {
    /// Creates the record of a request that was just sent. Its outcome is unknown until [`Record::ok`],
    /// [`Record::failed`] or [`Record::unknown`] sets it.
    pub fn called(id: u64, process: u64, member: u64, call_ns: u64, request: Request) -> Self {
        Record {
            id,
            process,
            member,
            connection: 0,
            call_ns,
            return_ns: None,
            outcome: Outcome::Unknown,
            request,
            response: None,
        }
    }

    /// Sets the connection.
    #[must_use]
    pub fn on_connection(mut self, connection: u64) -> Self {
        self.connection = connection;
        self
    }

    /// Marks the operation as successful and stores its response.
    #[must_use]
    pub fn ok(mut self, return_ns: u64, response: Response) -> Self {
        self.return_ns = Some(return_ns);
        self.outcome = Outcome::Ok;
        self.response = Some(response);
        self
    }

    /// Marks the operation as definitely failed; see [`outcome_of`](super::outcome_of).
    #[must_use]
    pub fn failed(mut self, return_ns: u64, error: RpcError) -> Self {
        self.return_ns = Some(return_ns);
        self.outcome = Outcome::Fail;
        self.response = Some(Response::Error(error));
        self
    }

    /// Marks the operation as indeterminate: it may take effect at any time, or never.
    #[must_use]
    pub fn unknown(mut self, error: RpcError) -> Self {
        self.return_ns = None;
        self.outcome = Outcome::Unknown;
        self.response = Some(Response::Error(error));
        self
    }

    /// Creates the record of a request sent on a watch stream (`watch_create`, `watch_cancel`, `watch_progress`).
    /// Any responses are recorded separately, as `watch_response` records.
    pub fn sent(id: u64, process: u64, member: u64, at_ns: u64, request: Request) -> Self {
        let mut record = Record::called(id, process, member, at_ns, request);
        record.return_ns = Some(at_ns);
        record.outcome = Outcome::Ok;
        record
    }

    /// Creates the record of a response received on a watch stream.
    pub fn watch_response(on: OnStream, response: WatchResponse) -> Self {
        let OnStream { id, process, member, at_ns, stream } = on;
        let request = Request::WatchResponse(StreamRef { stream });
        Record::called(id, process, member, at_ns, request).ok(at_ns, Response::Watch(response))
    }

    /// Creates a `quiesced` record: no fault was active from `from_ns` to `to_ns`, and the recorder kept reading its
    /// watch streams.
    pub fn quiesced(id: u64, from_ns: u64, to_ns: u64) -> Self {
        let request = Request::Quiesced(QuiescedRequest::default());
        let mut record = Record::sent(id, 0, 0, from_ns, request);
        record.return_ns = Some(to_ns);
        record
    }

    /// Creates the record of a watch stream closing, with its error if there was one.
    pub fn watch_end(on: OnStream, error: Option<RpcError>) -> Self {
        let OnStream { id, process, member, at_ns, stream } = on;
        let request = Request::WatchEnd(StreamRef { stream });
        let mut record = Record::sent(id, process, member, at_ns, request);
        record.response = error.map(Response::Error);
        record
    }
}
