//! Serves a watch stream from the cache. It reads events only when the client takes them, so it queues few.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::OptionFuture;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_client::{Batch, Consistency, Event};
use mettle_core::platform::{Sleep, timeout};
use prost::Message as _;
use tokio::sync::watch;
use tonic::Status;

use super::session::{Cursors, Session, Watcher, range, response};
use crate::planted;
use crate::proxy::caller::Caller;
use crate::proxy::forward::Upstream;
use crate::proxy::permission::check;
use crate::proxy::state::{Policy, State};

/// Number of events after which no further watcher is read until the client has taken them.
const QUEUED_EVENTS_MAX: usize = 1024;

/// Time without a connection after which a stream that requires a leader is left to the cluster, which then ends it.
const DISCONNECTED_MAX: Duration = Duration::from_secs(3);

pub(super) struct Cached {
    state: Arc<State>,
    cursors: Cursors,
    /// The number of watchers that this stream has added to the metrics.
    counted: u64,
    changes: watch::Receiver<()>,
    policy_changes: watch::Receiver<()>,
    /// The id of the watcher to read next, if any has unread events.
    resume_at: Option<i64>,
    /// The timer of periodic progress notifications, once a watcher has requested them.
    progress_timer: Option<Pin<Box<dyn Sleep>>>,
    disconnected_timer: Option<Pin<Box<dyn Sleep>>>,
    /// Whether the stream must move to the cluster.
    pub(super) must_move: bool,
}

impl Drop for Cached {
    fn drop(&mut self) {
        self.state.counters.watchers.fetch_sub(self.counted, Ordering::Relaxed);
    }
}

/// Returns whether a progress notification for `revision` is true of `watcher`.
fn is_at(watcher: &Watcher, revision: i64) -> bool {
    watcher.next == revision + 1 && watcher.request.start_revision <= revision
}

impl Cached {
    pub(super) fn new(session: &Session, cursors: Cursors) -> Cached {
        let state = Arc::clone(&session.caller.state);
        let notifies = session.watchers.values().any(|it| it.request.progress_notify);
        Cached {
            cursors,
            counted: 0,
            changes: state.cache.changes(),
            policy_changes: state.policy_changed.subscribe(),
            resume_at: Some(i64::MIN),
            progress_timer: notifies
                .then(|| state.clock.sleep(state.setup.config.progress_interval)),
            disconnected_timer: None,
            must_move: false,
            state,
        }
    }

    /// Handles the next request, timer or change of the cache.
    pub(super) async fn step(&mut self, session: &mut Session) -> Result<(), Status> {
        tokio::select! {
            biased;
            // Boxed so that the rare requests do not enlarge the future that waits for events.
            request = session.request() => Box::pin(self.handle(session, request?)).await,
            Some(()) = OptionFuture::from(self.progress_timer.as_mut()) => self.notify_quiet_watchers(session),
            Some(()) = OptionFuture::from(self.disconnected_timer.as_mut()) => {
                (self.disconnected_timer, self.must_move) = (None, true);
            }
            () = std::future::ready(()), if self.resume_at.is_some() => self.collect(session),
            _ = self.changes.changed() => self.collect(session),
            _ = self.policy_changes.changed() => {}
        }
        self.enforce_policy(session).await?;
        if self.must_move {
            session.cancel_restored();
            self.must_move = !session.watchers.is_empty() || session.creating.is_some();
        }
        if self.cursors.len() != session.watchers.len() {
            self.cursors.retain(|id, _| session.watchers.contains_key(id));
            self.resume_at = Some(i64::MIN);
        }
        let counted = std::mem::replace(&mut self.counted, self.cursors.len() as u64);
        self.state
            .counters
            .watchers
            .fetch_add(self.counted.wrapping_sub(counted), Ordering::Relaxed);
        Ok(())
    }

    /// Returns once the queued events are known to be allowed by a policy that is at least as recent as they are.
    async fn enforce_policy(&mut self, session: &mut Session) -> Result<(), Status> {
        if planted!("cached_watchers_ignore_policy") {
            return Ok(());
        }
        let (state, has_events) =
            (&*self.state, session.outbox.iter().any(|it| !it.events.is_empty()));
        if has_events {
            let (position, mut policy) = (state.cache.position(), state.policy.subscribe());
            while policy.borrow_and_update().0 < position {
                state.wants_policy.notify_one();
                let is_late =
                    timeout(&*state.clock, DISCONNECTED_MAX, policy.changed()).await.is_err();
                if is_late && session.caller.needs_leader() {
                    return Err(Status::unavailable("no member with a leader responds"));
                }
            }
        }
        let policy = state.policy.borrow().1;
        let is_current = match policy {
            Policy::Disabled => true,
            Policy::Unknown if has_events => false,
            _ => policy == session.authorized_under,
        };
        if is_current {
            session.authorized_under = policy;
            return Ok(());
        }
        Box::pin(session.authorize()).await
    }

