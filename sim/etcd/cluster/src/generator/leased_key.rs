//! Requests of each kind for one key and its lease, for the faults that aim requests at a rare state.

use mettle_checker::history::{
    Blob, DeleteRangeRequest, LeaseGrantRequest, LeaseLeasesRequest, LeaseRequest,
    LeaseTimeToLiveRequest, Operand, PutRequest, RangeRequest, Request, RequestOp, TxnRequest,
    WatchCreateRequest,
};

use super::build;

/// A key and its lease, and the revision of its write, or 0 if that is unknown.
pub(crate) struct LeasedKey {
    pub(crate) key: Blob,
    pub(crate) id: i64,
    pub(crate) revision: i64,
}

pub(crate) type Template = fn(&LeasedKey) -> Request;

pub(crate) const READS: &[Template] = &[
    |it| Request::Range(it.get()),
    |it| Request::Range(RangeRequest { serializable: true, ..it.get() }),
    |it| Request::Range(RangeRequest { revision: it.revision, ..it.get() }),
    |it| it.if_unchanged(RequestOp::Range(it.get())),
    |it| Request::LeaseKeepAlive(LeaseRequest { id: it.id }),
    |it| Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id: it.id, keys: true }),
    |_| Request::LeaseLeases(LeaseLeasesRequest {}),
];

pub(crate) const WRITES: &[Template] = &[
    |it| Request::Put(PutRequest { prev_kv: true, ..it.put("put") }),
    |it| it.if_unchanged(RequestOp::Put(it.put("swap"))),
    |it| Request::LeaseGrant(LeaseGrantRequest { id: -it.id, ttl: 1 }),
];

pub(crate) const DELETES: &[Template] = &[
    |it| {
        let key = it.key.clone();
        Request::DeleteRange(DeleteRangeRequest { key, prev_kv: true, ..Default::default() })
    },
    |it| Request::LeaseRevoke(LeaseRequest { id: it.id }),
];

impl LeasedKey {
    /// Names a key below `prefix` that is not written yet.
    pub(crate) fn new(prefix: &str, id: i64) -> LeasedKey {
        LeasedKey { key: format!("{prefix}/{id:x}").into(), id, revision: 0 }
    }

    fn get(&self) -> RangeRequest {
        build::get(self.key.clone())
    }

    /// Builds a put whose value is unique for each `name`.
    pub(crate) fn put(&self, name: &str) -> PutRequest {
        let value = format!("{name}.{:x}", self.id).into();
        PutRequest { lease: self.id, ..build::put(self.key.clone(), value) }
    }

    /// Builds a watch from the key's write, which a member may not have applied.
    pub(crate) fn watch(&self) -> WatchCreateRequest {
        let (key, start_revision) = (self.key.clone(), self.revision);
        WatchCreateRequest { key, start_revision, prev_kv: true, ..Default::default() }
    }

    fn if_unchanged(&self, op: RequestOp) -> Request {
        let compare = vec![build::equals(self.key.clone(), Operand::ModRevision(self.revision))];
        Request::Txn(TxnRequest { compare, ..build::txn(vec![op]) })
    }
}
