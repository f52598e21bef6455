//! Lets the cluster decide whether a caller may read cached keys, so that the proxy needs no copy of the policy.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::{self as pb, request_op};
use mettle_client::{Consistency, KeyRange};
use tonic::{Code, Status};

use super::caller::Caller;
use super::forward::Upstream;
use crate::planted;

/// Returns whether the cluster rejected the caller's credentials or permissions.
pub(super) fn is_denial(status: &Status) -> bool {
    matches!(status.code(), Code::PermissionDenied | Code::InvalidArgument | Code::Unauthenticated)
}

/// Checks that the caller may read `range`, and returns the member's revision.
pub(super) async fn check(
    caller: Arc<Caller>,
    range: KeyRange,
    consistency: Consistency,
) -> Result<i64, Status> {
    let (KeyRange { key, range_end }, serializable) =
        (range, consistency == Consistency::Serializable);
    let read =
        pb::RangeRequest { key, range_end, serializable, count_only: true, ..Default::default() };
    // etcd checks the permissions of both branches, and this one never runs.
    let failure = vec![pb::RequestOp { request: Some(request_op::Request::RequestRange(read)) }];
    let mut kv = KvClient::new(Upstream(Arc::clone(&caller)));
    let checked =
        caller.state.timed(kv.txn(pb::TxnRequest { failure, ..Default::default() })).await?;
    Ok(checked.into_inner().header.map_or(0, |header| header.revision))
}

/// Returns the revision up to which the caller may read `range` from the cache, which is at least the cache's revision at
/// the call. If there is none, or if that is unknown, the read is forwarded.
pub(super) async fn readable_until(caller: &Arc<Caller>, range: &KeyRange) -> Option<i64> {
    let state = &caller.state;
    let ask = async {
        // A member that is behind the cache could apply an old policy to newer keys.
        let cached = state.cache.header().revision;
        let checked = check(Arc::clone(caller), range.clone(), Consistency::Serializable).await;
        mettle_core::window!("window after proxy check");
        if planted!("proxy_trusts_lagging_member") {
            return checked.ok().map(|revision| revision.max(cached));
        }
        checked.ok().filter(|revision| *revision >= cached)
    };
    if caller.has_token() {
        return ask.await;
    }
    // An anonymous check shows that authentication is disabled, for every read that arrived before it started.
    let earlier = state.anonymous_checks.load(Ordering::SeqCst);
    let shared = async {
        let mut last = state.last_anonymous_check.lock().await;
        if last.0 <= earlier {
            *last = (state.anonymous_checks.fetch_add(1, Ordering::SeqCst) + 1, ask.await);
        }
        Ok(last.1)
    };
    state.timed(shared).await.ok()?
}
