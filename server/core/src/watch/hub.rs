//! The watch hub, which turns client requests and store changes into queued responses.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::message::{NO_WATCHER, WatchBody, WatchRejected, WatchRequest, WatchResponse};
use super::recent::RecentChanges;
use super::shared::{EventIds, SharedEvent};
use super::stream::{Stream, StreamId};
use super::synced::{Synced, WatcherKey};
use super::watcher::Watcher;
use crate::limits::WatchLimits;
use crate::mvcc::{Event, Store};
use crate::{planted, probe};

/// All watchers of one member.
///
/// # Invariants
/// - Every watcher is in exactly one of `synced` and `unsynced`.
/// - An unsynced watcher's next revision is at most the hub's revision.
/// - A progress request stays pending only while some watcher of the stream is unsynced or has not started.
/// - Each outbox's byte counter matches its responses, and the counters sum to `waiting_bytes`.
#[derive(Debug)]
pub struct Hub {
    pub(super) limits: WatchLimits,
    /// The last revision the hub was notified of.
    pub(super) revision: i64,
    pub(super) streams: BTreeMap<StreamId, Stream>,
    pub(super) streams_opened: u64,
    /// Bytes of events queued across all streams. The streams update it.
    pub(super) waiting_bytes: Arc<AtomicUsize>,
    pub(super) synced: Synced,
    pub(super) unsynced: BTreeSet<WatcherKey>,
    /// The cache of recent revisions.
    pub(super) recent: RecentChanges,
    pub(super) sharing: EventIds,
    /// The last revision with an event whose [`prev_kv` was not loaded](Event::lacks_previous).
    pub(super) lacking: i64,
    /// Number of watchers that requested `prev_kv`.
    pub(super) want_previous: usize,
    /// Number of watchers ever created.
    pub(super) watchers_created: u64,
    /// The round-robin cursor: the unsynced watcher that was served last.
    pub(super) last_served: Option<WatcherKey>,
    /// Streams with a pending progress request.
    pub(super) progress_wanted: BTreeSet<StreamId>,
    /// Number of invariant checks so far, used to schedule full scans.
    pub(super) calls_checked: u32,
}

impl Hub {
    /// Creates a hub with default limits for a store at `revision`.
    pub fn new(revision: i64) -> Hub {
        Hub::with_limits(revision, WatchLimits::default())
    }

    /// Creates a hub with the given limits for a store at `revision`.
    pub fn with_limits(revision: i64, limits: WatchLimits) -> Hub {
        Hub {
            limits,
            revision,
            streams: BTreeMap::new(),
            streams_opened: 0,
            waiting_bytes: Arc::default(),
            synced: Synced::default(),
            unsynced: BTreeSet::new(),
            recent: RecentChanges::default(),
            sharing: EventIds::default(),
            lacking: 0,
            want_previous: 0,
            watchers_created: 0,
            last_served: None,
            progress_wanted: BTreeSet::new(),
            calls_checked: 0,
        }
    }

    /// Returns the last revision that the hub was notified of.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Returns the bytes of events queued for all clients.
    pub fn waiting_bytes(&self) -> usize {
        self.waiting_bytes.load(Ordering::Relaxed)
    }

    /// Returns the number of watchers.
    pub fn watchers(&self) -> usize {
        self.streams.values().map(|stream| stream.watchers.len()).sum()
    }

    /// Returns whether any watcher requested `prev_kv`.
    pub(crate) fn wants_previous(&self) -> bool {
        self.want_previous > 0
    }

    /// Returns the number of unsynced watchers.
    pub fn slow_watchers(&self) -> usize {
        self.unsynced.len()
    }

    /// Returns the number of events queued for all clients.
    pub fn pending_events(&self) -> usize {
        self.streams.values().map(Stream::pending_events).sum()
    }

    /// Opens a stream. `wake` is called, under the hub's lock, when the stream's outbox becomes non-empty.
    pub fn open(&mut self, wake: Box<dyn Fn() + Send>) -> StreamId {
        self.streams_opened += 1;
        let id = StreamId(self.streams_opened);
        self.streams.insert(id, Stream::new(wake, &self.waiting_bytes));
        id
    }

    /// Returns the number of open streams.
    pub fn streams(&self) -> usize {
        self.streams.len()
    }

    /// Queues the rejection of a request to create a watcher.
    pub fn reject(&mut self, stream: StreamId, rejected: WatchRejected) {
        if let Some(opened) = self.streams.get_mut(&stream) {
            opened.push(NO_WATCHER, self.revision, WatchBody::Rejected(rejected));
        }
    }

    /// Closes a stream, dropping its watchers and queued responses.
    pub fn close(&mut self, stream: StreamId) {
        let Some(mut closed) = self.streams.remove(&stream) else { return };
        self.progress_wanted.remove(&stream);
        for (watch_id, watcher) in std::mem::take(&mut closed.watchers) {
            self.unlist((stream, watch_id), &watcher);
        }
        drop(closed);
        self.check_after_call();
    }

