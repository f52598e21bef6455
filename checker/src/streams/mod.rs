//! Demultiplexes watch streams: matches create requests to their responses and assigns later responses to watchers.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::display;
use crate::history::{
    EVERY_WATCHER, Event, EventType, Op, Record, Request, Response, WatchCreateRequest,
    WatchFilter, WatchResponse,
};
use crate::model::Span;
use crate::verdict::Violation;

/// The name of the check on watcher creation.
pub(crate) const CREATED: &str = "watch.created";
/// The name of the check on watcher cancellation.
pub const CANCELED: &str = "watch.canceled";

/// The cancel reasons that occur only when auth is enabled.
const AUTH: [&str; 4] = [
    "etcdserver: revision of auth store is old",
    "etcdserver: permission denied",
    "etcdserver: invalid auth token",
    "etcdserver: user name is empty",
];

/// A watcher and the responses that it received.
#[derive(Clone, Debug)]
pub struct Watcher<'a> {
    /// The create request.
    pub request: &'a WatchCreateRequest,
    /// The record of the create request.
    pub create: &'a Record,
    /// The keys watched.
    pub span: Span,
    /// The first revision that the server must deliver.
    pub start: i64,
    /// The response to the create request.
    pub created: Arrival<'a>,
    /// The first cancel request.
    pub cancel: Option<&'a Record>,
    /// When the watcher or its stream closed; `None` if it was still active at the end of the recording.
    pub over_ns: Option<u64>,
    /// The watcher's responses in arrival order, excluding the creation response.
    pub arrivals: Vec<Arrival<'a>>,
}

/// A response that a watcher received.
#[derive(Clone, Copy, Debug)]
pub struct Arrival<'a> {
    /// The record that contains the response.
    pub record: &'a Record,
    /// The response.
    pub response: &'a WatchResponse,
}

impl<'a> Watcher<'a> {
    /// Returns whether a change matches the watcher's key range and filters.
    #[inline]
    pub fn wants(&self, key: &[u8], kind: EventType) -> bool {
        let filter = match kind {
            EventType::Put => WatchFilter::NoPut,
            EventType::Delete => WatchFilter::NoDelete,
        };
        self.span.contains(key) && !self.request.filters.contains(&filter)
    }

    /// Returns the revision up to which the watcher has received all events: that of its last event or progress
    /// notification. A fragment may end in the middle of a revision, so its last revision does not count.
    pub fn heard(&self) -> i64 {
        let heard = self.arrivals.iter().map(|arrival| {
            let response = arrival.response;
            match response.events.last() {
                Some(event) => event.kv.mod_revision - i64::from(response.fragment),
                None if is_progress(response) => response.header.revision,
                None => 0,
            }
        });
        heard.max().unwrap_or(0)
    }

    /// Returns the responses, with the fragments of each split response grouped together. In a complete group, all
    /// but the last have the `fragment` flag.
    pub fn groups(&self) -> impl Iterator<Item = &[Arrival<'a>]> {
        self.arrivals.chunk_by(|a, b| a.response.fragment && !b.response.events.is_empty())
    }

    /// Returns the watcher's events, each with the record that delivered it.
    pub fn events(&self) -> impl Iterator<Item = (&'a Record, &'a Event)> {
        let arrivals = self.arrivals.iter().copied();
        arrivals.flat_map(|arrival| {
            arrival.response.events.iter().map(move |event| (arrival.record, event))
        })
    }
}

/// Returns whether a response is a progress notification.
pub fn is_progress(response: &WatchResponse) -> bool {
    response.events.is_empty() && !response.created && !response.canceled && !response.fragment
}

/// Returns whether a cancel reason is an auth error. etcd puts `rpc error: code = … desc =` before it.
pub(crate) fn is_auth(reason: &str) -> bool {
    AUTH.iter().any(|text| reason.contains(text))
}

/// Returns whether the server ended a watcher by itself. etcd then reserves the id until the client cancels it.
pub(crate) fn keeps_id(response: &WatchResponse) -> bool {
    let is_denied = !response.created && is_auth(&response.cancel_reason);
    response.canceled && (response.compact_revision != 0 || is_denied)
}

