//! The receiving side of the peer transport: validates senders, decodes messages and delivers them to the inbox.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mettle_api::peer::peer_server::Peer;
use mettle_api::peer::{
    Frame, Head, IntroduceRequest, Introduced, LeaseRequest, LeaseResponse, MembersRequest,
    MembersResponse, RecordsRequest, RecordsResponse, ReportResponse, SnapshotEnd, StandingRequest,
    StandingResponse, StateRequest, StreamEnd,
};
use tokio::sync::oneshot;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt as _};
use tonic::{Request, Response, Status, Streaming};

use super::byte_budget::ByteBudget;
use super::callers::{Callers, Greeting, copies_in, kind_in, url_in};
use super::checksum::open;
use super::gate::{Admission, Claim, Gate};
use super::handshake::RejectReason;
use super::header::{PeerHello, accept};
use super::inbox::{Closed, Inbox, Received};
use super::registry::PeerRegistry;
use super::rejection::refuse;
use super::report::{self, Condition, Stake};
use super::snapshot_receiver::SnapshotReceiver;
use super::traffic::Traffic;
use super::voucher::Voucher;
use super::{lease, members, records, status};
use crate::command::Command;
use crate::consensus::types::{Message, MessageBody, Payload};
use crate::identity::{BootId, Identity};
use crate::platform::{Clock, Elapsed, Platform, Timer, timeout};
use crate::{planted, probe};

/// Idle timeout between complete frames of a snapshot stream. The sender may resume on a new stream.
const SNAPSHOT_SILENCE_MAX: Duration = Duration::from_secs(15);
/// Idle timeout of a Raft stream, in keep-alive intervals. The sender sends a frame in every interval, so a longer
/// silence may mean that the framing is corrupt.
const IDLE_INTERVALS_MAX: u32 = 3;
/// Shorter than the timeout of the request itself, so that a member that cannot be reached still gets its response.
const REJOIN_CALLBACK_TIMEOUT: Duration = Duration::from_millis(900);

/// An inbound stream with an idle timer.
struct Frames<'a> {
    stream: Streaming<Frame>,
    voucher: Voucher,
    timer: Timer<'a>,
}

impl Frames<'_> {
    /// Returns the next frame, or an error if none arrives within `silence_max`.
    async fn next(&mut self, silence_max: Duration) -> Result<Option<Frame>, Status> {
        if planted!("no_peer_stream_timeout") {
            return self.stream.message().await;
        }
        let next = self.timer.limit(silence_max, self.stream.message()).await;
        next.unwrap_or_else(|Elapsed| {
            probe!("peer stream silent");
            Err(Status::deadline_exceeded("timed out waiting for the next frame"))
        })
    }
}

/// The sender of a stream, with the incarnation and boot count it had when it opened the stream.
#[derive(Clone, Copy)]
struct RemotePeer {
    member: u64,
    life: BootId,
    voucher: Voucher,
    admission: Admission,
}

/// The gRPC service on the peer URL.
#[derive(Clone)]
pub struct PeerService<I> {
    pub(super) identity: Identity,
    pub(super) register: Arc<PeerRegistry>,
    clock: Arc<dyn Clock>,
    allowance: ByteBudget,
    /// Timeout for a stream's header. A longer wait may mean that the framing is corrupt.
    header_timeout: Duration,
    traffic: Traffic,
    snapshots: SnapshotReceiver,
    callers: Callers,
    /// Set by the listener, through which all requests of a running member arrive.
    gate: Option<Arc<Gate>>,
    inbox: I,
}

impl<I: Inbox> PeerService<I> {
    /// Creates a service that delivers messages to `inbox` from peers that `register` accepts. `allowance` limits the
    /// bytes of forwarded proposals, and `header_timeout` is the timeout for a stream's header.
    pub fn new(
        identity: Identity,
        register: Arc<PeerRegistry>,
        clock: Arc<dyn Clock>,
        allowance: ByteBudget,
        header_timeout: Duration,
        inbox: I,
    ) -> PeerService<I> {
        let (traffic, snapshots) = (Traffic::default(), SnapshotReceiver::default());
        let callers = Callers::default();
        PeerService {
            identity,
            register,
            clock,
            allowance,
            header_timeout,
            traffic,
            snapshots,
            callers,
            gate: None,
            inbox,
        }
    }

