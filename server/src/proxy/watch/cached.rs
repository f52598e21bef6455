//! A watch stream that the cache serves. It reads events only when the client takes them, so it queues few.

use std::collections::{BTreeMap, VecDeque};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::OptionFuture;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_client::{Batch, Event, KeyRange, Watcher};
use prost::Message as _;
use tokio::sync::watch;
use tonic::metadata::MetadataMap;
use tonic::{Status, Streaming};

use super::forwarded::Handover;
use crate::platform::Sleep;
use crate::proxy::state::State;
use crate::watch::NO_WATCHER;

/// Number of events after which no further watcher is read until the client has taken them.
const QUEUED_EVENTS_MAX: usize = 1024;

/// Time without a connection after which a stream that requires a leader moves to the cluster, which then ends it.
const DISCONNECTED_MAX: Duration = Duration::from_secs(3);

pub(super) enum Step {
    Respond(pb::WatchResponse),
    /// The stream must move to the cluster.
    Move,
}

pub(super) struct CachedStream {
    state: Arc<State>,
    metadata: MetadataMap,
    requests: Streaming<pb::WatchRequest>,
    is_half_closed: bool,
    watchers: BTreeMap<i64, Local>,
    next_id: i64,
    outbox: VecDeque<pb::WatchResponse>,
    changes: watch::Receiver<()>,
    /// The id of the watcher to read next, if any has unread events.
    resume_at: Option<i64>,
    wants_progress: bool,
    /// The timer of periodic progress notifications, once a watcher has requested them.
    progress_timer: Option<Pin<Box<dyn Sleep>>>,
    needs_leader: bool,
    disconnected_timer: Option<Pin<Box<dyn Sleep>>>,
    must_move: bool,
    /// The create request that the cache could not serve.
    declined: Option<pb::WatchCreateRequest>,
}

struct Local {
    request: pb::WatchCreateRequest,
    watcher: Watcher,
    is_quiet: bool,
    _counted: Counted,
}

/// Counts a watcher in the metrics for as long as it exists.
struct Counted(Arc<State>);

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.counters.watchers.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Local {
    /// Returns whether a progress notification for `revision` is true of this watcher.
    fn is_at(&self, revision: i64) -> bool {
        self.watcher.next_revision() == revision + 1 && self.request.start_revision <= revision
    }
}

impl CachedStream {
    pub(super) fn new(
        state: Arc<State>,
        metadata: MetadataMap,
        requests: Streaming<pb::WatchRequest>,
    ) -> CachedStream {
        CachedStream {
            changes: state.cache.changes(),
            needs_leader: metadata.get("hasleader").is_some_and(|value| value == "true"),
            state,
            metadata,
            requests,
            is_half_closed: false,
            watchers: BTreeMap::new(),
            next_id: 0,
            outbox: VecDeque::new(),
            resume_at: None,
            wants_progress: false,
            progress_timer: None,
            disconnected_timer: None,
            must_move: false,
            declined: None,
        }
    }

    pub(super) async fn next(&mut self) -> Result<Step, Status> {
        loop {
            if let Some(response) = self.outbox.pop_front() {
                return Ok(Step::Respond(response));
            }
            if self.must_move {
                return Ok(Step::Move);
            }
            tokio::select! {
                biased;
                request = self.requests.message(), if !self.is_half_closed => match request? {
                    // Boxed so that the rare requests do not enlarge the future that waits for events.
                    Some(request) => Box::pin(self.handle(request)).await,
                    None => self.is_half_closed = true,
                },
                Some(()) = OptionFuture::from(self.progress_timer.as_mut()) => self.notify_quiet_watchers(),
                Some(()) = OptionFuture::from(self.disconnected_timer.as_mut()) => self.must_move = true,
                () = std::future::ready(()), if self.resume_at.is_some() => self.collect(),
                _ = self.changes.changed() => self.collect(),
            }
        }
    }

    pub(super) fn into_handover(self) -> Handover {
        let resumed = |(watch_id, local): (i64, Local)| pb::WatchCreateRequest {
            watch_id,
            start_revision: local.watcher.next_revision(),
            ..local.request
        };
        let progress = self
            .wants_progress
            .then_some(RequestUnion::ProgressRequest(pb::WatchProgressRequest {}));
        Handover {
            state: self.state,
            metadata: self.metadata,
            watchers: self.watchers.into_iter().map(resumed).collect(),
            pending: progress
                .into_iter()
                .chain(self.declined.map(RequestUnion::CreateRequest))
                .collect(),
            requests: self.requests,
        }
    }