    /// Dequeues the next response for a stream's client. Any call, even one that returns `None`, may allow an unsynced
    /// watcher to catch up; check [`Hub::is_behind`] afterwards.
    pub fn next(&mut self, stream: StreamId) -> Option<WatchResponse> {
        self.streams.get_mut(&stream)?.pop()
    }

    /// Returns whether the stream has an unsynced watcher and can accept more events.
    pub fn is_behind(&self, stream: StreamId) -> bool {
        let names = (stream, i64::MIN)..=(stream, i64::MAX);
        self.unsynced.range(names).next().is_some()
            && self.streams[&stream].has_capacity(&self.limits)
    }

    /// Creates a watcher, and queues either a `Created` or a `Rejected` response.
    pub fn create(&mut self, stream: StreamId, request: WatchRequest) {
        let Some(opened) = self.streams.get_mut(&stream) else { return };
        let is_negative = request.start_revision < 0;
        let is_negative = if planted!("negative_watch_revision") { false } else { is_negative };
        let rejected = if is_negative {
            Some(WatchRejected::NegativeRevision)
        } else if request.range.is_empty() {
            Some(WatchRejected::EmptyRange)
        } else if request.watch_id != 0 && opened.watchers.contains_key(&request.watch_id) {
            Some(WatchRejected::DuplicateId)
        } else {
            None
        };
        if let Some(rejected) = rejected {
            opened.push(NO_WATCHER, self.revision, WatchBody::Rejected(rejected));
            return;
        }
        let watch_id = if request.watch_id == 0 { opened.choose_id() } else { request.watch_id };
        let revision = self.revision;
        let revision =
            if planted!("created_revision_off_by_one") { revision + 1 } else { revision };
        opened.push(watch_id, revision, WatchBody::Created);
        let start = request.start_revision;
        if start > self.revision + 1 {
            probe!("watcher begins in the future");
        }
        let synced = start == 0 || start > self.revision;
        let next = if synced { start.max(self.revision + 1) } else { start };
        if synced {
            self.synced.add((stream, watch_id), &request.range);
        } else {
            self.unsynced.insert((stream, watch_id));
        }
        self.want_previous += usize::from(request.prev_kv);
        self.watchers_created += 1;
        let number = self.watchers_created;
        opened.watchers.insert(watch_id, Watcher { number, request, next, synced, quiet: true });
        self.check_after_call();
    }

    /// Cancels a watcher and queues a `Canceled` response. An unknown id is ignored, as in etcd.
    pub fn cancel(&mut self, stream: StreamId, watch_id: i64) {
        self.end(stream, watch_id, WatchBody::Canceled);
        self.check_after_call();
    }

    /// Handles a progress request. The response is sent once all watchers of the stream are synced and have started.
    /// Pending requests share one response, and a stream without watchers gets none.
    pub fn progress(&mut self, stream: StreamId) {
        let Some(asked) = self.streams.get_mut(&stream) else { return };
        if planted!("progress_overtakes_events") {
            asked.push_ahead(NO_WATCHER, self.revision, WatchBody::Progress);
            return;
        }
        if planted!("progress_request_ignored") {
            return;
        }
        self.progress_wanted.insert(stream);
        self.answer_progress(stream);
        if self.progress_wanted.contains(&stream) {
            probe!("watch progress held back");
        }
        self.check_after_call();
    }

    /// Sends a periodic progress notification to each watcher that enabled them and was idle since the last round.
    pub(crate) fn progress_round(&mut self) {
        if planted!("no_periodic_progress") {
            return;
        }
        for stream in self.streams.values_mut() {
            let mut due = Vec::new();
            for (watch_id, watcher) in &mut stream.watchers {
                let quiet = std::mem::replace(&mut watcher.quiet, true);
                if watcher.request.progress_notify && quiet && watcher.may_progress(self.revision) {
                    due.push(*watch_id);
                }
            }
            for watch_id in due {
                if stream.has_capacity(&self.limits) {
                    stream.push(watch_id, self.revision, WatchBody::Progress);
                } else {
                    probe!("watch progress skipped, stream is full");
                }
            }
        }
    }

