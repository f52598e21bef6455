//! A sequential etcd with leases and time. It shares only the record types with the checker.

use std::collections::BTreeMap;
use std::rc::Rc;

use mettle_checker::history::*;

pub(crate) const SECOND_NS: u64 = 1_000_000_000;
const NOT_FOUND: &str = "etcdserver: requested lease not found";

type Keys = BTreeMap<Blob, KeyValue>;

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Server {
    /// The keys at each revision, from 0.
    pub(super) revisions: Vec<Rc<Keys>>,
    /// Each lease's TTL, and the time from which it may expire.
    pub(super) leases: BTreeMap<i64, Lease>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Lease {
    pub(super) ttl: i64,
    pub(super) due_ns: u64,
    /// Whether no client saw the TTL, which the server may have raised.
    pub(super) may_be_longer: bool,
}

pub(super) fn header(revision: i64) -> Header {
    Header { revision, cluster_id: 5, member_id: 5, raft_term: 5 }
}

/// Returns whether a request covers `key`. A range end, if there is one, is always `\0`.
pub(super) fn covers(first: &Blob, end: &Blob, key: &Blob) -> bool {
    key == first || !end.is_empty() && key > first
}

impl Server {
    pub(super) fn new() -> Self {
        Server { revisions: vec![Rc::default(); 2], leases: BTreeMap::new() }
    }

    pub(super) fn revision(&self) -> i64 {
        self.revisions.len() as i64 - 1
    }

    fn keys(&self) -> &Keys {
        &self.revisions[self.revisions.len() - 1]
    }

    fn header(&self) -> Header {
        header(self.revision())
    }

    fn delete(&mut self, is_deleted: impl Fn(&KeyValue) -> bool) -> Vec<KeyValue> {
        let (gone, kept): (Keys, Keys) =
            self.keys().clone().into_iter().partition(|it| is_deleted(&it.1));
        self.revisions.extend((!gone.is_empty()).then(|| Rc::new(kept)));
        gone.into_values().collect()
    }

    pub(super) fn end(&mut self, id: i64) -> Option<Lease> {
        self.delete(|kv| kv.lease == id);
        self.leases.remove(&id)
    }

    pub(super) fn range(&self, range: &RangeRequest, revision: i64) -> RangeResponse {
        let all = self.revisions[revision as usize].values();
        let kvs: Vec<_> =
            all.filter(|kv| covers(&range.key, &range.range_end, &kv.key)).cloned().collect();
        RangeResponse { header: Some(header(revision)), count: kvs.len() as i64, kvs, more: false }
    }

    fn put(&mut self, put: &PutRequest) -> Result<PutResponse, &'static str> {
        if put.lease != 0 && !self.leases.contains_key(&put.lease) {
            return Err(NOT_FOUND);
        }
        let (mut keys, mod_revision) = (self.keys().clone(), self.revision() + 1);
        let (create_revision, version) =
            keys.get(&put.key).map_or((mod_revision, 1), |it| (it.create_revision, it.version + 1));
        let PutRequest { key, value, lease, .. } = put.clone();
        let old = keys.insert(
            key.clone(),
            KeyValue { key, value, create_revision, mod_revision, version, lease },
        );
        self.revisions.push(Rc::new(keys));
        Ok(PutResponse { header: Some(self.header()), prev_kv: old.filter(|_| put.prev_kv) })
    }

    /// Applies a request that was called at `call_ns`. A transaction creates a key, or reads it if it exists.
    pub(super) fn apply(
        &mut self,
        request: &Request,
        call_ns: u64,
    ) -> Result<Response, &'static str> {
        let header = Some(self.header());
        // A TTL of 0 was not recorded.
        let due_ns = |ttl: i64| if ttl > 0 { call_ns + ttl as u64 * SECOND_NS } else { u64::MAX };
        Ok(match request {
            Request::Range(range) => Response::Range(self.range(range, self.revision())),
            Request::Put(put) => Response::Put(self.put(put)?),
            Request::DeleteRange(it) => {
                let gone = self.delete(|kv| covers(&it.key, &it.range_end, &kv.key));
                let (header, deleted) = (Some(self.header()), gone.len() as i64);
                let prev_kvs = if it.prev_kv { gone } else { Vec::new() };
                Response::DeleteRange(DeleteRangeResponse { header, deleted, prev_kvs })
            }
            Request::Txn(txn) => {
                let succeeded = !self.keys().contains_key(&txn.compare[0].key);
                let response = match if succeeded { &txn.success[0] } else { &txn.failure[0] } {
                    RequestOp::Put(put) => ResponseOp::Put(self.put(put)?),
                    RequestOp::Range(range) => {
                        ResponseOp::Range(self.range(range, self.revision()))
                    }
                    other => panic!("{other:?} is not generated"),
                };
                Response::Txn(TxnResponse {
                    header: Some(self.header()),
                    succeeded,
                    responses: vec![response],
                })
            }
            Request::LeaseGrant(it) if self.leases.contains_key(&it.id) => {
                return Err("etcdserver: lease already exists");
            }
            &Request::LeaseGrant(LeaseGrantRequest { id, ttl }) => {
                self.leases.insert(id, Lease { ttl, due_ns: due_ns(ttl), may_be_longer: false });
                Response::LeaseGrant(LeaseGrantResponse { header, id, ttl })
            }
            Request::LeaseRevoke(it) => {
                self.end(it.id).ok_or(NOT_FOUND)?;
                Response::LeaseRevoke(LeaseRevokeResponse { header: Some(self.header()) })
            }
            &Request::LeaseKeepAlive(LeaseRequest { id }) => {
                let ttl = self.leases.get_mut(&id).map_or(0, |lease| {
                    lease.due_ns = lease.due_ns.max(due_ns(lease.ttl));
                    lease.ttl
                });
                Response::LeaseKeepAlive(LeaseKeepAliveResponse { header, id, ttl })
            }
            &Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys }) => {
                let (ttl, granted_ttl) =
                    self.leases.get(&id).map_or((-1, 0), |it| (it.ttl, it.ttl));
                let keys = self
                    .keys()
                    .values()
                    .filter(|kv| keys && kv.lease == id)
                    .map(|kv| kv.key.clone())
                    .collect();
                Response::LeaseTimeToLive(LeaseTimeToLiveResponse {
                    header,
                    id,
                    ttl,
                    granted_ttl,
                    keys,
                })
            }
            Request::LeaseLeases(_) => {
                let leases = self.leases.keys().map(|id| LeaseStatus { id: *id }).collect();
                Response::LeaseLeases(LeaseLeasesResponse { header, leases })
            }
            other => panic!("{other:?} is not generated"),
        })
    }

    /// Returns the events of the revisions from `first` to `last` for a watcher.
    pub(super) fn events(&self, watch: &WatchCreateRequest, first: i64, last: i64) -> Vec<Event> {
        let mut events = Vec::new();
        for revision in first.max(2)..=last.min(self.revision()) {
            let (old, new) =
                (&self.revisions[revision as usize - 1], &self.revisions[revision as usize]);
            let puts = new
                .values()
                .filter(|kv| kv.mod_revision == revision)
                .map(|kv| (EventType::Put, kv.clone()));
            let deleted = old.keys().filter(|key| !new.contains_key(*key)).map(|key| {
                (
                    EventType::Delete,
                    KeyValue { key: key.clone(), mod_revision: revision, ..KeyValue::default() },
                )
            });
            for (kind, kv) in
                puts.chain(deleted).filter(|(_, kv)| covers(&watch.key, &watch.range_end, &kv.key))
            {
                let prev_kv = old.get(&kv.key).filter(|_| watch.prev_kv).cloned();
                events.push(Event { kind, kv, prev_kv, is_create: None });
            }
        }
        events
    }
}
