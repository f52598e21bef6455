//! Selects the watch responses that the next window of follow mode starts from.

use std::collections::BTreeMap;

use crate::history::{Record, Request, Response};
use crate::streams::{Streams, Watcher, is_progress, keeps_id, moment};

/// Returns the cancellations among `records` that left a watch id reserved on a stream that is still open.
pub(super) fn reserved_ids<'a>(
    records: impl Iterator<Item = &'a Record>,
) -> impl Iterator<Item = (u64, Tail)> {
    let has_events =
        |it: &Record| matches!(&it.response, Some(Response::Watch(it)) if !it.events.is_empty());
    let mut records: Vec<&Record> = records.filter(|it| !has_events(it)).collect();
    records.sort_by_key(|record| moment(record));
    let mut reserved: BTreeMap<u64, BTreeMap<i64, u64>> = BTreeMap::new();
    for record in records {
        match (&record.request, &record.response) {
            (Request::WatchEnd(on), _) => drop(reserved.remove(&on.stream)),
            (Request::WatchResponse(on), Some(Response::Watch(response))) => {
                let ids = reserved.entry(on.stream).or_default();
                if keeps_id(response) {
                    ids.insert(response.watch_id, record.id);
                } else if response.created != response.canceled {
                    ids.remove(&response.watch_id);
                }
            }
            _ => {}
        }
    }
    reserved
        .into_values()
        .flat_map(BTreeMap::into_values)
        .map(|id| (id, Tail { start: 0, records: vec![id] }))
}

/// Returns the resume point of each active watcher, by the id of its create request.
pub(super) fn tails(streams: &Streams<'_>) -> BTreeMap<u64, Tail> {
    let live = streams.live.iter().map(|watcher| &streams.watchers[*watcher]);
    live.map(|watcher| (watcher.create.id, tail(watcher))).collect()
}

/// The ids of a watcher's last responses, and the revision at which to resume checking it.
pub(super) struct Tail {
    pub(super) start: i64,
    pub(super) records: Vec<u64>,
}

fn tail(watcher: &Watcher<'_>) -> Tail {
    let arrivals = &watcher.arrivals;
    let notices = arrivals.iter().filter(|arrival| is_progress(arrival.response));
    let notice = notices.max_by_key(|arrival| arrival.response.header.revision);
    let last = arrivals.iter().rposition(|arrival| !arrival.response.events.is_empty());
    let told = last.map_or(0, |last| {
        arrivals[last].response.events.last().map_or(0, |event| event.kv.mod_revision)
    });
    if let Some(notice) = notice.filter(|notice| notice.response.header.revision >= told) {
        let next = notice.response.header.revision.saturating_add(1);
        return Tail { start: watcher.start.max(next), records: vec![notice.record.id] };
    }
    let Some(last) = last else { return Tail { start: watcher.start, records: Vec::new() } };
    // Keep all fragments of a fragmented response.
    let parts = arrivals[..last].iter().rev().take_while(|arrival| arrival.response.fragment);
    let from = last - parts.count();
    let records = arrivals[from..].iter().filter(|arrival| !is_progress(arrival.response));
    let first = arrivals[from].response.events.first();
    let start = first.map_or(watcher.start, |event| event.kv.mod_revision.max(watcher.start));
    Tail { start, records: records.map(|arrival| arrival.record.id).collect() }
}
