//! Serves a watch stream from the cluster, and tracks its watchers so that they can return to the cache.
//!
//! The watchers have other ids on the cluster, because id 0 cannot be requested and the cluster does not know which ids
//! the client has already had.

use std::collections::{BTreeMap, VecDeque};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::watch_client::WatchClient;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_client::Event;
use mettle_core::command::AuthError;
use mettle_core::platform::Sleep;
use mettle_core::watch::NO_WATCHER;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::cached::is_start_retained;
use super::session::{Cursors, Session, Watcher, range, reason, response, unauthorized};
use crate::api::Refusal;
use crate::planted;
use crate::proxy::forward::Upstream;

/// Interval between attempts to return to the cache.
const TICK: Duration = Duration::from_secs(1);

/// Delay of the next attempt if the watchers could not be authorized, as with an expired token.
const UNAUTHORIZED_DELAY: Duration = Duration::from_secs(10);

const PROGRESS: RequestUnion = RequestUnion::ProgressRequest(pb::WatchProgressRequest {});

pub(super) struct Forwarded {
    requests: mpsc::Sender<pb::WatchRequest>,
    responses: Streaming<pb::WatchResponse>,
    remote: Remote,
    /// The header with the highest revision so far.
    header: pb::ResponseHeader,
    /// Whether the last response was a fragment, which nothing may interrupt.
    is_in_fragment: bool,
    /// Whether the next progress notification was requested by the proxy, and may be too old for the client.
    is_probing: bool,
    trusts_progress: bool,
    /// The cache's count of restores when this stream was last known to be alive.
    restores: u64,
    timer: Pin<Box<dyn Sleep>>,
    stays_until: Instant,
}

/// The watchers as the cluster knows them.
#[derive(Default)]
struct Remote {
    last_id: i64,
    /// By the cluster's id: the client's id, and the revision before which events are duplicates.
    watchers: BTreeMap<i64, (i64, i64)>,
    /// The cluster's id for each id of the client.
    ids: BTreeMap<i64, i64>,
    /// The create requests without a response, in order: the id of a resumed watcher, or `None` for a new one.
    unconfirmed: VecDeque<Option<i64>>,
    /// The cluster's id that the latest new watcher repeated.
    duplicate: Option<i64>,
    /// Requests to send. The client's next one is read only when this is empty.
    unsent: VecDeque<RequestUnion>,
}

impl Remote {
    fn link(&mut self, remote: i64, id: i64, from: i64) {
        self.watchers.insert(remote, (id, from));
        self.ids.insert(id, remote);
    }

    fn resume(&mut self, id: i64, watcher: &Watcher, start_revision: i64) {
        self.last_id += 1;
        self.link(self.last_id, id, if start_revision < watcher.next { watcher.next } else { 0 });
        let create = pb::WatchCreateRequest {
            watch_id: self.last_id,
            start_revision,
            ..watcher.request.clone()
        };
        self.unsent.push_back(RequestUnion::CreateRequest(create));
        self.unconfirmed.push_back(Some(id));
    }

    fn create(&mut self, create: pb::WatchCreateRequest) {
        self.last_id += 1;
        // A duplicate id stays one, so that the cluster rejects it.
        let taken = self.ids.get(&create.watch_id).filter(|_| create.watch_id != 0);
        self.duplicate = taken.copied();
        let watch_id = self.duplicate.unwrap_or(self.last_id);
        self.unsent
            .push_back(RequestUnion::CreateRequest(pb::WatchCreateRequest { watch_id, ..create }));
        self.unconfirmed.push_back(None);
    }

    /// Returns whether a duplicate was accepted because its predecessor has ended. That one's cancel request will hit it.
    fn is_doomed(&self, remote: i64) -> bool {
        if planted!("proxy_cancels_successor") {
            return false;
        }
        self.duplicate == Some(remote) && !self.watchers.contains_key(&remote)
    }

    fn cancel(&mut self, id: i64) {
        if let Some(watch_id) = self.ids.remove(&id) {
            self.watchers.remove(&watch_id);
            self.unsent.push_back(RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id }));
        }
    }

    /// Cancels the watchers that the session has ended.
    fn prune(&mut self, session: &Session) {
        let ended: Vec<_> =
            self.ids.keys().copied().filter(|id| !session.watchers.contains_key(id)).collect();
        for id in ended {
            self.cancel(id);
        }
    }
}

fn ended() -> Status {
    Status::unavailable("the cluster ended the watch stream")
}

fn revision(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}

