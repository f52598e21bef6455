//! The reference for one watch stream.

use std::collections::{BTreeMap, VecDeque};

use mettle_checker::history::*;

use super::server::Server;

pub(super) const DUPLICATE: &str = "mvcc: duplicate watch ID provided on the WatchStream";

struct Watcher<'a> {
    request: &'a WatchCreateRequest,
    next: i64,
    may_end: bool,
}

#[derive(Default)]
struct Stream<'a> {
    pending: VecDeque<Watcher<'a>>,
    live: BTreeMap<i64, Watcher<'a>>,
}

/// Returns whether `records`, which are in time order, fit the revisions of `server`.
pub(super) fn is_legal(server: &Server, records: &[&Record]) -> bool {
    let mut stream = Stream::default();
    for record in records {
        match (&record.request, &record.response) {
            (Request::WatchCreate(request), _) => {
                stream.pending.push_back(Watcher {
                    request,
                    next: request.start_revision,
                    may_end: false,
                });
            }
            (Request::WatchCancel(cancel), _) => {
                for watcher in stream.pending.iter_mut().chain(stream.live.values_mut()) {
                    watcher.may_end |= watcher.request.watch_id == cancel.watch_id;
                }
            }
            (_, Some(Response::Watch(got))) if stream.expect(server, got).as_ref() != Some(got) => {
                return false;
            }
            _ => {}
        }
    }
    true
}

impl Stream<'_> {
    /// Returns the legal response that makes the same choices as `got`, if there is one.
    fn expect(&mut self, server: &Server, got: &WatchResponse) -> Option<WatchResponse> {
        let plain = WatchResponse {
            header: got.header,
            watch_id: got.watch_id,
            ..WatchResponse::default()
        };
        let revision = got.header.revision;
        if got.created {
            let mut watcher = self.pending.pop_front()?;
            let watch_id = watcher.request.watch_id;
            if self.live.contains_key(&watch_id) {
                return Some(WatchResponse {
                    created: true,
                    canceled: true,
                    cancel_reason: DUPLICATE.to_owned(),
                    ..plain
                });
            }
            watcher.next = if watcher.next == 0 { revision + 1 } else { watcher.next };
            self.live.insert(watch_id, watcher);
            return Some(WatchResponse { created: true, watch_id, ..plain });
        }
        if got.canceled {
            self.live.remove(&got.watch_id).filter(|it| it.may_end)?;
            return Some(WatchResponse {
                canceled: true,
                cancel_reason: got.cancel_reason.clone(),
                ..plain
            });
        }
        let watcher = self.live.get_mut(&got.watch_id)?;
        let last = match got.events.last() {
            Some(event) => event.kv.mod_revision.min(revision),
            None if watcher.request.progress_notify
                && revision >= watcher.request.start_revision =>
            {
                revision
            }
            None => return None,
        };
        let mut events = server.events(watcher.request, watcher.next, last);
        for (event, got) in events.iter_mut().zip(&got.events) {
            event.is_create = got.is_create.map(|_| IsCreate(event.kv.version == 1));
        }
        watcher.next = watcher.next.max(last + 1);
        Some(WatchResponse { events, ..plain })
    }
}
