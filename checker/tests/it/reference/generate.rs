//! Generates histories that reuse two lease ids and two watch ids.

use std::collections::BTreeMap;

use mettle_checker::history::*;

use super::server::{SECOND_NS, Server, header};
use super::watch::DUPLICATE;
use crate::world::{Dice, error};

const TICK_NS: u64 = SECOND_NS / 10;

struct Generator {
    dice: Dice,
    server: Server,
    now_ns: u64,
    records: Vec<Record>,
    /// Each watcher's request and next revision.
    watchers: BTreeMap<i64, (WatchCreateRequest, i64)>,
    /// When the last watch response arrives.
    arrival_ns: u64,
}

/// Generates `count` operations. Before each, the server misbehaves with a chance of `slips` percent; the history may
/// still be legal. With `slips`, there are no lease queries.
pub(crate) fn history(seed: u64, count: u64, slips: u64) -> History {
    let mut dice = Dice::new(seed);
    let unknown = [0, 15, 35][dice.below(3) as usize] / (1 + count / 100);
    let (is_watched, overlap) = (dice.chance(50), [2, 8, 25][dice.below(3) as usize]);
    let mut it = Generator {
        dice,
        server: Server::new(),
        now_ns: 20 * SECOND_NS,
        records: Vec::new(),
        watchers: BTreeMap::new(),
        arrival_ns: 0,
    };
    for _ in 0..count {
        it.now_ns += (1 + it.dice.below(8)) * TICK_NS;
        for (id, lease) in it.server.leases.clone() {
            if lease.due_ns <= it.now_ns && it.dice.chance(50) {
                it.server.end(id);
            }
        }
        if it.dice.chance(slips) {
            it.slip();
        }
        let request = it.request(slips == 0);
        it.operate(request, unknown, overlap);
        if is_watched {
            it.watch();
        }
    }
    it.records.sort_by_key(|record| record.call_ns);
    History { origin: Origin { start_revision: Some(1), ..Origin::default() }, records: it.records }
}

impl Generator {
    fn id(&mut self) -> i64 {
        7 + i64::from(self.dice.chance(20))
    }

    fn slip(&mut self) {
        let id = self.id();
        match self.dice.below(6) {
            0..3 => drop(self.server.end(id)),
            3 => drop(self.server.leases.remove(&id)),
            4 => drop(self.server.apply(&Request::LeaseGrant(LeaseGrantRequest { id, ttl: 2 }), 0)),
            _ => match self.watchers.remove(&id) {
                Some(_) if self.dice.chance(50) => self.send(WatchResponse {
                    watch_id: id,
                    canceled: true,
                    ..WatchResponse::default()
                }),
                Some(_) => {}
                None => drop(self.watchers.insert(id, (WatchCreateRequest::default(), 1))),
            },
        }
    }

    fn span(&mut self) -> (Blob, Blob) {
        let key = if self.dice.chance(70) { "a" } else { "b" };
        (key.into(), if self.dice.chance(60) { "\0" } else { "" }.into())
    }