/// All watchers of a history, and the protocol violations found while assigning responses to them.
#[derive(Debug, Default)]
pub struct Streams<'a> {
    /// The watchers, in the order of their creation.
    pub watchers: Vec<Watcher<'a>>,
    /// Create requests that received no response.
    pub unanswered: Vec<Unanswered<'a>>,
    /// Create requests that were rejected.
    pub refused: Vec<Refused<'a>>,
    /// Violations of `watch.created` and `watch.canceled`.
    pub wrong: Vec<Violation>,
    /// The number of responses.
    pub responses: u64,
    /// Pending create requests on streams that are still open, and the cancel requests for them.
    pub asked: Vec<&'a Record>,
    /// The indexes in `watchers` of the watchers that are still active.
    pub live: Vec<usize>,
}

/// A create request that received no response.
#[derive(Clone, Copy, Debug)]
pub struct Unanswered<'a> {
    /// The record of the request.
    pub create: &'a Record,
    /// When the request's stream closed; `None` if it is still open.
    pub over_ns: Option<u64>,
}

/// A create request that was rejected.
#[derive(Clone, Copy, Debug)]
pub struct Refused<'a> {
    /// The request.
    pub request: &'a WatchCreateRequest,
    /// The record of the request.
    pub create: &'a Record,
    /// The response that rejected the request.
    pub answer: Arrival<'a>,
    /// Whether the requested watch id may still be in use on the stream.
    pub taken: bool,
}

#[derive(Default)]
struct Stream<'a> {
    asked: VecDeque<(&'a Record, &'a WatchCreateRequest)>,
    /// The active watchers: watch id to index in `Streams::watchers`.
    live: BTreeMap<i64, usize>,
    /// The ids of canceled watchers, with the response that canceled each.
    canceled: BTreeMap<i64, &'a Record>,
    /// The ids of the watchers whose cancel request has no confirmation yet.
    canceling: BTreeSet<i64>,
    /// The cancel requests that followed a pending create request, by watch id and the number of earlier creates.
    early: BTreeMap<(i64, usize), &'a Record>,
    /// The number of create requests that were answered.
    answered: usize,
}

/// Assigns the watch records of a history to watchers.
pub fn streams(records: &[Record]) -> Streams<'_> {
    streams_of(records.iter(), &BTreeMap::new())
}

/// Returns the sort key of a watch record. At equal timestamps, requests sort first, then responses, then the end
/// of the stream, because a file may list records in any order. A stable sort keeps responses in recorded order.
pub fn moment(record: &Record) -> (u64, u8) {
    let rank = match record.request.op() {
        Op::WatchResponse => 1,
        Op::WatchEnd => 2,
        _ => 0,
    };
    (record.return_ns.unwrap_or(record.call_ns), rank)
}

/// Like [`streams`], for part of a history. `starts` overrides the first revision to check for some watchers, keyed
/// by the record id of their create request. A cancellation whose id is in `starts` belongs to an earlier part.
pub(crate) fn streams_of<'a>(
    records: impl Iterator<Item = &'a Record>,
    starts: &BTreeMap<u64, i64>,
) -> Streams<'a> {
    let mut lines: Vec<&Record> = records.filter(|record| record.request.op().is_watch()).collect();
    lines.sort_by_key(|record| moment(record));
    let mut all = Streams::default();
    let mut open: BTreeMap<u64, Stream<'_>> = BTreeMap::new();
    for record in lines {
        match (&record.request, &record.response) {
            (Request::WatchCreate(request), _) => {
                open.entry(request.stream).or_default().asked.push_back((record, request));
            }
            (Request::WatchResponse(at), Some(Response::Watch(response))) => {
                let stream = open.entry(at.stream).or_default();
                if response.canceled && starts.contains_key(&record.id) {
                    stream.canceled.insert(response.watch_id, record);
                } else {
                    all.arrived(stream, Arrival { record, response });
                }
            }
            (Request::WatchCancel(request), _) => {
                let stream = open.entry(request.stream).or_default();
                stream.canceling.insert(request.watch_id);
                if let Some(&watcher) = stream.live.get(&request.watch_id) {
                    all.watchers[watcher].cancel.get_or_insert(record);
                }
                // A pending create request may reuse the id of a watcher whose cancellation is in flight.
                if !stream.asked.is_empty() {
                    let creates = stream.answered + stream.asked.len();
                    stream.early.entry((request.watch_id, creates)).or_insert(record);
                }
            }
            (Request::WatchEnd(at), _) => {
                if let Some(stream) = open.remove(&at.stream) {
                    all.over(stream, Some(record.call_ns));
                }
            }
            _ => {}
        }
    }
    for stream in open.into_values() {
        all.asked.extend(stream.asked.iter().map(|(record, _)| *record));
        let early = stream.early.iter().filter(|((_, creates), _)| *creates > stream.answered);
        all.asked.extend(early.map(|(_, cancel)| *cancel));
        all.live.extend(stream.live.values());
        all.over(stream, None);
    }
    for watcher in &mut all.watchers {
        if let Some(start) = starts.get(&watcher.create.id) {
            watcher.start = *start;
        }
    }
    all
}

