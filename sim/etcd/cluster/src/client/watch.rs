//! Runs one watch stream with its watchers, and records every response in the history.

use std::ops::Range;
use std::sync::Mutex;
use std::time::Duration;

use futures_util::future::OptionFuture;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::watch_client::WatchClient;
use mettle_checker::history::{
    Request, StreamRef, WatchCancelRequest, WatchCreateRequest, WatchResponse,
};
use mettle_observe::model::Model;
use mettle_observe::violation::Violation;
use mettle_scenarios::checks;
use mettle_world::member::Member;
use tokio::sync::{Notify, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::credentials::Presented;
use super::watch_progress::{StreamWatchers, WatchOver, WatcherProgress};
use super::{Client, error_answer, from_wire, with_leader};
use crate::client::recorder::{Count, WatchStream};
use crate::to_wire;

/// The parameters of one watch stream.
#[derive(Clone, Debug)]
pub struct WatchSession {
    /// The member to connect to.
    pub member: Member,
    /// The watchers to create immediately. The client sets their `stream` field.
    pub requests: Vec<WatchCreateRequest>,
    /// Actions to perform while the stream is open, in time order.
    pub acts: Vec<TimedAct>,
    /// End time, on the history's clock (ns).
    pub until_ns: u64,
    /// Whether to cancel the remaining watchers at the end, instead of just dropping the stream.
    pub cancel: bool,
    /// Whether to set `hasleader`, so that the stream fails if the member has no leader.
    pub needs_leader: bool,
    /// Timeout for opening the stream (ns).
    pub deadline_ns: u64,
}

impl WatchSession {
    /// Returns a session with one watcher, which only reads and then drops the stream.
    pub(crate) fn of(at: Member, watch: WatchCreateRequest, until_ns: u64, open_ns: u64) -> Self {
        let (member, requests, acts, deadline_ns) = (at, vec![watch], Vec::new(), open_ns);
        Self { member, requests, acts, until_ns, cancel: false, needs_leader: false, deadline_ns }
    }
}

/// Lets a client follow its watch streams, and ask for progress at times that it cannot plan.
pub(crate) struct Tap {
    pub(crate) on_response: Box<dyn Fn(&WatchResponse) + Send + Sync>,
    /// Each notification sends a progress request.
    pub(crate) progress: Notify,
}

/// An interval in which a client did not read a stream, and so could not notice that it had broken.
#[derive(Clone)]
pub(crate) struct Pause {
    pub(crate) stream: u64,
    pub(crate) time: Range<u64>,
}

/// Gives `access` the pauses of the run's clients.
pub(crate) fn with_pauses<T>(model: &Model, access: impl FnOnce(&mut Vec<Pause>) -> T) -> T {
    access(&mut model.shared(Mutex::default).lock().expect("no holder panics"))
}

/// An action on a watch stream, scheduled for a given time.
#[derive(Clone, Debug)]
pub struct TimedAct {
    /// Scheduled time, on the history's clock (ns).
    pub at_ns: u64,
    /// The action.
    pub act: Act,
}

/// An action that a client performs on an open watch stream.
#[derive(Clone, Debug)]
pub enum Act {
    /// Sends a progress request.
    Progress,
    /// Creates another watcher.
    Watch(WatchCreateRequest),
    /// Cancels the watcher with this zero-based index, in order of creation requests.
    Cancel(usize),
    /// Stops reading from the stream for this duration (ns).
    StopReading(u64),
    /// Sends an empty request and cancels a nonexistent watcher. Neither is recorded in the history.
    #[cfg(madsim)]
    Nonsense,
    /// Half-closes the stream, so that the client sends nothing more.
    #[cfg(madsim)]
    Close,
}

impl Client {
    /// Watches until `until_ns`, until the stream breaks, or until every watcher has ended. Calls `heard` after each
    /// response. Returns each watcher's progress, in request order.
    pub async fn listen(
        &mut self,
        listen: WatchSession,
        mut heard: impl FnMut(&[WatcherProgress]),
    ) -> Vec<WatcherProgress> {
        let WatchSession { member, requests, acts, until_ns, cancel, needs_leader, deadline_ns } =
            listen;
        let (asks, asked) = mpsc::channel(REQUEST_QUEUE_LEN);
        let member = self.serving(member);
        self.record_transport();
        let mut line = OpenStream {
            presented: self.present(member),
            on: WatchStream { process: self.process, member, stream: self.recorder.stream() },
            client: self,
            asks: Some(asks),
            watching: StreamWatchers::default(),
            needs_leader,
        };
        for request in requests {
            line.watch(request);
        }
        let mut answers = match line.open(asked, deadline_ns).await {
            Ok(answers) => answers,
            Err(error) => return line.over(Some(error)),
        };
        let mut acts = acts.into_iter().peekable();
        loop {
            let next_ns = acts.peek().map_or(until_ns, |timed| until_ns.min(timed.at_ns));
            match line.step(&mut answers, next_ns).await {
                Step::Answer => heard(&line.watching.heard),
                Step::LastOver => {
                    heard(&line.watching.heard);
                    return line.over(None);
                }
                Step::Over(error) => return line.over(Some(error)),
                Step::Asked => line.act(Act::Progress, until_ns).await,
                Step::Time if line.now_ns() >= until_ns => break,
                Step::Time => {
                    if let Some(TimedAct { act, .. }) = acts.next() {
                        line.act(act, until_ns).await;
                    }
                }
            }
        }
        if cancel && line.cancel_all() {
            let until_ns = line.now_ns() + CANCEL_WAIT_NS;
            while let Step::Answer = line.step(&mut answers, until_ns).await {
                heard(&line.watching.heard);
            }
        }
        line.watching.leave();
        line.over(None)
    }
}

/// The error with which etcd ends `hasleader` streams when there is no leader.
const NO_LEADER: &str = "etcdserver: no leader";

/// Capacity of the queue of outgoing watch requests.
const REQUEST_QUEUE_LEN: usize = 64;

/// How long to wait for cancel responses before dropping the stream (ns).
const CANCEL_WAIT_NS: u64 = 200_000_000;

/// An open watch stream.
struct OpenStream<'a> {
    client: &'a mut Client,
    presented: Presented,
    on: WatchStream,
    /// The queue of outgoing requests; `None` once the client has half-closed the stream.
    asks: Option<mpsc::Sender<pb::WatchRequest>>,
    watching: StreamWatchers,
    needs_leader: bool,
}