    /// Connects the service to the listener's list of callers, and makes it verify who sends a stream.
    pub(super) fn behind(self, platform: &Platform, callers: Callers) -> PeerService<I> {
        let shown = self.register.own().clone();
        let gate = Gate::new(platform.clone(), self.identity, shown, self.header_timeout);
        PeerService { callers, gate: Some(Arc::new(gate)), ..self }
    }

    /// Returns the per-peer traffic counters.
    pub fn traffic(&self) -> &Traffic {
        &self.traffic
    }

    fn frames(&self, request: Request<Streaming<Frame>>) -> Frames<'_> {
        let (voucher, timer) = (Voucher::of(request.metadata()), Timer::new(&*self.clock));
        Frames { stream: request.into_inner(), voucher, timer }
    }

    /// Reads a stream's header and returns the sender and the first frame. Rejects a stream addressed to another member
    /// and a sender whose disk was replaced.
    async fn read_header(&self, frames: &mut Frames<'_>) -> Result<(RemotePeer, Frame), Status> {
        let Some(first @ Frame { head: Some(head), .. }) = frames.next(self.header_timeout).await?
        else {
            return Err(Status::invalid_argument("the stream does not start with a header"));
        };
        self.callers.note(&first);
        let (speaker, greeting) = (accept(head, self.identity)?, Greeting::in_frame(&first)?);
        Ok((self.meet(speaker, frames.voucher, greeting.as_ref()).await?, first))
    }

    async fn meet(
        &self,
        speaker: PeerHello,
        voucher: Voucher,
        greeting: Option<&Greeting>,
    ) -> Result<RemotePeer, Status> {
        let (member, life) = (speaker.identity.member_id, speaker.beginning.life);
        let (claim, mut admission) = (Claim { member, voucher }, Admission::Confirmed);
        if let Some(gate) = self.gate.as_ref().filter(|gate| !gate.has_confirmed(claim)) {
            // A removed or outdated member must learn that, wherever it runs.
            if let Some(reason) = self.register.objection(member, speaker.beginning, greeting) {
                return Err(self.refuse(speaker, &reason));
            }
            admission = Box::pin(gate.admit(claim)).await?;
        }
        let met = self.register.greet(member, speaker.beginning, greeting);
        met.map_err(|stranger| self.refuse(speaker, &stranger))?;
        Ok(RemotePeer { member, life, voucher, admission })
    }

    /// Runs `work` on a peer's stream, for as long as that peer is admitted.
    async fn while_admitted<T>(
        &self,
        RemotePeer { member, voucher, admission, .. }: RemotePeer,
        work: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let Some(gate) = self.gate.as_ref().filter(|_| admission == Admission::Needed) else {
            return work.await;
        };
        tokio::select! {
            biased;
            result = work => result,
            status = Box::pin(gate.revoked(Claim { member, voucher })) => Err(status),
        }
    }

    fn refuse(&self, speaker: PeerHello, why: &RejectReason) -> Status {
        refuse(self.identity, speaker, why, &self.register.own().report().history)
    }

    /// Returns whether `message` may reach the Raft core, given the sender's history. A fork ends the stream.
    fn admits(&self, message: &Message, greeting: Option<&Greeting>) -> Result<bool, Status> {
        let greeting = if planted!("wiped_member_rejoins", "lost_wal_resumes_from_snapshot") {
            None
        } else {
            greeting
        };
        let Some(Greeting { history, .. }) = greeting else {
            return Ok(true);
        };
        let own = &self.register.own().report().history;
        if own.is_forked_from(history) {
            return Err(Status::failed_precondition(
                RejectReason::Forked(message.from).to_string(),
            ));
        }
        // Responses are not filtered, so that a leader can replace the peer's uncommitted entries.
        let asserts_log = matches!(
            message.body,
            MessageBody::PreVote { .. }
                | MessageBody::Vote { .. }
                | MessageBody::Append { .. }
                | MessageBody::Committed { .. }
                | MessageBody::Durable { .. }
                | MessageBody::Held(_)
                | MessageBody::Heartbeat { .. }
                | MessageBody::TimeoutNow
        );
        Ok(!(asserts_log && own.overrules(history)))
    }

    pub(super) async fn report(
        &self,
        request: Request<StandingRequest>,
    ) -> Result<Response<ReportResponse>, Status> {
        let known = self.life_of(request).await?;
        let mut own = self.register.own().report().clone();
        if self.register.own().vote_floor().is_some() {
            own.condition = Condition::OldCopy;
        }
        let stake = Stake { latest_write: self.register.own().latest_write(), is_forcing: false };
        Ok(Response::new(report::response(known, &own, Some(stake))))
    }

    /// Returns the requester's incarnation on record. If the header has another non-zero one, it asks to rejoin.
    async fn life_of(&self, request: Request<StandingRequest>) -> Result<BootId, Status> {
        let speaker = self.requester(request.get_ref().head)?;
        let (member, wanted) = (speaker.identity.member_id, speaker.beginning.life);
        let life = self.register.life_of(member);
        if wanted.incarnation != 0 && wanted != life {
            probe!("peer asks to rejoin");
            let claim = Claim { member, voucher: Voucher::of(request.metadata()) };
            let is_confirmed = match &self.gate {
                Some(gate) => Box::pin(gate.confirms(claim, REJOIN_CALLBACK_TIMEOUT)).await,
                None => true,
            };
            if is_confirmed {
                self.give(Received::Rejoins { member, life: wanted }).await?;
            }
        }
        Ok(life)
    }

    /// Returns the sender of a request. Rejects a request addressed to another member or sent by a removed member.
    fn requester(&self, head: Option<Head>) -> Result<PeerHello, Status> {
        let head = head.ok_or_else(|| Status::invalid_argument("the request has no header"))?;
        let speaker = accept(head, self.identity)?;
        let admitted = self.register.admits(speaker.identity.member_id);
        admitted.map_err(|stranger| self.refuse(speaker, &stranger))?;
        Ok(speaker)
    }

    fn decode(&self, payload: &Bytes, from: RemotePeer) -> Result<Message, Status> {
        let message: Message = open(payload)?;
        if message.from != from.member || message.to != self.identity.member_id {
            return Err(Status::invalid_argument("wrong sender or recipient for this stream"));
        }
        check_commands(&message.body)?;
        if !self.register.heard(&message, from.life) {
            probe!("message of an earlier incarnation refused");
            return Err(Status::failed_precondition("the sender has restarted or was removed"));
        }
        Ok(message)
    }

    /// Ends the idle stream of a removed member, which learns why when it reconnects. A learner sends no message unasked.
    fn check_not_removed(&self, from: RemotePeer) -> Result<(), Status> {
        if planted!("removed_learner_keeps_idle_stream") {
            return Ok(());
        }
        self.register
            .admits(from.member)
            .map_err(|why| Status::failed_precondition(why.to_string()))
    }

    /// Delivers the messages of a Raft stream until it ends.
    async fn receive(
        &self,
        from: RemotePeer,
        first: &Frame,
        mut frames: Frames<'_>,
    ) -> Result<Response<StreamEnd>, Status> {
        // etcd's words. The Bitnami image waits for them at each restart.
        let peer = format!("{:x}", from.member);
        tracing::info!(peer, "established TCP streaming connection with remote peer");
        let counts = self.traffic.with(from.member);
        let _connected = counts.connects(self.clock.now(), url_in(first)?);
        counts.announces(kind_in(first));
        let mut greeting = Greeting::in_frame(first)?;
        counts.set_copies(copies_in(first));
        // Also without a greeting: what an earlier stream announced must not outlive it.
        let position = greeting.as_ref().map(|it| it.history.committed).unwrap_or_default();
        self.give(Received::Committed { member: from.member, position }).await?;
        self.register.acquaintances().until_introduced().await;
        loop {
            let frame = frames.next(self.header_timeout * IDLE_INTERVALS_MAX).await?;
            counts.hears(self.clock.now());
            match frame {
                None => return Ok(Response::new(StreamEnd {})),
                // A keep-alive, or an update of the sender's history.
                Some(frame) if frame.payload.is_empty() => {
                    self.check_not_removed(from)?;
                    if let Some(update) = Greeting::in_frame(&frame)? {
                        greeting = Some(update);
                        counts.set_copies(copies_in(&frame));
                    }
                }
                Some(frame) => {
                    let message =
                        self.decode(&frame.payload, from).inspect_err(|_| counts.rejects())?;
                    counts.receives(frame.payload.len());
                    if !self.admits(&message, greeting.as_ref())? {
                        continue;
                    }
                    let received = match &message.body {
                        MessageBody::Propose { command } => {
                            let share = self.allowance.wait(command.len()).await;
                            Received::Proposal { message, share }
                        }
                        MessageBody::HeartbeatResponse { .. } => {
                            counts.answers(self.clock.now());
                            Received::Message(message)
                        }
                        _ => Received::Message(message),
                    };
                    self.give(received).await?;
                }
            }
        }
    }

    async fn give(&self, received: Received) -> Result<(), Status> {
        let given = self.inbox.give(received).await;
        given.map_err(|Closed| Status::unavailable("the member is stopping"))
    }
}

