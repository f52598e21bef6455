//! Proves that a request for keys comes from the process at a member's listed peer URL.
//!
//! Member ids are public. So the requester attaches a random *voucher*, and the other member calls the listed URL back
//! to ask whether it was issued there. The question and the answer are headers of a `Report` call.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard};

use futures_util::future::select_ok;
use mettle_api::peer::{ReportResponse, StandingRequest, reporter_client::ReporterClient};
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Code, Request, Response, Status};

use super::address::reach_all;
use super::header::{PeerHello, header};
use super::outbound::channel;
use super::status::REQUEST_TIMEOUT;
use crate::command::MemberRecord;
use crate::consensus::types::NodeId;
use crate::platform::{Platform, timeout};

const VOUCHER: &str = "mettle-voucher";

/// The vouchers of this process's requests in flight.
#[derive(Debug, Default)]
pub struct Vouchers(Mutex<BTreeSet<u64>>);

/// A voucher that is valid until it is dropped.
pub(super) struct Voucher<'a>(&'a Vouchers, u64);

impl Drop for Voucher<'_> {
    fn drop(&mut self) {
        self.0.issued().remove(&self.1);
    }
}

impl Vouchers {
    fn issued(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        self.0.lock().expect("lock poisoned")
    }

    /// Attaches a new voucher to `request`.
    pub(super) fn attach<T>(&self, platform: &Platform, request: &mut Request<T>) -> Voucher<'_> {
        let number = platform.entropy.next_u64();
        self.issued().insert(number);
        request.metadata_mut().insert(VOUCHER, MetadataValue::from(number));
        Voucher(self, number)
    }

    /// Answers a call back, if the request is one. Each voucher is confirmed only once.
    pub(super) fn confirm(
        &self,
        request: &MetadataMap,
    ) -> Option<Result<Response<ReportResponse>, Status>> {
        let number = request.get(VOUCHER)?.to_str().ok().and_then(|text| text.parse().ok());
        Some(if number.is_some_and(|number| self.issued().remove(&number)) {
            Ok(Response::new(ReportResponse::default()))
        } else {
            Err(Status::permission_denied("this member has not sent that request"))
        })
    }
}

/// Asks `member` whether it has sent the request with these headers. An earlier release ignores the question, and
/// answers if it has that id.
pub(super) async fn verify(
    platform: &Platform,
    own: PeerHello,
    member: &MemberRecord,
    headers: &MetadataMap,
) -> Result<(), Status> {
    let voucher =
        headers.get(VOUCHER).cloned().unwrap_or_else(|| MetadataValue::from_static("none"));
    let call = |addr| Box::pin(call_back(platform, own, (member.id, addr), voucher.clone()));
    let calls = select_ok(reach_all(&*platform.net, member).into_iter().map(call));
    match timeout(&*platform.clock, REQUEST_TIMEOUT, calls).await {
        Ok(Ok(_)) => Ok(()),
        _ => Err(Status::permission_denied(
            "the member's listed peer URL has not confirmed this request",
        )),
    }
}

async fn call_back(
    platform: &Platform,
    own: PeerHello,
    (to, addr): (NodeId, SocketAddr),
    voucher: MetadataValue<tonic::metadata::Ascii>,
) -> Result<(), Status> {
    let mut request = Request::new(StandingRequest { head: Some(header(own, to)) });
    request.metadata_mut().insert(VOUCHER, voucher);
    match ReporterClient::new(channel(platform, addr)).report(request).await {
        Err(status) if status.code() != Code::Unimplemented => Err(status),
        _ => Ok(()),
    }
}