/// The result of waiting for the next watch response.
enum Step {
    /// A response arrived.
    Answer,
    /// A response arrived and ended the last watcher.
    LastOver,
    /// The stream ended.
    Over(Status),
    /// The client's [`Tap`] asks for progress.
    Asked,
    /// The wait timed out.
    Time,
}

impl OpenStream<'_> {
    fn now_ns(&self) -> u64 {
        self.client.now_ns()
    }

    /// Queues a message. Returns false if the queue is full or closed.
    fn send(&self, message: pb::WatchRequest) -> bool {
        self.asks.as_ref().is_some_and(|asks| asks.try_send(message).is_ok())
    }

    /// Queues a request and, if that succeeds, records it in the history.
    fn ask(&self, message: pb::WatchRequest, request: Request) -> bool {
        let sent = self.send(message);
        if sent {
            self.client.recorder.sent(self.on, self.now_ns(), request);
        }
        sent
    }

    fn watch(&mut self, mut request: WatchCreateRequest) {
        request.stream = self.on.stream;
        if self.ask(to_wire::watch_create(&request), Request::WatchCreate(request)) {
            self.watching.asked();
            if self.watching.heard.len() > 1 {
                self.client.recorder.count(Count::WatchersBeside);
            }
        }
    }

    fn cancel(&mut self, place: usize) -> bool {
        let Some(watch_id) = self.watching.cancels(place) else { return false };
        let cancel = WatchCancelRequest { stream: self.on.stream, watch_id };
        let sent = self.ask(to_wire::watch_cancel(watch_id), Request::WatchCancel(cancel));
        if sent {
            self.watching.cancel_sent(place);
        }
        sent
    }

    /// Cancels all remaining watchers and returns whether there were any.
    fn cancel_all(&mut self) -> bool {
        let places = 0..self.watching.heard.len();
        places.filter(|place| self.cancel(*place)).count() > 0
    }

    async fn act(&mut self, act: Act, until_ns: u64) {
        match act {
            Act::Progress => {
                let progress = Request::WatchProgress(StreamRef { stream: self.on.stream });
                self.ask(to_wire::watch_progress(), progress);
            }
            Act::Watch(request) => self.watch(request),
            Act::Cancel(place) => {
                self.cancel(place);
            }
            Act::StopReading(for_ns) => {
                self.client.recorder.count(Count::StoppedReading);
                let left_ns = until_ns.saturating_sub(self.now_ns());
                // The client's clock may drift, so the length of the pause is known only afterwards.
                let from_ns = self.now_ns();
                self.client.pause(for_ns.min(left_ns)).await;
                if let Some(model) = &self.client.model {
                    let pause = Pause { stream: self.on.stream, time: from_ns..self.now_ns() };
                    with_pauses(model, |all| all.push(pause));
                }
            }
            #[cfg(madsim)]
            Act::Nonsense => {
                self.send(pb::WatchRequest::default());
                self.send(to_wire::watch_cancel(i64::MAX));
            }
            #[cfg(madsim)]
            Act::Close => self.asks = None,
        }
    }

    fn over(self, status: Option<Status>) -> Vec<WatcherProgress> {
        let error = status.as_ref().map(error_answer);
        let lacks_leader = error.as_ref().is_some_and(|error| error.message == NO_LEADER);
        if !self.needs_leader {
            self.client.recorder.looked(checks::NO_LEADER_UNASKED);
        }
        if lacks_leader && !self.needs_leader {
            let reason = format!(
                "{} ended a watch stream with \"no leader\", although the client did not set hasleader",
                self.on.member
            );
            let at_ns = self.now_ns();
            self.client.recorder.broken(Violation {
                rule: checks::NO_LEADER_UNASKED,
                members: vec![self.on.member],
                reason,
                at_ns,
            });
        }
        let error = error.filter(|error| !self.client.must_reopen(&error.message));
        self.client.recorder.stream_over(self.on, self.now_ns(), error);
        self.watching.heard
    }

    async fn open(
        &self,
        asked: mpsc::Receiver<pb::WatchRequest>,
        limit_ns: u64,
    ) -> Result<Streaming<pb::WatchResponse>, Status> {
        let channel = self.client.converted(self.on.member);
        let mut client = WatchClient::new(channel).max_decoding_message_size(usize::MAX);
        let mut requests = tonic::Request::new(ReceiverStream::new(asked));
        if self.needs_leader {
            requests = with_leader(requests);
        }
        let late = || Status::deadline_exceeded("the stream did not open in time");
        let opened = self.client.within(limit_ns, client.watch(requests)).await;
        Ok(opened.ok_or_else(late)??.into_inner())
    }

    /// Waits for the next response, at most until `until_ns`.
    async fn step(&mut self, answers: &mut Streaming<pb::WatchResponse>, until_ns: u64) -> Step {
        let wait = Duration::from_nanos(until_ns.saturating_sub(self.now_ns()));
        let tap = self.client.tap.clone();
        let asked = OptionFuture::from(tap.as_ref().map(|it| it.progress.notified()));
        let answer = tokio::select! {
            biased;
            answer = answers.message() => answer,
            Some(()) = asked => return Step::Asked,
            () = self.client.place.clock.sleep(wait) => return Step::Time,
        };
        let answer = match answer {
            Ok(Some(answer)) => from_wire::watch(answer, self.client.recorder.values()),
            // The server must never end a watch stream cleanly, so record that as an error.
            Ok(None) => return Step::Over(Status::ok("the server ended the stream")),
            Err(status) => return Step::Over(status),
        };
        if answer.canceled {
            self.client.rejected(&self.presented, "watch", &answer.cancel_reason);
            self.client.cancel_reason.clone_from(&answer.cancel_reason);
        }
        let recorder = &self.client.recorder;
        if answer.fragment {
            recorder.count(Count::Fragments);
        }
        if answer.canceled && answer.compact_revision > 0 {
            recorder.count(Count::WatchesCompacted);
        }
        self.watching.on_response(&answer);
        if let Some(tap) = &tap {
            (tap.on_response)(&answer);
        }
        if self.watching.follows_a_cancel(&answer) {
            recorder.looked(checks::WATCH_CANCEL);
        }
        recorder.arrived(self.on, self.now_ns(), answer);
        if let Some(id) = self.watching.passed_over() {
            let member = self.on.member;
            let reason = format!(
                "{member} ignored the cancel request for watcher {id} but responded to a later request"
            );
            recorder.broken(Violation {
                rule: checks::WATCH_CANCEL,
                members: vec![member],
                reason,
                at_ns: self.now_ns(),
            });
        }
        let open = self.watching.heard.iter().any(|heard| heard.over == WatchOver::Broken);
        if open { Step::Answer } else { Step::LastOver }
    }
}
