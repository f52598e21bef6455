//! The receiving side: checks who speaks, decodes, and gives what came to an inbox.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mettle_api::peer::{
    Frame, Head, IntroduceRequest, Introduced, LeaseRequest, LeaseResponse, MembersRequest,
    MembersResponse, RecordsRequest, RecordsResponse, SnapshotEnd, StandingRequest,
    StandingResponse, StateRequest, StreamEnd, peer_server::Peer,
};
use tokio::sync::oneshot;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt as _};
use tonic::{Request, Response, Status, Streaming};

use super::allowance::Allowance;
use super::coming::Arrivals;
use super::head::{Speaker, accept};
use super::received::{Closed, Inbox, Received};
use super::refusal::refuse;
use super::register::Register;
use super::seal::{crc_of_standing, open};
use super::traffic::Traffic;
use super::{lease, members, records};
use crate::command::Command;
use crate::consensus::types::{Message, MessageBody, Payload};
use crate::identity::{Identity, Life};
use crate::platform::{Clock, Elapsed, Timer, timeout};
use crate::{planted, probe};

/// A stream of a snapshot on which nothing whole came for so long is ended; the sender may begin another one.
const SNAPSHOT_SILENCE_MAX: Duration = Duration::from_secs(15);
/// A stream on which nothing whole came for so many times the patience is ended: the sender says that it
/// is there after each, and the bytes may be out of step.
const SILENT_TIMES: u32 = 3;
/// A longer URL beside a head is not looked at.
const SAID_BYTES_MAX: usize = 1 << 10;

/// What comes on a stream, and who notices that nothing comes.
struct Frames<'a> {
    stream: Streaming<Frame>,
    timer: Timer<'a>,
}

impl Frames<'_> {
    /// The next frame; a stream that is silent for so long is refused.
    async fn next(&mut self, silence_max: Duration) -> Result<Option<Frame>, Status> {
        if planted!("S14") {
            return self.stream.message().await;
        }
        let next = self.timer.limit(silence_max, self.stream.message()).await;
        next.unwrap_or_else(|Elapsed| {
            probe!("peer stream silent");
            Err(Status::deadline_exceeded("nothing was heard on the stream"))
        })
    }
}

/// A peer on a stream, in the life in which it opened the stream.
#[derive(Clone, Copy)]
struct Guest {
    member: u64,
    life: Life,
}

/// The service on the peer URL.
#[derive(Clone)]
pub struct PeerService<I> {
    identity: Identity,
    register: Arc<Register>,
    clock: Arc<dyn Clock>,
    allowance: Allowance,
    /// The head of a stream comes within this time, or its bytes are out of step.
    patience: Duration,
    traffic: Traffic,
    snapshots: Arrivals,
    inbox: I,
}

impl<I: Inbox> PeerService<I> {
    /// Gives what arrives to `inbox`, from peers that `register` has nothing against, and proposals as
    /// far as `allowance` goes. A stream without a head within `patience` is ended.
    pub fn new(
        identity: Identity,
        register: Arc<Register>,
        clock: Arc<dyn Clock>,
        allowance: Allowance,
        patience: Duration,
        inbox: I,
    ) -> PeerService<I> {
        let (traffic, snapshots) = (Traffic::default(), Arrivals::default());
        PeerService { identity, register, clock, allowance, patience, traffic, snapshots, inbox }
    }

    /// Where is counted what peers send.
    pub fn traffic(&self) -> &Traffic {
        &self.traffic
    }

    fn frames(&self, stream: Streaming<Frame>) -> Frames<'_> {
        Frames { stream, timer: Timer::new(&*self.clock) }
    }

    /// Reads the head of a stream and refuses whoever does not mean this member, or is not who it was. Gives back
    /// the guest, and the payload beside the head.
    async fn welcome(&self, frames: &mut Frames<'_>) -> Result<(Guest, Bytes), Status> {
        let Some(Frame { head: Some(head), payload, .. }) = frames.next(self.patience).await?
        else {
            return Err(Status::invalid_argument("the first frame of a stream has a head"));
        };
        Ok((self.meet(accept(head, self.identity)?)?, payload))
    }

    fn meet(&self, speaker: Speaker) -> Result<Guest, Status> {
        let (member, life) = (speaker.identity.member_id, speaker.beginning.life);
        let met = self.register.meet(member, speaker.beginning);
        met.map_err(|stranger| refuse(self.identity, speaker, &stranger))?;
        Ok(Guest { member, life })
    }

    /// Who asks a question; refuses one that is meant for another member, and a member that was removed.
    fn asks(&self, head: Option<Head>) -> Result<Speaker, Status> {
        let head = head.ok_or_else(|| Status::invalid_argument("a question has a head"))?;
        let speaker = accept(head, self.identity)?;
        let admitted = self.register.admits(speaker.identity.member_id);
        admitted.map_err(|stranger| refuse(self.identity, speaker, &stranger))?;
        Ok(speaker)
    }

    fn decode(&self, payload: &Bytes, from: Guest) -> Result<Message, Status> {
        let message: Message = open(payload)?;
        if message.from != from.member || message.to != self.identity.member_id {
            return Err(Status::invalid_argument("a message of another pair of members"));
        }
        check_commands(&message.body)?;
        if !self.register.heard(&message, from.life) {
            probe!("message of an earlier life refused");
            return Err(Status::failed_precondition("the member has begun another life since"));
        }
        Ok(message)
    }

    async fn give(&self, received: Received) -> Result<(), Status> {
        let given = self.inbox.give(received).await;
        given.map_err(|Closed| Status::unavailable("the member is stopping"))
    }
}

