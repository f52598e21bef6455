//! The peer listener, which is available from process start.
//!
//! Until the member joins Raft, the listener reports the member's condition, serves intact records and records which
//! members dial it. Members that are still waiting to start can therefore repair one another.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use mettle_api::peer::{
    Frame, Head, IntroduceRequest, Introduced, LeaseRequest, LeaseResponse, MembersRequest,
    MembersResponse, RecordsRequest, RecordsResponse, ReportResponse, SnapshotEnd, StandingRequest,
    StandingResponse, StateRequest, StreamEnd, peer_server::Peer, reporter_server::Reporter,
};
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status, Streaming};

use super::callers::Callers;
use super::gate;
use super::handshake::BootState;
use super::header::{PeerHello, accept};
use super::inbound::PeerService;
use super::inbox::Inbox;
use super::known_peers::FirstIncarnations;
use super::records::{self, RecordCopies, RecordName};
use super::report::{self, Condition, Report, Stake};
use super::status::{self, REQUEST_TIMEOUT};
use super::voucher::{Voucher, Vouchers};
use crate::identity::{BootId, Identity};
use crate::platform::{BoxFuture, Platform, timeout};

/// A function that reads records for a peer that is repairing its own copies.
pub type RecordSource =
    Arc<dyn Fn(Vec<RecordName>) -> BoxFuture<'static, RecordCopies> + Send + Sync>;

/// The peer listener: serves a few requests itself during startup, then delegates to [`PeerService`].
pub struct PeerListener<I> {
    platform: Platform,
    vouchers: Vouchers,
    service: OnceLock<PeerService<I>>,
    starting: Mutex<Starting>,
    callers: Callers,
}

#[derive(Default)]
struct Starting {
    own: Option<(Identity, Report, FirstIncarnations)>,
    stake: Option<Stake>,
    lender: Option<RecordSource>,
}

fn not_started() -> Status {
    Status::unavailable("the member is still starting")
}

impl<I: Inbox> PeerListener<I> {
    /// Creates a listener for a member that has not yet loaded its identity.
    pub fn new(platform: Platform) -> PeerListener<I> {
        PeerListener {
            platform,
            vouchers: Vouchers::default(),
            service: OnceLock::new(),
            starting: Mutex::default(),
            callers: Callers::default(),
        }
    }

    fn starting(&self) -> MutexGuard<'_, Starting> {
        self.starting.lock().expect("lock poisoned")
    }

    /// Sets the identity, status report and known peers to serve during startup.
    pub fn show(&self, identity: Identity, report: Report, met: FirstIncarnations) {
        self.starting().own = Some((identity, report, met));
    }

    pub fn show_stake(&self, stake: Stake) {
        self.starting().stake = Some(stake);
    }

    /// Sets the source of records for peers' repair requests during startup.
    pub fn lend(&self, lender: Option<RecordSource>) {
        self.starting().lender = lender;
    }

    /// Returns the members that have dialled this listener.
    pub fn callers(&self) -> &Callers {
        &self.callers
    }

    /// Ends the startup phase and routes all further requests to `service`.
    pub fn open(&self, service: PeerService<I>) {
        let is_first =
            self.service.set(service.behind(&self.platform, self.callers.clone())).is_ok();
        assert!(is_first, "the peer service was installed twice");
    }

    /// Returns the vouchers for this member's own requests.
    pub fn vouchers(&self) -> &Vouchers {
        self.service.get().map_or(&self.vouchers, |service| &service.register.own().vouchers)
    }

    /// Fails unless a request for keys comes from the process at a member's listed peer URL.
    async fn verify(&self, head: Option<Head>, headers: &MetadataMap) -> Result<(), Status> {
        let (identity, members) = if let Some(service) = self.service.get() {
            (service.identity, service.register.own().report().members.clone())
        } else {
            let starting = self.starting();
            let (identity, report, _) = starting.own.as_ref().ok_or_else(not_started)?;
            (*identity, report.members.clone())
        };
        let head = head.ok_or_else(|| Status::invalid_argument("the request has no header"))?;
        let sender = accept(head, identity)?.identity.member_id;
        let listed = (sender, gate::listed_at(&self.platform, &members, sender));
        let own = PeerHello { identity, beginning: BootState::default() };
        let call = Voucher::of(headers).is_confirmed(&self.platform, own, listed, REQUEST_TIMEOUT);
        call.await.then_some(()).ok_or_else(gate::refusal)
    }

    fn service(&self) -> Result<&PeerService<I>, Status> {
        self.service.get().ok_or_else(not_started)
    }

    /// Returns the requester's incarnation on record, and this member's startup status report.
    fn shown(&self, head: Option<Head>) -> Result<(BootId, Report), Status> {
        let starting = self.starting();
        let (identity, report, met) = starting.own.as_ref().ok_or_else(not_started)?;
        let head = head.ok_or_else(|| Status::invalid_argument("the request has no header"))?;
        let sender = accept(head, *identity)?.identity.member_id;
        Ok((met.get(&sender).copied().unwrap_or_default(), report.clone()))
    }
}

