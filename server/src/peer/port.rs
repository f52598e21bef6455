//! The peer port from the start of a process on.
//!
//! Until the member takes part in consensus, the port reports the member's condition, lends intact records and notes
//! callers. Waiting members can therefore repair one another.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use mettle_api::peer::{
    Frame, Head, IntroduceRequest, Introduced, LeaseRequest, LeaseResponse, MembersRequest,
    MembersResponse, RecordsRequest, RecordsResponse, ReportResponse, SnapshotEnd, StandingRequest,
    StandingResponse, StateRequest, StreamEnd, peer_server::Peer, reporter_server::Reporter,
};
use tonic::{Request, Response, Status, Streaming};

use super::acquaintances::FirstLives;
use super::callers::Callers;
use super::head::accept;
use super::inbound::PeerService;
use super::received::Inbox;
use super::records::{self, Lent, RecordName};
use super::report::{self, Condition, Report};
use super::standing::{self, ANSWER_WITHIN};
use crate::identity::{Identity, Life};
use crate::platform::{BoxFuture, Clock, timeout};

/// Reads records for another member.
pub type Lender = Arc<dyn Fn(Vec<RecordName>) -> BoxFuture<'static, Lent> + Send + Sync>;

/// See the module documentation.
pub struct Port<I> {
    clock: Arc<dyn Clock>,
    service: OnceLock<PeerService<I>>,
    starting: Mutex<Starting>,
    callers: Callers,
}

#[derive(Default)]
struct Starting {
    own: Option<(Identity, Report, FirstLives)>,
    lender: Option<Lender>,
}

fn not_started() -> Status {
    Status::unavailable("the member does not take part yet")
}

impl<I: Inbox> Port<I> {
    /// A port whose member knows nothing of itself yet.
    pub fn new(clock: Arc<dyn Clock>) -> Port<I> {
        Port {
            clock,
            service: OnceLock::new(),
            starting: Mutex::default(),
            callers: Callers::default(),
        }
    }

    fn starting(&self) -> MutexGuard<'_, Starting> {
        self.starting.lock().expect("no holder panics")
    }

    /// Sets what the starting member reports, and which peers it has met.
    pub fn show(&self, identity: Identity, report: Report, met: FirstLives) {
        self.starting().own = Some((identity, report, met));
    }

    /// Sets where records come from.
    pub fn lend(&self, lender: Option<Lender>) {
        self.starting().lender = lender;
    }

    /// The members that have dialled this port.
    pub fn callers(&self) -> &Callers {
        &self.callers
    }

    /// From now on, all requests go to the service.
    pub fn open(&self, service: PeerService<I>) {
        let is_first = self.service.set(service.with_callers(self.callers.clone())).is_ok();
        assert!(is_first, "a process has one peer service");
    }

    fn service(&self) -> Result<&PeerService<I>, Status> {
        self.service.get().ok_or_else(not_started)
    }

    /// The report of the starting member, and the incarnation in which it has met the sender.
    fn shown(&self, head: Option<Head>) -> Result<(Life, Report), Status> {
        let starting = self.starting();
        let (identity, report, met) = starting.own.as_ref().ok_or_else(not_started)?;
        let head = head.ok_or_else(|| Status::invalid_argument("a request has a head"))?;
        let sender = accept(head, *identity)?.identity.member_id;
        Ok((met.get(&sender).copied().unwrap_or_default(), report.clone()))
    }
}

#[tonic::async_trait]
impl<I: Inbox> Peer for Port<I> {
    async fn stream(
        &self,
        request: Request<Streaming<Frame>>,
    ) -> Result<Response<StreamEnd>, Status> {
        if let Some(service) = self.service.get() {
            return service.stream(request).await;
        }
        let mut frames = request.into_inner();
        if let Ok(Ok(Some(first))) = timeout(&*self.clock, ANSWER_WITHIN, frames.message()).await {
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
        // An earlier release would count any response as that of an intact witness.
        let (known, report) = self.shown(request.into_inner().head)?;
        let is_empty = report.condition == Condition::Empty;
        is_empty.then(|| Response::new(standing::response(true, known))).ok_or_else(not_started)
    }

    async fn records(
        &self,
        request: Request<RecordsRequest>,
    ) -> Result<Response<RecordsResponse>, Status> {
        if let Some(service) = self.service.get() {
            return service.records(request).await;
        }
        let RecordsRequest { head, revisions } = request.into_inner();
        self.shown(head)?;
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
        self.service()?.state(request).await
    }
}

#[tonic::async_trait]
impl<I: Inbox> Reporter for Port<I> {
    async fn report(
        &self,
        request: Request<StandingRequest>,
    ) -> Result<Response<ReportResponse>, Status> {
        if let Some(service) = self.service.get() {
            return service.report(request).await;
        }
        let (known, report) = self.shown(request.into_inner().head)?;
        Ok(Response::new(report::response(known, &report)))
    }
}
