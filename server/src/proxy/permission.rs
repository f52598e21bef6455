//! Lets the cluster decide whether a caller may read cached keys, so that the proxy needs no copy of the policy.

use std::time::Duration;

use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::{self as pb, request_op};
use mettle_client::KeyRange;
use tonic::metadata::MetadataMap;

use super::forward::has_token;
use super::state::State;

/// How long the success of an anonymous check stands for "authentication is disabled".
const OPEN_FOR: Duration = Duration::from_millis(100);

impl State {
    /// Returns whether the caller may read `range`. If not, or if that is unknown, its request must be forwarded.
    pub(super) async fn may_read(&self, metadata: &MetadataMap, range: &KeyRange) -> bool {
        let (is_anonymous, now) = (!has_token(metadata.as_ref()), self.clock.now());
        if is_anonymous
            && self.open_until.lock().expect("lock poisoned").is_some_and(|until| now < until)
        {
            return true;
        }
        // etcd checks the permissions of both branches, and this one never runs.
        let KeyRange { key, range_end } = range.clone();
        let read = pb::RangeRequest {
            key,
            range_end,
            serializable: true,
            count_only: true,
            ..Default::default()
        };
        let failure =
            vec![pb::RequestOp { request: Some(request_op::Request::RequestRange(read)) }];
        let check = pb::TxnRequest { failure, ..Default::default() };
        let checked = self
            .send(metadata, check, |to, check| async { KvClient::new(to).txn(check).await })
            .await;
        if is_anonymous && checked.is_ok() {
            *self.open_until.lock().expect("lock poisoned") = Some(now + OPEN_FOR);
        }
        checked.is_ok()
    }
}
