//! Collects evidence from watch events and serializable reads. Both come from a single member and may
//! be wrong, so if no order fits them, `order` retries without them.

use std::collections::BTreeMap;

use super::by_revision::ByRevision;
use super::ops::Ops;
use crate::display;
use crate::history::{Event, EventType, KeyValue, Record, RecordedFields, Request, Response};
use crate::model::{Change, Mismatch, Scope, Store, View};
use crate::streams::{Refused, Streams, Watcher};

/// One event that a watcher received.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReceivedEvent<'a> {
    pub(crate) watcher: u32,
    pub(crate) event: &'a Event,
    pub(crate) record: &'a Record,
}

/// A disagreement between a write and the events that a watcher received.
#[derive(Debug)]
pub(crate) struct EventMismatch<'a> {
    pub(crate) mismatch: Mismatch,
    /// The response with the wrong event or, if an event is missing, the watcher's create request.
    pub(crate) record: &'a Record,
}

/// The events of all watchers, indexed by revision.
#[derive(Debug)]
pub(crate) struct WatchEvidence<'a, 'b> {
    received: ByRevision<ReceivedEvent<'a>>,
    /// The `prev_kv` of events, by its `mod_revision`. Only covers revisions that no watcher received.
    earlier: BTreeMap<i64, &'a KeyValue>,
    watchers: &'b [Watcher<'a>],
    refused: &'b [Refused<'a>],
    /// For each watcher: the last revision up to which it must have received every event.
    heard: Vec<i64>,
    /// The highest revision in any event or serializable read.
    pub(crate) top: i64,
}

impl<'a, 'b> WatchEvidence<'a, 'b> {
    pub(crate) fn new(ops: &Ops<'_>, streams: &'b Streams<'a>) -> Self {
        let watchers = &streams.watchers;
        let mut received = Vec::new();
        for (number, watcher) in watchers.iter().enumerate() {
            let watcher_events = watcher.events();
            received.extend(watcher_events.map(|(record, event)| {
                (event.kv.mod_revision, ReceivedEvent { watcher: number as u32, event, record })
            }));
        }
        received.sort_by_key(|(revision, received)| (*revision, received.watcher));
        let events_top = received.last().map_or(1, |(revision, _)| *revision);
        let top =
            ops.locals.all().last().map_or(events_top, |(revision, _)| events_top.max(*revision));
        let heard = watchers.iter().map(Watcher::heard).collect();
        let received = ByRevision::new(received);
        let before = received.all().iter().filter_map(|(_, one)| one.event.prev_kv.as_ref());
        let unheard = before.filter(|kv| received.at(kv.mod_revision).is_empty());
        let earlier = unheard.map(|kv| (kv.mod_revision, kv)).collect();
        WatchEvidence { received, earlier, watchers, refused: &streams.refused, heard, top }
    }

    /// Returns the key written at `revision`, if it is known only from the `prev_kv` of a later event.
    pub(crate) fn shown_later(&self, revision: i64) -> Option<&'a KeyValue> {
        self.earlier.get(&revision).copied()
    }

    /// Returns the events at `revision`.
    pub(crate) fn at(&self, revision: i64) -> &[(i64, ReceivedEvent<'a>)] {
        self.received.at(revision)
    }

    /// Calls `seen(revision, ns)` for each event, watch response and serializable read. Each call means
    /// that the store had reached `revision` by time `ns`.
    pub(crate) fn observations(&self, ops: &Ops<'a>, mut seen: impl FnMut(i64, u64)) {
        for (revision, received) in self.received.all() {
            seen(*revision, received.record.call_ns);
        }
        let arrivals = self.watchers.iter().flat_map(|it| it.arrivals.iter().chain([&it.created]));
        for arrival in arrivals.chain(self.refused.iter().map(|it| &it.answer)) {
            seen(arrival.response.header.revision, arrival.record.call_ns);
        }
        for (revision, place) in ops.locals.all() {
            if let Some(return_ns) = ops.record(*place).return_ns {
                seen(*revision, return_ns);
            }
        }
    }

    /// Estimates how many comparisons [`Self::agree`] makes.
    pub(crate) fn comparisons(&self, store: &Store, revision: i64, hole: bool) -> usize {
        let events = 4 * self.at(revision).len();
        if hole { events + store.changes(revision).len() * self.watchers.len() } else { events }
    }

    /// Checks the changes at `revision` against the events that watchers received. If the revision is
    /// unclaimed (`hole`), its write is only a candidate, and a missing event also rules it out.
    pub(crate) fn agree(
        &self,
        recorded: RecordedFields,
        store: &Store,
        revision: i64,
        hole: bool,
    ) -> Result<(), EventMismatch<'a>> {
        let received = self.at(revision);
        if received.is_empty() && !hole {
            return Ok(());
        }
        let changes: Vec<Change<'_>> = store.changes(revision).collect();
        for own in received.chunk_by(|a, b| a.1.watcher == b.1.watcher) {
            one_watcher(&changes, own, recorded, hole)?;
        }
        if hole {
            for change in &changes {
                self.check_delivered(received, change, revision)?;
            }
        }
        Ok(())
    }

    /// Checks that `change` reached every watcher that should have received it.
    fn check_delivered(
        &self,
        received: &[(i64, ReceivedEvent<'a>)],
        change: &Change<'_>,
        revision: i64,
    ) -> Result<(), EventMismatch<'a>> {
        let kind = kind_of(change);
        for (number, watcher) in self.watchers.iter().enumerate() {
            let covers = watcher.start <= revision && revision <= self.heard[number];
            if !covers || !watcher.wants(change.key, kind) {
                continue;
            }
            let from = received.partition_point(|it| (it.1.watcher as usize) < number);
            let mut own = received[from..].iter().take_while(|it| it.1.watcher as usize == number);
            if !own.any(|(_, received)| {
                received.event.kind == kind && received.event.kv.key == *change.key
            }) {
                let mismatch = Mismatch {
                    field: "events".to_owned(),
                    expected: format!("the event for {}", display::short(change.key)).into(),
                    got: "".into(),
                    scope: Scope::Key(change.key.clone()),
                };
                return Err(EventMismatch { mismatch, record: watcher.create });
            }
        }
        Ok(())
    }
}