    /// Delivers the next revision's events. Must be called before responding to the proposal, so that a watcher created
    /// after that response does not receive them.
    pub fn notify(&mut self, revision: i64, events: Vec<Event>) {
        if events.is_empty() && revision > self.revision {
            return self.skip_to(revision);
        }
        assert_eq!(revision, self.revision + 1, "revisions must be notified in order");
        self.revision = revision;
        if events.iter().any(Event::lacks_previous) {
            self.lacking = revision;
        }
        let mut told: BTreeMap<WatcherKey, Vec<SharedEvent>> = BTreeMap::new();
        let (mut shared, mut names) = (Vec::with_capacity(events.len()), Vec::<WatcherKey>::new());
        for event in events {
            names.extend(self.synced.watching(&event.kv.key));
            // Unsynced watchers may read the event from the cache later.
            let event = self.sharing.share(event, names.len() + self.unsynced.len());
            for name in names.drain(..) {
                let watcher = &self.streams[&name.0].watchers[&name.1];
                if watcher.next <= revision {
                    told.entry(name).or_default().extend(watcher.filter(&event));
                }
            }
            shared.push(event);
        }
        let mut waiting = self.progress_wanted.clone();
        if planted!("deferred_progress_needs_event") {
            waiting.retain(|stream| told.keys().any(|name| name.0 == *stream));
        }
        for (name, events) in told {
            self.deliver(name, revision, events);
        }
        for stream in waiting {
            self.answer_progress(stream);
        }
        self.recent.push((revision, shared), self.limits.recent_bytes);
        self.check_after_call();
    }

    fn deliver(&mut self, name: WatcherKey, revision: i64, events: Vec<SharedEvent>) {
        let stream = self.streams.get_mut(&name.0).expect("the watcher's stream is open");
        if events.is_empty() {
            return;
        }
        if self.lacking == revision && stream.watchers[&name.1].request.prev_kv {
            // The watcher was created while this revision was being applied, so `prev_kv` was not loaded.
            probe!("watcher reads prev_kv from the store");
        } else if stream.has_capacity(&self.limits) {
            stream.push_events(name.1, revision, events, &self.limits);
            return;
        } else {
            probe!("watch stream is slow, its watcher becomes unsynced");
        }
        let watcher = stream.watchers.get_mut(&name.1).expect("the watcher exists");
        watcher.next = revision;
        if planted!("slow_stream_drops_events") {
            return;
        }
        watcher.synced = false;
        self.synced.remove(name, &watcher.request.range);
        self.unsynced.insert(name);
    }

    /// Moves the hub to the revision of a store that was replaced by a snapshot. Watchers catch up on the gap from that
    /// store. No watcher receives an event twice, or one before its start revision.
    pub fn restore(&mut self, store: &Store) {
        self.skip_to(store.revision());
    }

    /// Moves to revision `now` without the events up to it. Watchers read them from the store.
    fn skip_to(&mut self, now: i64) {
        let told = self.revision;
        self.revision = now;
        self.recent = RecentChanges::default();
        for (stream_id, stream) in &mut self.streams {
            for (watch_id, watcher) in &mut stream.watchers {
                if !watcher.synced {
                    continue;
                }
                // Keep a future start revision, and do not resend events.
                let next = told + 1;
                let next = if planted!("snapshot_repeats_events") { watcher.next } else { next };
                let ahead = watcher.next;
                let ahead = if planted!("snapshot_rewinds_future_watcher") { 0 } else { ahead };
                watcher.next = next.max(ahead);
                if watcher.next <= now {
                    probe!("watcher reads history after a snapshot");
                    let name = (*stream_id, *watch_id);
                    watcher.synced = false;
                    self.synced.remove(name, &watcher.request.range);
                    if planted!("snapshot_half_unsyncs_watchers") {
                        continue;
                    }
                    self.unsynced.insert(name);
                }
            }
        }
        self.check_after_call();
    }

    pub(super) fn end(&mut self, stream: StreamId, watch_id: i64, final_response: WatchBody) {
        let Some(opened) = self.streams.get_mut(&stream) else { return };
        let Some(watcher) = opened.watchers.remove(&watch_id) else { return };
        // The planted bug omits the response to a cancel request.
        if planted!("cancel_not_confirmed") && matches!(final_response, WatchBody::Canceled) {
            self.unlist((stream, watch_id), &watcher);
            self.answer_progress(stream);
            return;
        }
        opened.push(watch_id, self.revision, final_response);
        self.unlist((stream, watch_id), &watcher);
        self.answer_progress(stream);
    }

    pub(super) fn unlist(&mut self, name: WatcherKey, watcher: &Watcher) {
        self.synced.remove(name, &watcher.request.range);
        self.unsynced.remove(&name);
        self.want_previous -= usize::from(watcher.request.prev_kv);
    }

    /// Responds to a stream's pending progress request, if all its watchers are synced and have started.
    pub(super) fn answer_progress(&mut self, stream: StreamId) {
        if !self.progress_wanted.contains(&stream) {
            return;
        }
        let Some(asked) = self.streams.get_mut(&stream) else { return };
        if asked.watchers.is_empty() {
            probe!("watch progress asked without watchers");
            self.progress_wanted.remove(&stream);
        } else if asked.watchers.values().all(|watcher| watcher.may_progress(self.revision)) {
            asked.push(NO_WATCHER, self.revision, WatchBody::Progress);
            self.progress_wanted.remove(&stream);
        }
    }
}
