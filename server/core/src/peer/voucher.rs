//! Proves that a request comes from the process at a member's listed peer URL.
//!
//! Member ids are public. So a process attaches a random *voucher* to what it sends to a peer, and the peer calls the
//! listed URL back to ask whether the voucher was issued there. That callback is a `Report` request with a voucher and
//! without an incarnation.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use mettle_api::peer::{ReportResponse, StandingRequest, reporter_client::ReporterClient};
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Code, Request, Response, Status};

use super::header::{PeerHello, header};
use super::outbound::channel;
use crate::consensus::types::NodeId;
use crate::platform::{Platform, timeout};

const VOUCHER: &str = "mettle-voucher";

/// A random number that only one process and one of its peers know. Zero means that the request had none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Voucher(u64);

impl Voucher {
    /// Reads a request's voucher. Earlier releases send none.
    pub(super) fn of(headers: &MetadataMap) -> Voucher {
        Voucher(headers.get(VOUCHER).and_then(|it| it.to_str().ok()?.parse().ok()).unwrap_or(0))
    }

    pub(super) fn attach<T>(self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.metadata_mut().insert(VOUCHER, MetadataValue::from(self.0));
        request
    }

    /// Returns whether member `to` confirms this voucher at one of `addrs` within `patience`. An earlier release
    /// ignores the question, and answers if it has that id.
    pub(super) async fn is_confirmed(
        self,
        platform: &Platform,
        own: PeerHello,
        (to, addrs): (NodeId, Vec<SocketAddr>),
        patience: Duration,
    ) -> bool {
        let call = async |addr| {
            let request = self.attach(StandingRequest { head: Some(header(own, to)) });
            let answer = ReporterClient::new(channel(platform, addr)).report(request).await;
            answer.err().is_none_or(|status| status.code() == Code::Unimplemented)
        };
        let calls: FuturesUnordered<_> = addrs.into_iter().map(call).collect();
        timeout(&*platform.clock, patience, calls.any(std::future::ready)).await.unwrap_or(false)
    }
}

/// The vouchers that this process has issued, one for each peer.
#[derive(Debug, Default)]
pub struct Vouchers(Mutex<BTreeMap<NodeId, Voucher>>);

impl Vouchers {
    fn issued(&self) -> MutexGuard<'_, BTreeMap<NodeId, Voucher>> {
        self.0.lock().expect("lock poisoned")
    }

    pub(super) fn for_peer(&self, platform: &Platform, to: NodeId) -> Voucher {
        *self.issued().entry(to).or_insert_with(|| Voucher(platform.entropy.next_u64().max(1)))
    }

    /// Answers a callback. Returns `None` for any other request.
    pub(super) fn confirm(
        &self,
        request: &Request<StandingRequest>,
    ) -> Option<Result<Response<ReportResponse>, Status>> {
        request.metadata().get(VOUCHER)?;
        let head = request.get_ref().head.filter(|head| head.incarnation == 0)?;
        let issued = self.issued().get(&head.from).copied();
        Some(if issued == Some(Voucher::of(request.metadata())) {
            Ok(Response::new(ReportResponse::default()))
        } else {
            Err(Status::permission_denied("this member has not sent that request"))
        })
    }
}