/// Rejects a message that contains a command whose end-to-end checksum does not match.
fn check_commands(body: &MessageBody) -> Result<(), Status> {
    let damaged = |what: String, error| {
        probe!("command damaged between members");
        Status::data_loss(format!("{what} is damaged: {error}"))
    };
    match body {
        MessageBody::Propose { command } => {
            Command::check(command).map_err(|error| damaged("a proposal".to_owned(), error))
        }
        MessageBody::Append { entries, .. } => entries.iter().try_for_each(|entry| {
            let (Payload::Command(command) | Payload::Membership { command, .. }) = &entry.payload
            else {
                return Ok(());
            };
            let check = Command::check(command);
            check.map_err(|error| damaged(format!("entry {}", entry.index), error))
        }),
        _ => Ok(()),
    }
}

#[tonic::async_trait]
impl<I: Inbox> Peer for PeerService<I> {
    async fn stream(
        &self,
        request: Request<Streaming<Frame>>,
    ) -> Result<Response<StreamEnd>, Status> {
        let mut frames = self.frames(request);
        let (from, first) = self.read_header(&mut frames).await?;
        self.while_admitted(from, self.receive(from, &first, frames)).await
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<Frame>>,
    ) -> Result<Response<SnapshotEnd>, Status> {
        let mut frames = self.frames(request);
        let (from, _) = self.read_header(&mut frames).await?;
        self.register.acquaintances().until_introduced().await;
        let Some(first) = frames.next(SNAPSHOT_SILENCE_MAX).await? else {
            return Err(Status::invalid_argument("the snapshot stream has no Raft message"));
        };
        let message = self.decode(&first.payload, from)?;
        if !matches!(message.body, MessageBody::Snapshot { .. }) {
            return Err(Status::invalid_argument("expected a Raft snapshot message first"));
        }
        let (coming, new) = self.snapshots.begin(message, first.number);
        if let Some(snapshot) = new {
            self.give(Received::Snapshot(snapshot)).await?;
        }
        while let Some(frame) = frames.next(SNAPSHOT_SILENCE_MAX).await? {
            if !coming.take(frame).await? {
                // The snapshot is no longer wanted; the response below reports that.
                break;
            }
        }
        if coming.end().await? {
            Ok(Response::new(SnapshotEnd {}))
        } else {
            Err(Status::failed_precondition("the snapshot is not needed any more"))
        }
    }