    async fn handle(&mut self, request: pb::WatchRequest) {
        match request.request_union {
            Some(RequestUnion::CreateRequest(mut create)) => {
                self.state.namespace.enter_watch(&mut create);
                match open(&self.state, &self.metadata, &create).await {
                    Some(opened)
                        if create.watch_id == 0
                            || !self.watchers.contains_key(&create.watch_id) =>
                    {
                        self.add(create, opened);
                    }
                    _ => (self.declined, self.must_move) = (Some(create), true),
                }
            }
            Some(RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id })) => {
                let canceled = pb::WatchResponse {
                    canceled: true,
                    ..response(self.state.cache.header(), watch_id)
                };
                self.outbox.extend(self.watchers.remove(&watch_id).map(|_| canceled));
            }
            Some(RequestUnion::ProgressRequest(_)) => {
                self.state.cache.refresh().await;
                self.wants_progress = true;
            }
            None => {}
        }
        self.resume_at.get_or_insert(i64::MIN);
    }

    fn add(
        &mut self,
        request: pb::WatchCreateRequest,
        (header, watcher): (pb::ResponseHeader, Watcher),
    ) {
        let mut id = request.watch_id;
        if id == 0 {
            id = (self.next_id..i64::MAX)
                .find(|id| !self.watchers.contains_key(id))
                .expect("an id is free");
            self.next_id = id + 1;
        }
        if request.progress_notify && self.progress_timer.is_none() {
            self.progress_timer = Some(self.state.clock.sleep(self.state.config.progress_interval));
        }
        self.state.counters.watchers.fetch_add(1, Ordering::Relaxed);
        self.watchers.insert(
            id,
            Local { request, watcher, is_quiet: true, _counted: Counted(Arc::clone(&self.state)) },
        );
        self.outbox.push_back(pb::WatchResponse { created: true, ..response(header, id) });
    }

    /// Queues the watchers' new events, and a requested progress notification once they have all of them.
    fn collect(&mut self) {
        let (state, header) = (&*self.state, self.state.cache.header());
        if !self.needs_leader || state.cache.is_connected() {
            self.disconnected_timer = None;
        } else if self.disconnected_timer.is_none() {
            self.disconnected_timer = Some(state.clock.sleep(DISCONNECTED_MAX));
        }
        let mut queued = 0;
        for (&id, local) in self.watchers.range_mut(self.resume_at.take().unwrap_or(i64::MIN)..) {
            if queued >= QUEUED_EVENTS_MAX {
                self.resume_at = Some(id);
                return;
            }
            match local.watcher.try_next() {
                Ok(Some(batch)) => {
                    queued += queue(state, &mut self.outbox, response(header, id), local, batch);
                }
                Ok(None) => {}
                Err(_) => self.must_move = true,
            }
        }
        let revision = header.revision;
        if self.watchers.values().any(|local| local.watcher.next_revision() <= revision) {
            self.resume_at = Some(i64::MIN);
        } else if self.wants_progress
            && !self.must_move
            && self.watchers.values().all(|local| local.is_at(revision))
        {
            self.wants_progress = false;
            // As in etcd, a stream without watchers gets no notification.
            self.outbox.extend((!self.watchers.is_empty()).then(|| response(header, NO_WATCHER)));
        }
    }

    fn notify_quiet_watchers(&mut self) {
        self.progress_timer = Some(self.state.clock.sleep(self.state.config.progress_interval));
        let header = self.state.cache.header();
        for (&id, local) in &mut self.watchers {
            let was_quiet = std::mem::replace(&mut local.is_quiet, true);
            if was_quiet && local.request.progress_notify && local.is_at(header.revision) {
                self.outbox.push_back(response(header, id));
            }
        }
    }
}

fn response(header: pb::ResponseHeader, watch_id: i64) -> pb::WatchResponse {
    pb::WatchResponse { header: Some(header), watch_id, ..Default::default() }
}

/// Creates a watcher on the cache, with the header of its confirmation. Returns `None` if the cluster must serve the
/// request, which includes every request that it would reject.
async fn open(
    state: &State,
    metadata: &MetadataMap,
    create: &pb::WatchCreateRequest,
) -> Option<(pb::ResponseHeader, Watcher)> {
    let range = KeyRange { key: create.key.clone(), range_end: create.range_end.clone() };
    let start = create.start_revision;
    if range.is_empty() || start < 0 || !state.cache.is_connected() {
        return None;
    }
    let mut header = state.cache.header();
    // A watch from now must not deliver a write that the client has already made through this proxy.
    header.revision = header.revision.max(state.written.load(Ordering::Relaxed));
    let watcher = state
        .cache
        .watch(range.clone(), if start == 0 { header.revision + 1 } else { start })
        .ok()?;
    if (1..=header.revision).contains(&start) {
        // The cache does not learn of compactions. This read fails if one has passed the start.
        let read = pb::RangeRequest {
            key: range.key.clone(),
            revision: start,
            count_only: true,
            ..Default::default()
        };
        state
            .send(metadata, read, |to, read| async { KvClient::new(to).range(read).await })
            .await
            .ok()?;
    }
    state.may_read(metadata, &range).await.then_some((header, watcher))
}

/// Queues the events of `batch` as the watcher has requested them, and returns their number.
fn queue(
    state: &State,
    outbox: &mut VecDeque<pb::WatchResponse>,
    mut empty: pb::WatchResponse,
    local: &mut Local,
    batch: Batch,
) -> usize {
    let (Batch { mut events, revision }, request) = (batch, &local.request);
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
            fitting(&events, state.config.request_bytes)
        } else {
            events.len()
        };
        let rest = events.split_off(fit);
        outbox.push_back(pb::WatchResponse { events, fragment: !rest.is_empty(), ..empty.clone() });
        events = rest;
    }
    local.is_quiet &= count == 0;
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