impl<'a> Streams<'a> {
    fn over(&mut self, stream: Stream<'a>, at_ns: Option<u64>) {
        for watcher in stream.live.into_values() {
            self.watchers[watcher].over_ns = at_ns;
        }
        let asked = stream.asked.into_iter();
        let unanswered = asked.map(|(create, _)| Unanswered { create, over_ns: at_ns });
        self.unanswered.extend(unanswered);
    }

    fn arrived(&mut self, stream: &mut Stream<'a>, arrival: Arrival<'a>) {
        self.responses += 1;
        let response = arrival.response;
        let has_events = !response.events.is_empty() || response.fragment;
        if has_events && (response.created || response.canceled) {
            let what =
                "received events or a fragment in the response that creates or cancels a watcher"
                    .to_owned();
            self.wrong(if response.created { CREATED } else { CANCELED }, what, &[arrival.record]);
        }
        if !response.canceled
            && (response.compact_revision != 0 || !response.cancel_reason.is_empty())
        {
            let what =
                "received a compact_revision or a cancel_reason without a cancellation".to_owned();
            self.wrong(CANCELED, what, &[arrival.record]);
        }
        if response.created {
            self.created(stream, arrival);
            return;
        }
        if response.watch_id == EVERY_WATCHER && is_progress(response) {
            for watcher in stream.live.values() {
                self.watchers[*watcher].arrivals.push(arrival);
            }
            return;
        }
        let is_confirmation =
            response.canceled && !keeps_id(response) && stream.canceling.remove(&response.watch_id);
        let Some(&watcher) = stream.live.get(&response.watch_id) else {
            let id = response.watch_id;
            if let Some(end) = stream.canceled.get(&id).copied() {
                // The request to cancel frees a reserved id, and etcd confirms that too.
                if is_confirmation
                    && matches!(&end.response, Some(Response::Watch(it)) if keeps_id(it))
                {
                    stream.canceled.insert(id, arrival.record);
                    return;
                }
                let gap = display::since(arrival.record, end);
                let what = format!("received a response for watcher {id} {gap} its cancellation");
                return self.wrong(CANCELED, what, &[arrival.record, end]);
            }
            let what = format!(
                "received a response for watcher {id}, but no watcher with that id had been created"
            );
            return self.wrong(CREATED, what, &[arrival.record]);
        };
        self.watchers[watcher].arrivals.push(arrival);
        if response.canceled {
            self.watchers[watcher].over_ns = Some(arrival.record.call_ns);
            stream.live.remove(&response.watch_id);
            stream.canceled.insert(response.watch_id, arrival.record);
        }
    }