    async fn standing(
        &self,
        request: Request<StandingRequest>,
    ) -> Result<Response<StandingResponse>, Status> {
        let known = self.life_of(request).await?;
        Ok(Response::new(status::response(self.register.is_empty(), known)))
    }

    async fn introduce(
        &self,
        request: Request<IntroduceRequest>,
    ) -> Result<Response<Introduced>, Status> {
        let speaker = self.requester(request.get_ref().head)?;
        let remote = self.meet(speaker, Voucher::of(request.metadata()), None).await?;
        let durable = self.register.acquaintances().until_durable(remote.member);
        let late = |Elapsed| Status::unavailable("timed out recording the new member on disk");
        timeout(&*self.clock, self.header_timeout, durable).await.map_err(late)?;
        Ok(Response::new(Introduced {}))
    }

    async fn members(
        &self,
        request: Request<MembersRequest>,
    ) -> Result<Response<MembersResponse>, Status> {
        let (reply, roster) = oneshot::channel();
        self.give(Received::AsksMembers { reply }).await?;
        let unknown = |_| Status::unavailable("the member list is not known yet");
        let roster = roster.await.map_err(unknown)?;
        let has_leader = self.register.own().report().condition == Condition::Serving;
        members::answer(request.into_inner(), &roster, has_leader)
    }

