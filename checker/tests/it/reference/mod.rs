//! A reference checker for small histories. It tries every order of the operations and expiries that real time allows.

pub(crate) mod corrupt;
pub(crate) mod generate;
mod server;
mod watch;

use std::collections::BTreeMap;

use mettle_checker::history::*;
use server::{Server, header};

/// Returns whether `history` is legal, without any tolerance for early expiry.
pub(crate) fn is_legal(history: &History) -> bool {
    let (stream, operations) = history.records.iter().partition(|it| it.request.op().is_watch());
    headers_agree(&history.records)
        && Search { operations, stream, seen: BTreeMap::new() }.completes(&Server::new(), 0)
}

/// Checks the ids and terms of the one member. A field of 0 was not recorded.
fn headers_agree(records: &[Record]) -> bool {
    let all = || records.iter().filter_map(|it| Some((it, it.response.as_ref()?.header()?)));
    let same = |a: u64, b: u64| a == b || a == 0 || b == 0;
    all().all(|(first, a)| {
        all().all(|(second, b)| {
            let is_ordered = first.return_ns < Some(second.call_ns)
                && [first, second].iter().all(|it| it.request.op().is_operation());
            same(a.cluster_id, b.cluster_id)
                && same(a.member_id, b.member_id)
                && !(is_ordered && (1..a.raft_term).contains(&b.raft_term))
        })
    })
}

fn revision(record: &Record) -> i64 {
    record.response.as_ref().and_then(Response::header).map_or(0, |it| it.revision)
}

struct Search<'a> {
    operations: Vec<&'a Record>,
    stream: Vec<&'a Record>,
    seen: BTreeMap<u64, Vec<Server>>,
}

impl Search<'_> {
    /// Returns whether the operations that are not in the bit set `done` can follow.
    fn completes(&mut self, server: &Server, done: u64) -> bool {
        let seen = self.seen.entry(done).or_default();
        if seen.contains(server) {
            return false;
        }
        seen.push(server.clone());
        let left: Vec<_> = self
            .operations
            .iter()
            .copied()
            .enumerate()
            .filter(|(index, _)| done >> index & 1 == 0)
            .collect();
        let ahead = self.stream.iter().copied().filter(|it| revision(it) > server.revision());
        let Some(now_ns) =
            left.iter().map(|it| it.1).chain(ahead).filter_map(|it| it.return_ns).min()
        else {
            return watch::is_legal(server, &self.stream);
        };
        left.iter().filter(|(_, record)| record.call_ns <= now_ns).any(|(index, record)| {
            let mut next = server.clone();
            fits(&mut next, record) && self.completes(&next, done | 1 << index)
        }) || server.leases.iter().filter(|(_, lease)| lease.due_ns <= now_ns).any(|(id, _)| {
            let mut next = server.clone();
            next.end(*id);
            self.completes(&next, done)
        })
    }
}

/// Applies `record`, and returns whether the server can have given its response.
fn fits(server: &mut Server, record: &Record) -> bool {
    let mut request = record.request.clone();
    // The server may grant more than was requested.
    match (&mut request, &record.response) {
        (Request::LeaseGrant(grant), Some(Response::LeaseGrant(got))) => {
            grant.ttl = grant.ttl.max(got.ttl);
        }
        (Request::LeaseKeepAlive(it), Some(Response::LeaseKeepAlive(got))) => {
            if let Some(lease) = server.leases.get_mut(&it.id).filter(|it| it.may_be_longer) {
                (lease.ttl, lease.may_be_longer) = (lease.ttl.max(got.ttl), false);
            }
        }
        _ => {}
    }
    let before = server.clone();
    match (server.apply(&request, record.call_ns), &record.response) {
        (result, _) if record.outcome == Outcome::Unknown => {
            if let Ok(Response::LeaseGrant(it)) = result {
                server.leases.entry(it.id).and_modify(|lease| lease.may_be_longer = true);
            }
            *server != before
        }
        (Err(text), Some(Response::Error(error))) => *error == crate::world::error(text),
        (Ok(mut expected), Some(got)) => {
            // These requests are answered by a member that may lag.
            let stale = revision(record).clamp(1, server.revision());
            match (&request, &mut expected) {
                (Request::Range(range), Response::Range(it)) if range.serializable => {
                    *it = server.range(range, stale);
                }
                (_, Response::LeaseKeepAlive(it)) => it.header = Some(header(stale)),
                _ => {}
            }
            expected == with_usual_ids(got.clone())
        }
        _ => false,
    }
}

/// Resets the header fields that [`headers_agree`] checks. etcd promises none of them in a nested response.
fn with_usual_ids(mut response: Response) -> Response {
    let reset = |it: &mut Option<Header>| *it = it.map(|it| header(it.revision));
    match &mut response {
        Response::Range(it) => reset(&mut it.header),
        Response::Put(it) => reset(&mut it.header),
        Response::DeleteRange(it) => reset(&mut it.header),
        Response::LeaseGrant(it) => reset(&mut it.header),
        Response::LeaseRevoke(it) => reset(&mut it.header),
        Response::LeaseKeepAlive(it) => {
            reset(&mut it.header);
            it.ttl = it.ttl.max(0); // etcd's clients take a negative TTL for 0.
        }
        Response::LeaseTimeToLive(it) => reset(&mut it.header),
        Response::LeaseLeases(it) => reset(&mut it.header),
        Response::Txn(txn) => {
            reset(&mut txn.header);
            for op in &mut txn.responses {
                if let ResponseOp::Put(PutResponse { header, .. })
                | ResponseOp::Range(RangeResponse { header, .. }) = op
                {
                    reset(header);
                }
            }
        }
        _ => {}
    }
    response
}