    fn created(&mut self, stream: &mut Stream<'a>, arrival: Arrival<'a>) {
        let response = arrival.response;
        let Some((create, request)) = stream.asked.pop_front() else {
            let what = format!(
                "watcher {} was created, but no create request was pending",
                response.watch_id
            );
            return self.wrong(CREATED, what, &[arrival.record]);
        };
        stream.answered += 1;
        if response.canceled && response.compact_revision == 0 {
            let id = request.watch_id;
            let end = stream.canceled.get(&id).and_then(|end| end.response.as_ref());
            let taken = stream.live.contains_key(&id)
                || matches!(end, Some(Response::Watch(end)) if keeps_id(end));
            self.refused.push(Refused { request, create, answer: arrival, taken });
            return;
        }
        if request.watch_id != 0 && request.watch_id != response.watch_id {
            let (asked, got) = (request.watch_id, response.watch_id);
            let what = format!(
                "{} was assigned watch id {got}, but requested id {asked}",
                display::describe(create)
            );
            return self.wrong(CREATED, what, &[arrival.record, create]);
        }
        if let Some(other) = stream.live.get(&response.watch_id) {
            let other = &self.watchers[*other];
            let (before, first) = (other.create, other.created.record);
            let what = format!(
                "{} was assigned watch id {}, which is still in use by {}",
                display::describe(create),
                response.watch_id,
                display::describe(before)
            );
            let at = [arrival.record, create, first, before];
            return self.wrong(CREATED, what, &at);
        }
        let start = match request.start_revision {
            0 => response.header.revision.saturating_add(1),
            start => start,
        };
        let later = (response.watch_id, stream.answered)..=(response.watch_id, usize::MAX);
        let mut watcher = Watcher {
            request,
            create,
            span: Span::new(&request.key, &request.range_end),
            start,
            created: arrival,
            cancel: stream.early.range(later).next().map(|(_, cancel)| *cancel),
            over_ns: None,
            arrivals: Vec::new(),
        };
        // A cancel request that preceded the create request was for another watcher, or for none.
        if watcher.cancel.is_none() {
            stream.canceling.remove(&response.watch_id);
        }
        if response.canceled {
            watcher.over_ns = Some(arrival.record.call_ns);
            watcher.arrivals.push(arrival);
            stream.canceled.insert(response.watch_id, arrival.record);
        } else {
            stream.canceled.remove(&response.watch_id);
            stream.live.insert(response.watch_id, self.watchers.len());
        }
        self.watchers.push(watcher);
    }

    fn wrong(&mut self, checker: &'static str, what: String, records: &[&Record]) {
        let arrived = records[0];
        let reason = format!(
            "{} of {}: at {} {what}",
            display::request(&arrived.request).replace("response on ", ""),
            display::who(arrived.process),
            display::time(arrived.return_ns.unwrap_or(arrived.call_ns))
        );
        self.wrong.push(Violation {
            checker,
            anomaly: None,
            reason,
            evidence: records.iter().map(|record| record.id).collect(),
            revision: None,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Limits, read_stream};

    /// Returns the number of violations on a stream with one watcher, after these requests and responses.
    fn violations(steps: &[&str]) -> usize {
        violations_after(&[], steps)
    }

    fn violations_after(before: &[&str], steps: &[&str]) -> usize {
        let steps = before.iter().chain(&["create", r#""created":true"#]).chain(steps);
        let record = |(at, step): (usize, &&str)| {
            let (op, request, response) = match *step {
                "create" => ("watch_create", r#","key":"a""#, "null".to_owned()),
                "cancel" => ("watch_cancel", r#","watch_id":0"#, "null".to_owned()),
                fields => (
                    "watch_response",
                    "",
                    format!(r#"{{"header":{{"revision":9}},"watch_id":0,{fields}}}"#),
                ),
            };
            format!(
                r#"{{"id":{at},"process":1,"member":1,"op":"{op}","call_ns":{at},"return_ns":{at},"outcome":"ok","#
            ) + &format!(r#""request":{{"stream":1{request}}},"response":{response}}}"#)
                + "\n"
        };
        let lines: String = steps.enumerate().map(record).collect();
        let text = format!("{{\"version\":1}}\n{lines}");
        let (history, _) = read_stream("test".into(), text.as_bytes(), Limits::default()).unwrap();
        streams(&history.records).wrong.len()
    }

    #[test]
    fn a_requested_cancellation_is_confirmed_once_even_after_a_compaction() {
        let (compacted, confirmed) =
            (r#""canceled":true,"compact_revision":5"#, r#""canceled":true"#);
        assert_eq!(violations(&["cancel", compacted, confirmed]), 0);
        assert_eq!(violations(&[compacted, "cancel", confirmed]), 0);
        assert_eq!(violations(&[compacted, confirmed]), 1);
        assert_eq!(violations(&["cancel", r#""canceled":true,"cancel_reason":"x""#, confirmed]), 1);
        assert_eq!(violations(&["cancel", compacted, confirmed, confirmed]), 1);
        assert_eq!(violations(&["cancel", confirmed, "cancel", confirmed]), 1);
        assert_eq!(violations_after(&["cancel"], &[compacted, confirmed]), 1);
    }
}
