//! The hub itself: requests and changes in, responses into outboxes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::message::{NO_WATCHER, WatchBody, WatchRejected, WatchRequest, WatchResponse};
use super::recent::Recent;
use super::shared::{SharedEvent, Sharing};
use super::stream::{Stream, StreamId};
use super::synced::{Name, Synced};
use super::watcher::Watcher;
use crate::limits::WatchLimits;
use crate::mvcc::{Event, Store};
use crate::{planted, probe};

/// All watchers of one member.
///
/// Invariants
/// - A watcher is synced or unsynced, and stands in the list of its kind, once.
/// - An unsynced watcher wants a revision that the hub has passed.
/// - A stream waits for progress only while that would not be true of all its watchers.
/// - A stream's outbox takes as many bytes as its responses do, and all outboxes together take `waiting_bytes`.
#[derive(Debug)]
pub struct Hub {
    pub(super) limits: WatchLimits,
    /// The last revision the hub was notified of.
    pub(super) revision: i64,
    pub(super) streams: BTreeMap<StreamId, Stream>,
    pub(super) streams_opened: u64,
    /// Of the events that wait for all streams. The streams count.
    pub(super) waiting_bytes: Arc<AtomicUsize>,
    pub(super) synced: Synced,
    pub(super) unsynced: BTreeSet<Name>,
    /// What the last revisions changed.
    pub(super) recent: Recent,
    pub(super) sharing: Sharing,
    /// The last revision with an event that [lacks the key before](Event::lacks_previous).
    pub(super) lacking: i64,
    /// Watchers that ask for the key before.
    pub(super) want_previous: usize,
    /// Watchers ever made.
    pub(super) watchers_made: u64,
    /// The watcher that was served last, so that every watcher has its turn.
    pub(super) stepped: Option<Name>,
    /// Streams that asked for progress and were not answered yet.
    pub(super) progress_wanted: BTreeSet<StreamId>,
    /// Calls after which the invariants were checked.
    pub(super) calls_checked: u32,
}

impl Hub {
    /// A hub for a store at this revision.
    pub fn new(revision: i64) -> Hub {
        Hub::with_limits(revision, WatchLimits::default())
    }

    /// The same with other limits.
    pub fn with_limits(revision: i64, limits: WatchLimits) -> Hub {
        Hub {
            limits,
            revision,
            streams: BTreeMap::new(),
            streams_opened: 0,
            waiting_bytes: Arc::default(),
            synced: Synced::default(),
            unsynced: BTreeSet::new(),
            recent: Recent::default(),
            sharing: Sharing::default(),
            lacking: 0,
            want_previous: 0,
            watchers_made: 0,
            stepped: None,
            progress_wanted: BTreeSet::new(),
            calls_checked: 0,
        }
    }

    /// The last revision the hub was notified of.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Bytes of the events that wait for clients.
    pub fn waiting_bytes(&self) -> usize {
        self.waiting_bytes.load(Ordering::Relaxed)
    }

    /// How many watchers listen.
    pub fn watchers(&self) -> usize {
        self.streams.values().map(|stream| stream.watchers.len()).sum()
    }

    /// Whether one of them asks for the key before a change.
    pub fn wants_previous(&self) -> bool {
        self.want_previous > 0
    }

    /// How many of them are behind.
    pub fn slow_watchers(&self) -> usize {
        self.unsynced.len()
    }

    /// How many events wait for clients to take them.
    pub fn pending_events(&self) -> usize {
        self.streams.values().map(Stream::pending_events).sum()
    }

    /// Opens a stream. `wake` is called, under the hub's lock, when its outbox stops being empty.
    pub fn open(&mut self, wake: Box<dyn Fn() + Send>) -> StreamId {
        self.streams_opened += 1;
        let id = StreamId(self.streams_opened);
        self.streams.insert(id, Stream::new(wake, &self.waiting_bytes));
        id
    }

    /// Forgets a stream with all its watchers and whatever waits for it.
    pub fn close(&mut self, stream: StreamId) {
        let Some(mut closed) = self.streams.remove(&stream) else { return };
        self.progress_wanted.remove(&stream);
        for (watch_id, watcher) in std::mem::take(&mut closed.watchers) {
            self.unlist((stream, watch_id), &watcher);
        }
        drop(closed);
        self.check_after_call();
    }

    /// The next response for a stream's client. Taking some makes room, and so may asking when there is none; see
    /// [`Hub::is_behind`].
    pub fn next(&mut self, stream: StreamId) -> Option<WatchResponse> {
        self.streams.get_mut(&stream)?.pop()
    }

    /// Whether a watcher of the stream missed something, and there is room to tell it.
    pub fn is_behind(&self, stream: StreamId) -> bool {
        let names = (stream, i64::MIN)..=(stream, i64::MAX);
        self.unsynced.range(names).next().is_some() && self.streams[&stream].has_room(&self.limits)
    }