    fn request(&mut self, has_queries: bool) -> Request {
        let (id, (key, range_end), flag) = (self.id(), self.span(), self.dice.chance(40));
        let (value, lease) =
            (self.dice.below(4).to_string().into(), id * i64::from(self.dice.chance(85)));
        let put =
            PutRequest { key: key.clone(), value, lease, prev_kv: flag, ..PutRequest::default() };
        let range = RangeRequest {
            key: key.clone(),
            range_end: range_end.clone(),
            ..RangeRequest::default()
        };
        let is_granted = !self.server.leases.contains_key(&id) && self.dice.chance(55);
        match if is_granted { 0 } else { self.dice.below(if has_queries { 18 } else { 16 }) } {
            0 => Request::LeaseGrant(LeaseGrantRequest {
                id,
                ttl: [1, 2, 60][self.dice.below(3) as usize],
            }),
            1..4 => Request::LeaseRevoke(LeaseRequest { id }),
            4..6 => Request::LeaseKeepAlive(LeaseRequest { id }),
            6..11 => Request::Put(put),
            11 => Request::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv: flag }),
            12 => {
                let compare = vec![Compare {
                    key,
                    range_end: Blob::default(),
                    result: CompareResult::Equal,
                    operand: Operand::Version(0),
                }];
                Request::Txn(TxnRequest {
                    compare,
                    success: vec![RequestOp::Put(put)],
                    failure: vec![RequestOp::Range(range)],
                })
            }
            13..16 => Request::Range(RangeRequest { serializable: flag, ..range }),
            16 => Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: flag }),
            _ => Request::LeaseLeases(LeaseLeasesRequest {}),
        }
    }

    fn called(&self, call_ns: u64, request: Request) -> Record {
        let id = self.records.len() as u64 + 1;
        Record::called(id, id, 1, call_ns, request).on_connection(id)
    }

    fn operate(&mut self, request: Request, unknown: u64, overlap: u64) {
        let is_unknown = self.dice.chance(unknown);
        let call_ns =
            self.now_ns - self.dice.below(if is_unknown { 4 * overlap } else { overlap }) * TICK_NS;
        let record = self.called(call_ns, request);
        let return_ns = self.now_ns + self.dice.below(overlap) * TICK_NS;
        let is_applied = !is_unknown || self.dice.chance(65);
        let result = is_applied.then(|| self.server.apply(&record.request, call_ns));
        self.records.push(match result.filter(|_| !is_unknown) {
            Some(Ok(response)) => record.ok(return_ns, response),
            Some(Err(text)) => record.failed(return_ns, error(text)),
            None => record,
        });
    }

    fn log(&mut self, at_ns: u64, request: Request, response: Option<Response>) {
        let record = self.called(at_ns, request);
        self.records.push(Record {
            return_ns: Some(at_ns),
            outcome: Outcome::Ok,
            response,
            ..record
        });
    }

    /// Sends a watch response. It is slow, so that the client's next requests overtake it.
    fn send(&mut self, response: WatchResponse) {
        self.arrival_ns = self.arrival_ns.max(self.now_ns + self.dice.below(20) * TICK_NS) + 1;
        let response = WatchResponse { header: header(self.server.revision()), ..response };
        self.log(
            self.arrival_ns,
            Request::WatchResponse(StreamRef::default()),
            Some(Response::Watch(response)),
        );
    }

    fn watch(&mut self) {
        let revision = self.server.revision();
        for (watch_id, (request, next)) in self.watchers.clone() {
            let events = self.server.events(&request, next, revision);
            if (!events.is_empty() || request.progress_notify) && self.dice.chance(70) {
                self.watchers.insert(watch_id, (request, revision + 1));
                self.send(WatchResponse { watch_id, events, ..WatchResponse::default() });
            }
        }
        let watch_id = self.id();
        let plain = WatchResponse { watch_id, ..WatchResponse::default() };
        if self.dice.chance(25) {
            self.log(
                self.now_ns,
                Request::WatchCancel(WatchCancelRequest { stream: 0, watch_id }),
                None,
            );
            if self.watchers.remove(&watch_id).is_some() {
                self.send(WatchResponse { canceled: true, ..plain.clone() });
            }
        }
        let is_taken = self.watchers.contains_key(&watch_id);
        if self.dice.chance(if is_taken { 10 } else { 70 }) {
            let ((key, range_end), prev_kv, progress_notify) =
                (self.span(), self.dice.chance(50), self.dice.chance(15));
            let start_revision = if self.dice.chance(50) { 0 } else { (revision - 2).max(1) };
            let request = WatchCreateRequest {
                key,
                range_end,
                start_revision,
                progress_notify,
                prev_kv,
                watch_id,
                ..WatchCreateRequest::default()
            };
            self.log(self.now_ns, Request::WatchCreate(request.clone()), None);
            let next = if start_revision == 0 { revision + 1 } else { start_revision };
            self.watchers.entry(watch_id).or_insert((request, next));
            let cancel_reason = if is_taken { DUPLICATE } else { "" }.to_owned();
            self.send(WatchResponse { created: true, canceled: is_taken, cancel_reason, ..plain });
        }
    }
}