#[tonic::async_trait]
impl<I: Inbox> Peer for PeerListener<I> {
    async fn stream(
        &self,
        request: Request<Streaming<Frame>>,
    ) -> Result<Response<StreamEnd>, Status> {
        if let Some(service) = self.service.get() {
            return service.stream(request).await;
        }
        let mut frames = request.into_inner();
        if let Ok(Ok(Some(first))) =
            timeout(&*self.platform.clock, REQUEST_TIMEOUT, frames.message()).await
        {
            self.callers.note(&first);
        }
        Err(not_started())
    }

    async fn standing(
        &self,
        request: Request<StandingRequest>,
    ) -> Result<Response<StandingResponse>, Status> {
        if let Some(service) = self.service.get() {
            return service.standing(request).await;
        }
        // Earlier releases assume that any responder is healthy, so respond only if this member has no log.
        let (known, report) = self.shown(request.into_inner().head)?;
        let is_empty = report.condition == Condition::Empty;
        is_empty.then(|| Response::new(status::response(true, known))).ok_or_else(not_started)
    }

    async fn records(
        &self,
        request: Request<RecordsRequest>,
    ) -> Result<Response<RecordsResponse>, Status> {
        self.verify(request.get_ref().head, request.metadata()).await?;
        if let Some(service) = self.service.get() {
            return service.records(request).await;
        }
        let RecordsRequest { revisions, .. } = request.into_inner();
        let lender = self.starting().lender.clone().ok_or_else(not_started)?;
        Ok(Response::new(records::answer(lender(records::wanted(&revisions)?).await)))
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<Frame>>,
    ) -> Result<Response<SnapshotEnd>, Status> {
        self.service()?.snapshot(request).await
    }

    async fn introduce(
        &self,
        request: Request<IntroduceRequest>,
    ) -> Result<Response<Introduced>, Status> {
        self.service()?.introduce(request).await
    }

    async fn members(
        &self,
        request: Request<MembersRequest>,
    ) -> Result<Response<MembersResponse>, Status> {
        self.service()?.members(request).await
    }

    async fn lease(
        &self,
        request: Request<LeaseRequest>,
    ) -> Result<Response<LeaseResponse>, Status> {
        self.service()?.lease(request).await
    }

    type StateStream = <PeerService<I> as Peer>::StateStream;

    async fn state(
        &self,
        request: Request<StateRequest>,
    ) -> Result<Response<Self::StateStream>, Status> {
        let service = self.service()?;
        self.verify(request.get_ref().head, request.metadata()).await?;
        service.state(request).await
    }
}

#[tonic::async_trait]
impl<I: Inbox> Reporter for PeerListener<I> {
    async fn report(
        &self,
        request: Request<StandingRequest>,
    ) -> Result<Response<ReportResponse>, Status> {
        if let Some(answer) = self.vouchers().confirm(&request) {
            return answer;
        }
        if let Some(service) = self.service.get() {
            return service.report(request).await;
        }
        let (known, report) = self.shown(request.into_inner().head)?;
        Ok(Response::new(report::response(known, &report, self.starting().stake)))
    }
}