    async fn handle(&mut self, session: &mut Session, request: RequestUnion) {
        match request {
            RequestUnion::CreateRequest(create) => self.create(session, create).await,
            RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id }) => {
                self.cursors.remove(&watch_id);
                session.cancel(response(self.state.cache.header(), watch_id));
            }
            RequestUnion::ProgressRequest(_) => {
                self.state.cache.refresh().await;
                session.owe_progress();
            }
        }
        self.resume_at.get_or_insert(i64::MIN);
    }

    async fn create(&mut self, session: &mut Session, create: pb::WatchCreateRequest) {
        let restores = self.state.cache.restores();
        let is_unique = create.watch_id == 0 || !session.watchers.contains_key(&create.watch_id);
        if is_unique && let Some((header, cursor)) = open(&session.caller, &create).await {
            if create.progress_notify && self.progress_timer.is_none() {
                self.progress_timer =
                    Some(self.state.clock.sleep(self.state.setup.config.progress_interval));
            }
            self.cursors.insert(session.add(create, header, Some(restores)), cursor);
            return;
        }
        if !self.cursors.is_empty() {
            // Otherwise a quiet watcher could resume at a revision that has been compacted since.
            self.state.cache.refresh().await;
            self.resume_at = None;
            self.collect(session);
        }
        (session.creating, self.must_move) = (Some(create), true);
    }

    /// Queues the watchers' new events, and a requested progress notification once they have all of them.
    fn collect(&mut self, session: &mut Session) {
        let (state, header) = (&*self.state, self.state.cache.header());
        if state.cache.is_connected() || !session.caller.needs_leader() {
            self.disconnected_timer = None;
        } else if self.disconnected_timer.is_none() {
            self.disconnected_timer = Some(state.clock.sleep(DISCONNECTED_MAX));
        }
        let (first, mut queued) = (self.resume_at.take().unwrap_or(i64::MIN), 0);
        for ((&id, cursor), (&same, watcher)) in
            self.cursors.range_mut(first..).zip(session.watchers.range_mut(first..))
        {
            assert_eq!(id, same, "each watcher has a cursor");
            if queued >= crate::threshold!(QUEUED_EVENTS_MAX, 1) {
                self.resume_at = Some(id);
                return;
            }
            match cursor.try_next() {
                Ok(Some(batch)) => {
                    queued +=
                        queue(state, &mut session.outbox, response(header, id), watcher, batch);
                }
                Ok(None) => {}
                Err(_) => self.must_move = true,
            }
            watcher.next = cursor.next_revision();
        }
        if session.watchers.values().any(|it| it.next <= header.revision) {
            self.resume_at = Some(i64::MIN);
        } else if session.progress_owed > 0
            && !self.must_move
            && session.watchers.values().all(|it| is_at(it, header.revision))
        {
            session.report_progress(header);
        }
    }

    fn notify_quiet_watchers(&mut self, session: &mut Session) {
        self.progress_timer =
            Some(self.state.clock.sleep(self.state.setup.config.progress_interval));
        let header = self.state.cache.header();
        for (&id, watcher) in &mut session.watchers {
            let was_quiet = std::mem::replace(&mut watcher.is_quiet, true);
            if was_quiet && watcher.request.progress_notify && is_at(watcher, header.revision) {
                session.outbox.push_back(response(header, id));
            }
        }
    }
}

/// Creates a watcher on the cache, with the header of its confirmation. Returns `None` if the cluster must serve the
/// request, which includes every request that it would reject.
async fn open(
    caller: &Arc<Caller>,
    create: &pb::WatchCreateRequest,
) -> Option<(pb::ResponseHeader, mettle_client::Watcher)> {
    let (cache, range, start) = (&caller.state.cache, range(create), create.start_revision);
    if range.is_empty() || start < 0 || !cache.is_connected() {
        return None;
    }
    let mut header = cache.header();
    // A watch from now must not deliver a write that the client has already made through this proxy.
    header.revision = header.revision.max(cache.written());
    let cursor =
        cache.watch(range.clone(), if start == 0 { header.revision + 1 } else { start }).ok()?;
    let current = check(Arc::clone(caller), range, Consistency::Linearizable).await.ok()?;
    if (1..current).contains(&start) && !is_start_retained(caller, create).await {
        return None;
    }
    if planted!("written_survives_restore") {
        return Some((header, cursor));
    }
    // A cache that is ahead of the cluster has yet to notice a restore.
    (header.revision <= current).then_some((header, cursor))
}

/// Returns whether the cluster confirms that it still has a watcher's start revision. The cache does not learn of
/// compactions.
pub(super) async fn is_start_retained(
    caller: &Arc<Caller>,
    create: &pb::WatchCreateRequest,
) -> bool {
    let (key, revision) = (range(create).key, create.start_revision);
    let read = pb::RangeRequest { key, revision, count_only: true, ..Default::default() };
    caller.state.timed(KvClient::new(Upstream(Arc::clone(caller))).range(read)).await.is_ok()
}

/// Queues the events of `batch` as the watcher has requested them, and returns their number.
fn queue(
    state: &State,
    outbox: &mut VecDeque<pb::WatchResponse>,
    mut empty: pb::WatchResponse,
    watcher: &mut Watcher,
    batch: Batch,
) -> usize {
    let (Batch { mut events, revision }, request) = (batch, &watcher.request);
    // A filter has the number of the event type that it omits.
    events.retain(|event| !request.filters.contains(&event.r#type));
    if !request.prev_kv {
        for event in &mut events {
            event.prev_kv = None;
        }
    }
    state.namespace.leave_events(&mut events);
    empty.header = empty.header.map(|header| pb::ResponseHeader { revision, ..header });
    let count = events.len();
    while !events.is_empty() {
        let fit = if request.fragment {
            fitting(&events, state.setup.config.request_bytes)
        } else {
            events.len()
        };
        let rest = events.split_off(fit);
        outbox.push_back(pb::WatchResponse { events, fragment: !rest.is_empty(), ..empty.clone() });
        events = rest;
    }
    watcher.is_quiet &= count == 0;
    state.counters.events.fetch_add(count as u64, Ordering::Relaxed);
    count
}

/// Returns how many events fit in a fragment of `bytes_max` bytes; at least one.
fn fitting(events: &[Event], bytes_max: usize) -> usize {
    let mut bytes = 0;
    let fit = events.iter().take_while(|event| {
        bytes += event.encoded_len();
        bytes <= bytes_max
    });
    fit.count().max(1)
}
