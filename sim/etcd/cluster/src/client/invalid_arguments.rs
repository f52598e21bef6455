//! Requests with invalid arguments, each with the error that a member must return. The history format cannot
//! represent them.
//!
//! # Source
//! etcd `rpctypes/error.go` and grpc-go's health service. One error is specific to Mettle: etcd accepts an unknown
//! comparison. Both servers ignore an alarm without a type.

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::alarm_request::AlarmAction;
use mettle_api::etcdserverpb::downgrade_request::DowngradeAction;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::range_request::SortOrder;
use mettle_api::health::{HealthCheckRequest, health_client::HealthClient};
use mettle_world::member::Member;
use tonic::Code::{self, FailedPrecondition, InvalidArgument, NotFound, Unimplemented, Unknown};
use tonic::Status;

use super::{Client, timed};

/// A value that no enum in the API defines.
const UNDEFINED: i32 = 99;

/// An expected gRPC status code and message. A message that ends in `…` is matched as a prefix.
pub type Refusal = (Code, &'static str);

/// A kind of request with invalid arguments.
#[derive(Clone, Copy, Debug)]
pub enum InvalidRequest {
    SortOrder,
    Comparison,
    SortedStream,
    FilteredStream,
    PeerUrl,
    Version,
    NothingToCancel,
    DowngradeAction,
    AlarmWithoutKind,
    Login,
    Service,
}

impl InvalidRequest {
    /// Returns whether the request becomes valid while a downgrade is enabled.
    pub(crate) fn fits_a_downgrade(self) -> bool {
        matches!(self, InvalidRequest::NothingToCancel)
    }
}

/// Each invalid request with its expected status code and message.
pub const WRONG: [(InvalidRequest, Code, &str); 11] = [
    (InvalidRequest::SortOrder, InvalidArgument, "etcdserver: invalid sort option"),
    (InvalidRequest::Comparison, InvalidArgument, "etcdserver: invalid compare"),
    (
        InvalidRequest::SortedStream,
        Unimplemented,
        "RangeStream does not support custom sort orders",
    ),
    (
        InvalidRequest::FilteredStream,
        Unimplemented,
        "RangeStream does not support revision filters",
    ),
    (InvalidRequest::PeerUrl, InvalidArgument, "etcdserver: given member URLs are invalid"),
    (InvalidRequest::Version, InvalidArgument, "etcdserver: wrong downgrade target version format"),
    (InvalidRequest::NothingToCancel, FailedPrecondition, "etcdserver: no inflight downgrade job"),
    (InvalidRequest::DowngradeAction, Unknown, "etcdserver: unknown method"),
    (InvalidRequest::AlarmWithoutKind, Code::Ok, ""),
    (InvalidRequest::Login, FailedPrecondition, "etcdserver: authentication is not enabled"),
    (InvalidRequest::Service, NotFound, "unknown service"),
];

impl Client {
    /// Sends the invalid request. Returns `Ok` if the member accepted it.
    pub(crate) async fn ask_wrong(
        &self,
        at: Member,
        wrong: InvalidRequest,
        deadline_ns: u64,
    ) -> Result<(), Status> {
        let channel = self.channel(at);
        let mut kv = KvClient::new(channel.clone());
        let range = pb::RangeRequest { key: "k".into(), ..Default::default() };
        let mut stream = async |range| {
            kv.range_stream(timed(range, deadline_ns)).await?.into_inner().message().await.map(drop)
        };
        let downgrade = async |action| {
            let request = pb::DowngradeRequest { action, version: "3".into() };
            self.rpc(at, request, deadline_ns).await.map(drop)
        };
        match wrong {
            InvalidRequest::SortOrder => {
                let range = pb::RangeRequest { sort_order: UNDEFINED, ..range };
                kv.range(timed(range, deadline_ns)).await.map(drop)
            }
            InvalidRequest::Comparison => {
                let compare =
                    pb::Compare { key: range.key, result: UNDEFINED, ..Default::default() };
                let txn = pb::TxnRequest { compare: vec![compare], ..Default::default() };
                kv.txn(timed(txn, deadline_ns)).await.map(drop)
            }
            InvalidRequest::SortedStream => {
                stream(pb::RangeRequest { sort_order: SortOrder::Descend.into(), ..range }).await
            }
            InvalidRequest::FilteredStream => {
                stream(pb::RangeRequest { min_mod_revision: 1, ..range }).await
            }
            InvalidRequest::PeerUrl => self.member_add(at, "x", true, deadline_ns).await.map(drop),
            InvalidRequest::Version => downgrade(DowngradeAction::Enable.into()).await,
            InvalidRequest::NothingToCancel => downgrade(DowngradeAction::Cancel.into()).await,
            InvalidRequest::DowngradeAction => downgrade(UNDEFINED).await,
            InvalidRequest::AlarmWithoutKind => {
                let raise = AlarmAction::Activate;
                self.alarm(at, raise, pb::AlarmType::None, 0, deadline_ns).await.map(drop)
            }
            InvalidRequest::Login => {
                self.rpc(at, pb::AuthenticateRequest::default(), deadline_ns).await.map(drop)
            }
            InvalidRequest::Service => {
                let check = HealthCheckRequest { service: "nobody.Knows".to_owned() };
                HealthClient::new(channel).check(timed(check, deadline_ns)).await.map(drop)
            }
        }
    }
}