/// Refuses a message with a command whose bytes are not those that its proposer sent.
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
        let mut frames = self.frames(request.into_inner());
        let (from, said) = self.welcome(&mut frames).await?;
        let own_url =
            if said.is_empty() || said.len() > SAID_BYTES_MAX { None } else { open(&said)? };
        let counts = self.traffic.with(from.member);
        let _connected = counts.connects(self.clock.now(), own_url);
        self.register.acquaintances().until_introduced().await;
        loop {
            let frame = frames.next(self.patience * SILENT_TIMES).await?;
            counts.hears(self.clock.now());
            match frame {
                None => return Ok(Response::new(StreamEnd {})),
                // The sender says that it is there.
                Some(frame) if frame.payload.is_empty() => {}
                Some(frame) => {
                    let message = self.decode(&frame.payload, from)?;
                    counts.receives(frame.payload.len());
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

    async fn snapshot(
        &self,
        request: Request<Streaming<Frame>>,
    ) -> Result<Response<SnapshotEnd>, Status> {
        let mut frames = self.frames(request.into_inner());
        let (from, _) = self.welcome(&mut frames).await?;
        self.register.acquaintances().until_introduced().await;
        let Some(first) = frames.next(SNAPSHOT_SILENCE_MAX).await? else {
            return Err(Status::invalid_argument("a snapshot without its message"));
        };
        let message = self.decode(&first.payload, from)?;
        if !matches!(message.body, MessageBody::Snapshot { .. }) {
            return Err(Status::invalid_argument("a snapshot begins with its message"));
        }
        let (coming, new) = self.snapshots.begin(message, first.number);
        if let Some(snapshot) = new {
            self.give(Received::Snapshot(snapshot)).await?;
        }
        while let Some(frame) = frames.next(SNAPSHOT_SILENCE_MAX).await? {
            if !coming.take(frame).await? {
                // It is not wanted, and the answer says so.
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
        let speaker = self.asks(request.into_inner().head)?;
        let (member, wanted) = (speaker.identity.member_id, speaker.beginning.life);
        let life = self.register.life_of(member);
        if wanted.incarnation != 0 && wanted != life {
            probe!("peer asks to be taken in anew");
            self.give(Received::Rejoins { member, life: wanted }).await?;
        }
        let answer = StandingResponse {
            empty: self.register.is_empty(),
            known_incarnation: life.incarnation,
            known_boot: life.boot,
            crc: 0,
            takes_introductions: true,
        };
        Ok(Response::new(StandingResponse { crc: crc_of_standing(&answer), ..answer }))
    }

    async fn introduce(
        &self,
        request: Request<IntroduceRequest>,
    ) -> Result<Response<Introduced>, Status> {
        let guest = self.meet(self.asks(request.into_inner().head)?)?;
        let durable = self.register.acquaintances().until_durable(guest.member);
        let late = |Elapsed| Status::unavailable("the disk has not taken the new member yet");
        timeout(&*self.clock, self.patience, durable).await.map_err(late)?;
        Ok(Response::new(Introduced {}))
    }

    async fn members(
        &self,
        request: Request<MembersRequest>,
    ) -> Result<Response<MembersResponse>, Status> {
        let (reply, roster) = oneshot::channel();
        self.give(Received::AsksMembers { reply }).await?;
        let unknown = |_| Status::unavailable("the member has not heard of its cluster yet");
        let roster = roster.await.map_err(unknown)?;
        Ok(Response::new(members::answer(request.into_inner(), &roster)?))
    }

    async fn lease(
        &self,
        request: Request<LeaseRequest>,
    ) -> Result<Response<LeaseResponse>, Status> {
        let (request, mut replies) = (request.into_inner(), Vec::new());
        self.asks(request.head)?;
        for lease::LeaseQuestion { id, renews } in lease::questions(&request)? {
            let (reply, time) = oneshot::channel();
            self.give(Received::AsksLessor { id, renews, reply }).await?;
            replies.push(time);
        }
        lease::answer(&request, &lease::replies(&*self.clock, replies).await).map(Response::new)
    }

    async fn records(
        &self,
        request: Request<RecordsRequest>,
    ) -> Result<Response<RecordsResponse>, Status> {
        let RecordsRequest { head, revisions } = request.into_inner();
        self.asks(head)?;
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
        self.asks(request.into_inner().head)?;
        let (reply, chunks) = oneshot::channel();
        self.give(Received::WantsState { reply }).await?;
        let chunks = chunks.await.map_err(|_| Status::unavailable("the member is stopping"))?;
        let frames = ReceiverStream::new(chunks);
        Ok(Response::new(Box::pin(frames.map(|payload| Ok(Frame { payload, ..Frame::default() })))))
    }
}