    async fn lease(
        &self,
        request: Request<LeaseRequest>,
    ) -> Result<Response<LeaseResponse>, Status> {
        let member = self.requester(request.get_ref().head)?.identity.member_id;
        let claim = Claim { member, voucher: Voucher::of(request.metadata()) };
        if let Some(gate) = self.gate.as_ref().filter(|gate| !gate.has_confirmed(claim)) {
            Box::pin(gate.admit(claim)).await?;
        }
        let (request, mut replies) = (request.into_inner(), Vec::new());
        let received_at = self.clock.now();
        for lease::LeaseQuery { id, renews } in lease::questions(&request)? {
            let (reply, time) = oneshot::channel();
            self.give(Received::AsksLessor { id, renews, reply }).await?;
            replies.push(time);
        }
        let answers = lease::replies(&*self.clock, received_at, replies).await;
        lease::answer(&request, &answers).map(Response::new)
    }

    async fn records(
        &self,
        request: Request<RecordsRequest>,
    ) -> Result<Response<RecordsResponse>, Status> {
        let RecordsRequest { head, revisions } = request.into_inner();
        self.requester(head)?;
        let (names, (reply, lent)) = (records::wanted(&revisions)?, oneshot::channel());
        self.give(Received::WantsRecords { names, reply }).await?;
        let lent = lent.await.map_err(|_| Status::unavailable("the member is stopping"))?;
        Ok(Response::new(records::answer(lent)))
    }

    type StateStream = Pin<Box<dyn Stream<Item = Result<Frame, Status>> + Send>>;

    async fn state(
        &self,
        request: Request<StateRequest>,
    ) -> Result<Response<Self::StateStream>, Status> {
        self.requester(request.into_inner().head)?;
        let (reply, chunks) = oneshot::channel();
        self.give(Received::WantsState { reply }).await?;
        let chunks = chunks.await.map_err(|_| Status::unavailable("the member is stopping"))?;
        let frames = ReceiverStream::new(chunks);
        Ok(Response::new(Box::pin(frames.map(|payload| Ok(Frame { payload, ..Frame::default() })))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Alarm, Body, Draft, Header, ProposalId};

    #[test]
    fn a_damaged_command_is_rejected() {
        let (id, body) = (ProposalId::default(), Body::Alarm(Alarm { member: 1, is_raised: true }));
        let mut bytes = Draft::new(Header::of(id), &body).named(id).to_vec();
        let check =
            |it: &[u8]| check_commands(&MessageBody::Propose { command: it.to_vec().into() });
        assert!(check(&bytes).is_ok());
        *bytes.last_mut().unwrap() ^= 1;
        assert_eq!(check(&bytes).unwrap_err().code(), tonic::Code::DataLoss);
    }
}