/// Returns the request of the earliest watcher that starts before `revision` and has had only its confirmation.
fn oldest_unserved(session: &Session, revision: i64) -> Option<&pb::WatchCreateRequest> {
    let unserved = session.watchers.values().filter(|it| it.next == it.request.start_revision);
    let past = unserved.filter(|it| (1..revision).contains(&it.next));
    past.min_by_key(|it| it.next).map(|it| &it.request)
}

impl Forwarded {
    /// Recreates the session's watchers on the cluster.
    pub(super) async fn open(session: &mut Session) -> Result<Forwarded, Status> {
        let (state, mut remote) = (Arc::clone(&session.caller.state), Remote::default());
        state.counters.forwarded_streams.fetch_add(1, Ordering::Relaxed);
        for (id, watcher) in &session.watchers {
            // One revision early, because a watcher that starts in the future suppresses progress notifications.
            let start = (watcher.next - 1).max(watcher.request.start_revision).max(1);
            let start = if planted!("proxy_resumes_in_the_future") { watcher.next } else { start };
            remote.resume(*id, watcher, start);
        }
        remote.unsent.extend((session.progress_owed > 0).then_some(PROGRESS));
        if let Some(create) = &session.creating {
            remote.create(create.clone());
        }
        // etcd sends its response headers only with the first response.
        let (requests, queue) = mpsc::channel(16);
        let _ = requests.try_send(pb::WatchRequest { request_union: remote.unsent.pop_front() });
        let mut client = WatchClient::new(Upstream(Arc::clone(&session.caller)))
            .max_decoding_message_size(state.setup.response_bytes);
        let restores = state.cache.restores();
        let responses = client.watch(ReceiverStream::new(queue)).await?.into_inner();
        session.confirm_history().await;
        remote.prune(session);
        Ok(Forwarded {
            restores,
            responses,
            requests,
            remote,
            header: pb::ResponseHeader::default(),
            is_in_fragment: false,
            is_probing: false,
            trusts_progress: false,
            timer: state.clock.sleep(TICK),
            stays_until: state.clock.now(),
        })
    }

    /// Handles the next request, response or tick. Returns the cursors if the stream returns to the cache.
    pub(super) async fn step(&mut self, session: &mut Session) -> Result<Option<Cursors>, Status> {
        let has_unsent = !self.remote.unsent.is_empty();
        let is_settled = !has_unsent && self.remote.unconfirmed.is_empty() && !self.is_in_fragment;
        tokio::select! {
            biased;
            Ok(slot) = self.requests.clone().reserve_owned(), if has_unsent => {
                slot.send(pb::WatchRequest { request_union: self.remote.unsent.pop_front() });
            }
            () = &mut self.timer, if is_settled => {
                let cursors = Box::pin(self.tick(session)).await;
                self.remote.prune(session);
                self.timer = session.caller.state.clock.sleep(TICK);
                return Ok(cursors);
            }
            request = session.request(), if is_settled => self.handle(session, request?),
            received = self.responses.message() => {
                self.receive(session, received?.ok_or_else(ended)?)?;
                if session.outbox.is_empty() {
                    session.caller.memory.release();
                }
            }
        }
        Ok(None)
    }

