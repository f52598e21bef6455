//! The queue of a lock or an election: joining it, waiting to reach the front, and leaving it on failure.

use bytes::Bytes;
use mettle_api::Call;
use mettle_core::command::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, KeyRange, KeyValue, PutRequest,
    RangeRequest, RequestOp, ResponseOp, SortOrder, SortTarget, TxnRequest, TxnResponse,
};
use mettle_core::node::{Handle, NodeError};
use tokio::sync::oneshot;

use super::changes::Changes;
use super::{Concurrency, QueueError, QueueView, queue_range};
use crate::api::access::{Credentials, authorize};
use crate::api::response::read;
use crate::api::{Refusal, lease};
use crate::planted;

/// TTL, in seconds, of the lease that is granted when a request specifies none.
const DEFAULT_TTL: i64 = 60;

/// A contender counts once more against `CONTENDERS_MAX` for each multiple of this size.
const CONTENDER_BYTES: usize = 1024;

/// A request to join a queue.
pub(super) enum Contender {
    Lock(mettle_api::v3lockpb::LockRequest),
    Campaign(mettle_api::v3electionpb::CampaignRequest),
}

impl Contender {
    /// Returns the call, the name of the queue, the lease and the value.
    fn parts(&self) -> (Call<'_>, &Bytes, i64, Bytes) {
        match self {
            Contender::Lock(it) => (Call::Lock(it), &it.name, it.lease, Bytes::new()),
            Contender::Campaign(it) => (Call::Campaign(it), &it.name, it.lease, it.value.clone()),
        }
    }
}

/// The key of a contender that has reached the front of the queue, and so holds the lock or leads.
pub(super) struct Acquired {
    pub(super) key: KeyValue,
    /// A revision at which the key was at the front of the queue.
    pub(super) revision: i64,
}

impl Concurrency {
    /// Joins a queue and waits to reach the front. A contender that fails or is cancelled leaves the queue.
    pub(super) async fn acquire(
        &self,
        credentials: Credentials,
        contender: Contender,
    ) -> Result<Acquired, QueueError> {
        let (call, name, _, value) = contender.parts();
        // The transaction that joins the queue contains the name four times.
        let bytes = 4 * name.len() + value.len();
        self.check_size(bytes)?;
        authorize(&self.node, &credentials, call).await?;
        let places = 1 + (bytes / CONTENDER_BYTES) as u32;
        let place = self
            .contenders
            .clone()
            .try_acquire_many_owned(places)
            .or(Err(Refusal::TooManyRequests))?;
        let (node, (mut reply, result)) = (self.node.clone(), oneshot::channel());
        // Spawn a task: a cancelled call's future is dropped, and so could not delete its key.
        tokio::spawn(async move {
            let _place = place;
            let (mut queue, own, first) = match join(&node, &credentials, &contender).await {
                Ok(joined) => joined,
                Err(failure) => return drop(reply.send(Err(failure))),
            };
            let waited = tokio::select! {
                biased;
                () = reply.closed() => Err(Refusal::Stopped.into()),
                waited = wait(&node, &mut queue, &own, first) => waited,
            };
            let has_failed = waited.is_err();
            let is_sent =
                reply.send(waited.map(|revision| Acquired { key: own.clone(), revision }));
            if has_failed || is_sent.is_err() {
                leave(&node, queue.range, own).await;
            }
        });
        result.await.or(Err(Refusal::Stopped))?
    }
}

/// Puts the contender's key. Returns the queue, the key, and the revision of the put if the key is already first.
async fn join(
    node: &Handle,
    credentials: &Credentials,
    contender: &Contender,
) -> Result<(QueueView, KeyValue, Option<i64>), QueueError> {
    let (call, name, lease, value) = contender.parts();
    let permit = authorize(node, credentials, call).await?;
    let lease =
        if lease == 0 { lease::grant(node, &permit, 0, DEFAULT_TTL).await?.0.id } else { lease };
    let (queue, sign) = (queue_range(name), if lease < 0 { "-" } else { "" });
    let id = format!("{sign}{:x}", lease.unsigned_abs());
    let key = Bytes::from([&queue.key[..], id.as_bytes()].concat());
    // Put the key even if it exists. It keeps its place, and its new version stops the earlier call from deleting it.
    let success = vec![put(key.clone(), value, lease), get(key), RequestOp::Range(oldest(&queue))];
    let done = permit.propose(TxnRequest { compare: vec![], success, failure: vec![] }).await?;
    let revision = done.revision;
    let [own, first] = found(done);
    let own = own.expect("a transaction reads its own put");
    let is_first = first.is_some_and(|first| first.create_revision == own.create_revision);
    // A member that had not applied `AuthEnable` took the caller for anonymous. After a denial it stays so, and `wait`
    // fails, which deletes the key.
    let permit = if is_first || permit.policy().is_enabled {
        permit
    } else {
        authorize(node, credentials, call).await.unwrap_or(permit)
    };
    Ok((QueueView { range: queue, owner: permit.owner() }, own, is_first.then_some(revision)))
}

