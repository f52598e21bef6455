//! What the proxy needs to know about each gRPC method in order to forward it.

use mettle_api::etcdserverpb::{self as pb, request_op};
use mettle_core::transport::PREFIX_BYTES;
use prost::Message;

use crate::api::STREAMS;

pub(super) const AUTHENTICATE: &str = "/etcdserverpb.Auth/Authenticate";
pub(super) const RANGE: &str = "/etcdserverpb.KV/Range";
pub(super) const WATCH: &str = "/etcdserverpb.Watch/Watch";
pub(super) const TIME_TO_LIVE: &str = "/etcdserverpb.Lease/LeaseTimeToLive";
pub(super) const REVOKE: &str = "/etcdserverpb.Lease/LeaseRevoke";
pub(super) const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
pub(super) const ALARM: &str = "/etcdserverpb.Maintenance/Alarm";
pub(super) const MEMBER_LIST: &str = "/etcdserverpb.Cluster/MemberList";

/// The shape of a method's responses.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum MethodKind {
    Unary,
    /// A unary call outside the KV service that changes keys.
    IndirectWrite,
    /// A finite stream of large messages.
    Download,
    /// An endless stream of keys and values.
    Events,
    /// An endless stream of small messages.
    Signals,
}

impl MethodKind {
    pub(super) fn of(path: &str) -> MethodKind {
        match path {
            REVOKE
            | "/v3lockpb.Lock/Lock"
            | "/v3lockpb.Lock/Unlock"
            | "/v3electionpb.Election/Campaign"
            | "/v3electionpb.Election/Proclaim"
            | "/v3electionpb.Election/Resign" => MethodKind::IndirectWrite,
            "/etcdserverpb.KV/RangeStream" | "/etcdserverpb.Maintenance/Snapshot" => {
                MethodKind::Download
            }
            WATCH | "/v3electionpb.Election/Observe" => MethodKind::Events,
            _ if path == "/grpc.health.v1.Health/Watch" || STREAMS.contains(&path) => {
                MethodKind::Signals
            }
            _ => MethodKind::Unary,
        }
    }

    pub(super) fn is_unary(self) -> bool {
        matches!(self, MethodKind::Unary | MethodKind::IndirectWrite)
    }
}

/// Decodes a body that consists of exactly one uncompressed message.
pub(super) fn decode<M: Message + Default>(body: &[u8]) -> Option<M> {
    let ([0, length @ ..], message) = body.split_first_chunk::<PREFIX_BYTES>()? else {
        return None;
    };
    (u32::from_be_bytes(*length) as usize == message.len()).then(|| M::decode(message).ok())?
}

/// Returns whether a request whose response can be large changes nothing, and so may be repeated.
pub(super) fn is_read(path: &str, body: &[u8]) -> bool {
    match path {
        RANGE
        | TIME_TO_LIVE
        | "/etcdserverpb.Lease/LeaseLeases"
        | "/v3electionpb.Election/Leader" => true,
        "/etcdserverpb.KV/Txn" => decode(body).is_some_and(|txn| only_reads(&txn)),
        _ => false,
    }
}

fn only_reads(txn: &pb::TxnRequest) -> bool {
    txn.success.iter().chain(&txn.failure).all(|op| match &op.request {
        Some(request_op::Request::RequestRange(_)) => true,
        Some(request_op::Request::RequestTxn(nested)) => only_reads(nested),
        _ => false,
    })
}

/// Returns whether a request only asks for the state of the cluster, as health checks do.
pub(super) fn is_monitoring(path: &str, body: &[u8]) -> bool {
    match path {
        MEMBER_LIST | "/etcdserverpb.Maintenance/Status" => true,
        ALARM => decode::<pb::AlarmRequest>(body)
            .is_some_and(|it| it.action == i32::from(pb::alarm_request::AlarmAction::Get)),
        _ => false,
    }
}