    /// Makes a watcher, or says why not.
    pub fn create(&mut self, stream: StreamId, request: WatchRequest) {
        let Some(opened) = self.streams.get_mut(&stream) else { return };
        let rejected = if request.start_revision < 0 && !planted!("X21") {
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
        let told = self.revision + i64::from(planted!("M39"));
        opened.push(watch_id, told, WatchBody::Created);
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
        self.watchers_made += 1;
        let number = self.watchers_made;
        opened.watchers.insert(watch_id, Watcher { number, request, next, synced, quiet: true });
        self.check_after_call();
    }

    /// Ends a watcher and says so; an unknown one is ignored, as in etcd.
    pub fn cancel(&mut self, stream: StreamId, watch_id: i64) {
        self.end(stream, watch_id, WatchBody::Canceled);
        self.check_after_call();
    }

    /// The stream's client asks how far it is. Answered as soon as the answer is true of all its
    /// watchers; several questions get one answer, and a stream without watchers gets none.
    pub fn progress(&mut self, stream: StreamId) {
        let Some(asked) = self.streams.get_mut(&stream) else { return };
        if planted!("R5") {
            asked.push_ahead(NO_WATCHER, self.revision, WatchBody::Progress);
            return;
        }
        if planted!("M31") {
            return;
        }
        self.progress_wanted.insert(stream);
        self.answer_progress(stream);
        if self.progress_wanted.contains(&stream) {
            probe!("watch progress held back");
        }
        self.check_after_call();
    }

    /// One round of periodic progress: for those who want it and were told nothing since the last.
    pub fn progress_round(&mut self) {
        if planted!("M32") {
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
                if stream.has_room(&self.limits) {
                    stream.push(watch_id, self.revision, WatchBody::Progress);
                } else {
                    probe!("watch progress left out for want of room");
                }
            }
        }
    }

    /// Tells the hub of the next revision's changes. Before the proposal is answered, so that a
    /// watcher created after the answer is not told of it.
    pub fn notify(&mut self, revision: i64, events: Vec<Event>) {
        assert_eq!(revision, self.revision + 1, "revisions are notified in order");
        self.revision = revision;
        if events.iter().any(Event::lacks_previous) {
            self.lacking = revision;
        }
        let mut told: BTreeMap<Name, Vec<SharedEvent>> = BTreeMap::new();
        let (mut shared, mut names) = (Vec::with_capacity(events.len()), Vec::<Name>::new());
        for event in events {
            names.extend(self.synced.watching(&event.kv.key));
            // Those that are behind may come for it.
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
        if planted!("X20") {
            waiting.retain(|stream| told.keys().any(|name| name.0 == *stream));
        }
        for (name, events) in told {
            self.tell(name, revision, events);
        }
        for stream in waiting {
            self.answer_progress(stream);
        }
        self.recent.push((revision, shared), self.limits.recent_bytes);
        self.check_after_call();
    }

    fn tell(&mut self, name: Name, revision: i64, events: Vec<SharedEvent>) {
        let stream = self.streams.get_mut(&name.0).expect("watchers belong to streams");
        if events.is_empty() {
            return;
        }
        if self.lacking == revision && stream.watchers[&name.1].request.prev_kv {
            // It was made while the revision was applied.
            probe!("watcher reads the value before from the store");
        } else if stream.has_room(&self.limits) {
            stream.push_events(name.1, revision, events, &self.limits);
            return;
        } else {
            probe!("watch stream is slow, its watcher becomes unsynced");
        }
        let watcher = stream.watchers.get_mut(&name.1).expect("it was just found");
        watcher.next = revision;
        if planted!("M23") {
            return;
        }
        watcher.synced = false;
        self.synced.remove(name, &watcher.request.range);
        self.unsynced.insert(name);
    }

    /// The store was replaced by a snapshot: the hub stands at its revision, and who missed
    /// something on the way reads it from there. Nobody is told anything twice, or before its
    /// start.
    pub fn restore(&mut self, store: &Store) {
        let (told, now) = (self.revision, store.revision());
        self.revision = now;
        self.recent = Recent::default();
        for (stream_id, stream) in &mut self.streams {
            for (watch_id, watcher) in &mut stream.watchers {
                if !watcher.synced {
                    continue;
                }
                // A future start is kept, and what was told is not told again.
                let next = if planted!("R6") { watcher.next } else { told + 1 };
                let ahead = if planted!("R15") { 0 } else { watcher.next };
                watcher.next = next.max(ahead);
                if watcher.next <= now {
                    probe!("watcher reads history after a snapshot");
                    let name = (*stream_id, *watch_id);
                    watcher.synced = false;
                    self.synced.remove(name, &watcher.request.range);
                    if !planted!("X18") {
                        self.unsynced.insert(name);
                    }
                }
            }
        }
        self.check_after_call();
    }

    pub(super) fn end(&mut self, stream: StreamId, watch_id: i64, last_word: WatchBody) {
        let Some(opened) = self.streams.get_mut(&stream) else { return };
        let Some(watcher) = opened.watchers.remove(&watch_id) else { return };
        if !(planted!("M42") && matches!(last_word, WatchBody::Canceled)) {
            opened.push(watch_id, self.revision, last_word);
        }
        self.unlist((stream, watch_id), &watcher);
        self.answer_progress(stream);
    }

    fn unlist(&mut self, name: Name, watcher: &Watcher) {
        self.synced.remove(name, &watcher.request.range);
        self.unsynced.remove(&name);
        self.want_previous -= usize::from(watcher.request.prev_kv);
    }

    /// Answers a stream's question, once the answer is true.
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