/// Waits until no key in `queue` is older than `own`, and returns that revision.
async fn wait(
    node: &Handle,
    queue: &mut QueueView,
    own: &KeyValue,
    first: Option<i64>,
) -> Result<i64, QueueError> {
    if let Some(revision) = first {
        return Ok(revision);
    }
    let previous = RangeRequest {
        sort: Some((SortTarget::Create, SortOrder::Descend)),
        max_create_revision: own.create_revision - 1,
        keys_only: true,
        ..oldest(&queue.range)
    };
    let success = vec![get(own.key.clone()), RequestOp::Range(previous)];
    let request = TxnRequest { compare: vec![], success, failure: vec![] };
    let mut is_confirmed = false;
    loop {
        let request = request.clone();
        let done = read(node, move |store| store.read_txn(&request)).await?;
        queue.confirm(node)?;
        let revision = done.revision;
        let [stored, previous] = found(done);
        let is_queued = stored.is_some_and(|stored| stored.create_revision == own.create_revision);
        let is_queued = if planted!("lock_granted_after_lease_ended") { true } else { is_queued };
        match previous {
            _ if !is_queued => return Err(QueueError::SessionExpired),
            Some(previous) => {
                let keys = [previous.key, own.key.clone()].map(single);
                Changes::after(node, revision, &keys, false).next(queue).await?;
            }
            None if is_confirmed => return Ok(revision),
            // The local store may be stale and the lease already gone, so check again after a read index.
            None => is_confirmed = node.read_index().await.map(|()| true)?,
        }
    }
}

/// Deletes the contender's key so that it does not block the queue until its lease ends, unless a later call has put
/// the key again. Does not use the caller's credentials, which may have expired during the wait.
async fn leave(node: &Handle, queue: KeyRange, own: KeyValue) {
    let mut op = delete(own.key.clone());
    if own.version > 1 {
        if planted!("retried_waiter_keeps_key") {
            return;
        }
        // At the front of the queue the key stays, because an earlier call with the same lease may hold the lock.
        let target = CompareTarget::Create(own.create_revision - 1);
        let is_first = Compare { range: queue, result: CompareResult::Greater, target };
        op = RequestOp::Txn(TxnRequest {
            compare: vec![is_first],
            success: vec![],
            failure: vec![op],
        });
    }
    let request = only_if(&own.key, CompareTarget::Mod(own.mod_revision), op);
    loop {
        match node.propose(request.clone()).await {
            Ok(Ok(_)) => return,
            Ok(Err(_)) | Err(NodeError::Stopped) => break,
            // A lost quorum is a common reason for giving up, and the lease may outlast it.
            Err(_) => node.platform().clock.sleep(node.config().election_timeout).await,
        }
    }
    tracing::warn!(lease = own.lease, "lock or election key remains until its lease ends");
}

/// Returns the first key of each of the transaction's two ranges.
fn found(done: TxnResponse) -> [Option<KeyValue>; 2] {
    let mut ranges = done.responses.into_iter().filter_map(|response| match response {
        ResponseOp::Range(range) => Some(range.kvs.into_iter().next()),
        _ => None,
    });
    [(); 2].map(|()| ranges.next().flatten())
}

pub(super) fn single(key: Bytes) -> KeyRange {
    KeyRange { key, range_end: Bytes::new() }
}

/// Returns the request for the first key of a queue.
pub(super) fn oldest(queue: &KeyRange) -> RangeRequest {
    let sort = Some((SortTarget::Create, SortOrder::Ascend));
    RangeRequest { range: queue.clone(), sort, limit: 1, ..RangeRequest::default() }
}

fn get(key: Bytes) -> RequestOp {
    RequestOp::Range(RangeRequest {
        range: single(key),
        keys_only: true,
        ..RangeRequest::default()
    })
}

/// Returns a put of a contender's key. If `lease` is 0, the key keeps its lease.
pub(super) fn put(key: Bytes, value: Bytes, lease: i64) -> RequestOp {
    let (prev_kv, ignore_value, ignore_lease) = (false, false, lease == 0);
    let ignore_lease = if planted!("proclaim_detaches_lease") { false } else { ignore_lease };
    RequestOp::Put(PutRequest { key, value, lease, prev_kv, ignore_value, ignore_lease })
}

pub(super) fn delete(key: Bytes) -> RequestOp {
    RequestOp::DeleteRange(DeleteRangeRequest { range: single(key), prev_kv: false })
}

/// Returns a transaction that runs `op` if `key` has the revision in `target`.
pub(super) fn only_if(key: &Bytes, target: CompareTarget, op: RequestOp) -> TxnRequest {
    let compare =
        vec![Compare { range: single(key.clone()), result: CompareResult::Equal, target }];
    TxnRequest { compare, success: vec![op], failure: vec![] }
}