/// Returns the index of the first change at or after `from` with the same key and type as `event`.
/// The key alone is not enough, because a transaction may delete a key and put it again.
#[inline]
pub(crate) fn place_of(changes: &[Change<'_>], from: usize, event: &Event) -> Option<usize> {
    let about = |change: &Change<'_>| kind_of(change) == event.kind && *change.key == event.kv.key;
    changes.get(from..)?.iter().position(about).map(|ahead| from + ahead)
}

/// Checks that each event of one watcher matches one of `changes`. If `ordered` is set, the events
/// must also be in the same order, since a different order indicates a different write.
fn one_watcher<'a>(
    changes: &[Change<'_>],
    received: &[(i64, ReceivedEvent<'a>)],
    recorded: RecordedFields,
    ordered: bool,
) -> Result<(), EventMismatch<'a>> {
    let mut last = None;
    for (_, ReceivedEvent { event, record, .. }) in received {
        let denied = |mismatch| EventMismatch { mismatch, record };
        let next = last.map_or(0, |last| last + 1);
        let found = place_of(changes, next, event).or_else(|| place_of(changes, 0, event));
        let Some(at) = found else {
            return Err(denied(wrong(
                event,
                "event",
                "that revision made no such change to the key".to_owned(),
            )));
        };
        if let Some(last) = last.filter(|last| ordered && at < *last) {
            let key = &changes[last].key;
            return Err(denied(wrong(
                event,
                "events",
                format!("that revision changed the key before {}", display::short(key)),
            )));
        }
        same_event(&changes[at], event, recorded).map_err(denied)?;
        last = Some(at);
    }
    Ok(())
}

fn wrong(event: &Event, field: &str, expected: String) -> Mismatch {
    Mismatch {
        field: field.to_owned(),
        expected: expected.into(),
        got: display::event(event).into(),
        scope: Scope::Key(event.kv.key.clone()),
    }
}

pub(crate) fn kind_of(change: &Change<'_>) -> EventType {
    if change.now.is_deletion() { EventType::Delete } else { EventType::Put }
}

/// Checks that `event` matches the model's `change`.
fn same_event(
    change: &Change<'_>,
    event: &Event,
    recorded: RecordedFields,
) -> Result<(), Mismatch> {
    let mut must = change.kv();
    recorded.fade_event_kv(&mut must);
    if event.kind == EventType::Put && must != event.kv {
        return Err(wrong(event, "event", {
            let shown = [change.key, &change.now.value].map(display::short);
            format!("that revision wrote {}={} @{}", shown[0], shown[1], must.mod_revision)
        }));
    }
    if let Some(denied) = wrong_creation(change, event) {
        return Err(wrong(event, "is_create", format!("that revision {denied}")));
    }
    if let Some(prev) = &event.prev_kv {
        let mut before = change.prev_kv();
        if let Some(kv) = &mut before {
            recorded.fade_kv(kv);
        }
        let same = before.is_some_and(|before| before == *prev);
        if !same {
            return Err(wrong(
                event,
                "prev_kv",
                "its prev_kv is not the previous version of the key".to_owned(),
            ));
        }
    }
    Ok(())
}

/// If the event's `is_create` flag is wrong, returns a description of what really happened to the key.
pub(crate) fn wrong_creation(change: &Change<'_>, event: &Event) -> Option<&'static str> {
    let created = change.now.version == 1;
    let wrong = event.is_create.is_some_and(|said| said.0 != created);
    wrong.then_some(match kind_of(change) {
        EventType::Delete => "deleted the key",
        EventType::Put if created => "created the key",
        EventType::Put => "updated an existing key",
    })
}

/// Checks a serializable read against `view`, the store at the revision in its response.
pub(crate) fn local_answer(ops: &Ops<'_>, place: u32, view: View<'_>) -> Result<(), Mismatch> {
    let record = ops.record(place);
    let (mut expected, got) = match (&record.request, &record.response) {
        (Request::Range(request), Some(got)) => {
            (Response::Range(view.past(request).range(request)), got)
        }
        (Request::Txn(request), Some(got)) => (Response::Txn(view.read_txn(request)), got),
        _ => return Ok(()),
    };
    ops.recorded.fade(&mut expected);
    view.differ(record, &expected, got)
}