    fn handle(&mut self, session: &mut Session, request: RequestUnion) {
        match request {
            RequestUnion::CreateRequest(create) => {
                self.remote.create(create.clone());
                session.creating = Some(create);
            }
            RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id }) => {
                self.remote.cancel(watch_id);
                session.cancel(response(self.header, watch_id));
            }
            RequestUnion::ProgressRequest(_) => {
                session.owe_progress();
                self.remote.unsent.push_back(PROGRESS);
            }
        }
    }

    fn receive(
        &mut self,
        session: &mut Session,
        mut received: pb::WatchResponse,
    ) -> Result<(), Status> {
        let header = received.header.unwrap_or_default();
        self.header = std::cmp::max_by_key(self.header, header, |it| it.revision);
        self.is_in_fragment = received.fragment;
        if received.created {
            return self.confirm(session, received);
        }
        if received.watch_id == NO_WATCHER {
            self.progress(session, header);
            return Ok(());
        }
        let Some(&(id, from)) = self.remote.watchers.get(&received.watch_id) else { return Ok(()) };
        let Some(watcher) = session.watchers.get_mut(&id) else { return Ok(()) };
        received.watch_id = id;
        if received.canceled {
            self.remote.cancel(id);
            if (1..=from).contains(&received.compact_revision) {
                // Only the revision that the client already has is compacted.
                self.remote.resume(id, watcher, watcher.next);
            } else {
                session.cancel(received);
            }
            return Ok(());
        }
        let is_progress = received.events.is_empty();
        received.events.retain(|event| revision(event) >= from);
        match received.events.last() {
            Some(last) => watcher.next = revision(last) + 1,
            None if is_progress && header.revision + 1 >= from => {}
            None => return Ok(()),
        }
        session.caller.state.namespace.leave_events(&mut received.events);
        session.outbox.push_back(received);
        Ok(())
    }

    /// Handles the response to a create request.
    fn confirm(
        &mut self,
        session: &mut Session,
        mut received: pb::WatchResponse,
    ) -> Result<(), Status> {
        if !session.caller.has_token() && received.cancel_reason.ends_with("invalid auth token") {
            // The token was the mask of the proxy's certificate.
            received.cancel_reason = reason(&Refusal::Auth(AuthError::UserEmpty).into());
        }
        match self.remote.unconfirmed.pop_front().flatten() {
            // The client has had the confirmation already.
            Some(_) if !received.canceled => {}
            Some(watch_id) if received.cancel_reason.ends_with("permission denied") => {
                self.remote.cancel(watch_id);
                session.cancel(pb::WatchResponse { watch_id, ..received });
            }
            Some(_) => return Err(unauthorized(&received.cancel_reason)),
            None => match session.creating.take() {
                Some(create) if !received.canceled && self.remote.is_doomed(received.watch_id) => {
                    self.handle(session, RequestUnion::CreateRequest(create));
                }
                Some(create) if !received.canceled => {
                    let id = session.add(create, received.header.unwrap_or_default(), None);
                    self.remote.link(received.watch_id, id, 0);
                }
                // Older releases of etcd reject a watcher under the id that was requested.
                _ => {
                    session
                        .outbox
                        .push_back(pb::WatchResponse { watch_id: NO_WATCHER, ..received });
                }
            },
        }
        Ok(())
    }

    /// Handles a progress notification for the whole stream.
    fn progress(&mut self, session: &mut Session, header: pb::ResponseHeader) {
        // It does not cover a watcher that is still being resumed. The next tick asks again.
        if self.remote.unconfirmed.iter().any(Option::is_some) {
            return;
        }
        if !std::mem::take(&mut self.is_probing) {
            session.report_progress(header);
        } else if session.progress_owed > 0 {
            self.remote.unsent.push_back(PROGRESS);
        }
        self.restores = session.caller.state.cache.restores();
        for watcher in session.watchers.values_mut().filter(|_| self.trusts_progress) {
            watcher.next = watcher.next.max(header.revision + 1);
        }
    }

    async fn tick(&mut self, session: &mut Session) -> Option<Cursors> {
        let state = Arc::clone(&session.caller.state);
        let (cache, restores) = (&state.cache, state.cache.restores());
        session.cancel_restored();
        // etcd drops a progress request while a resumed watcher catches up.
        self.remote.unsent.extend((session.progress_owed > 0).then_some(PROGRESS));
        if planted!("proxy_streams_never_return") {
            return None;
        }
        if session.watchers.is_empty() {
            return Some(Cursors::new());
        }
        let is_covered =
            session.watchers.values().all(|it| cache.range().covers(&range(&it.request)));
        if !is_covered || !cache.is_connected() || state.clock.now() < self.stays_until {
            return None;
        }
        let cursor = |(id, it): (&i64, &Watcher)| {
            Some((*id, cache.watch(range(&it.request), it.next).ok()?))
        };
        let cursors: Option<Cursors> = session.watchers.iter().map(cursor).collect();
        let mut cursors = cursors.filter(|_| restores == self.restores);
        // The cluster confirms a watcher before it cancels it as compacted, so that response may still be in flight.
        if let Some(oldest) = oldest_unserved(session, self.header.revision)
            && cursors.is_some()
            && !is_start_retained(&session.caller, oldest).await
        {
            cursors = None;
        }
        let Some(mut cursors) = cursors else {
            // Only a progress notification shows how far a watcher without events has got.
            self.trusts_progress =
                self.trusts_progress || cache.trusts_progress_of(self.header.member_id).await;
            self.is_probing = true;
            self.remote.unsent.push_back(PROGRESS);
            return None;
        };
        if !cache.reach(self.header.revision).await {
            return None;
        }
        if session.authorize().await.is_err() {
            self.stays_until = state.clock.now() + UNAUTHORIZED_DELAY;
            return None;
        }
        cursors.retain(|id, _| session.watchers.contains_key(id));
        for watcher in session.watchers.values_mut() {
            watcher.restores = Some(restores);
        }
        state.counters.returned_streams.fetch_add(1, Ordering::Relaxed);
        Some(cursors)
    }
}
