//! Leader election with a fencing revision.
//!
//! Each candidate creates a key with a lease under the election's name, and the oldest key leads. This is the recipe of
//! etcd's `concurrency` package, so `etcdctl elect` can observe an election or take part in it.

use std::time::Duration;

use bytes::Bytes;
use mettle_api::etcdserverpb::compare::{CompareTarget, TargetUnion};
use mettle_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use mettle_api::etcdserverpb::watch_client::WatchClient;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_api::etcdserverpb::{self as pb, request_op, response_op};
use mettle_platform::timeout;
use tokio_stream::StreamExt as _;
use tonic::Status;

use crate::backoff::retry_delay;
use crate::client::Resend;
use crate::error::is_transient;
use crate::kv::{first_key, read_op, request, revision, revision_request};
use crate::lease::Lease;
use crate::{Client, Error, KeyRange, Outcome, Write};

/// The leadership of an election. Dropping it stops renewing its lease; [`Leadership::resign`] ends it at once.
pub struct Leadership {
    client: Client,
    lease: Lease,
    key: Bytes,
    fence: i64,
    /// The longest wait for a key to change before it is read again, in case the watch has silently failed.
    recheck_after: Duration,
}

impl Client {
    /// Joins the election `name` and waits until this client leads. `value` tells observers who the leader is. If the
    /// leader crashes, its successor takes over after about `ttl`.
    ///
    /// # Errors
    /// [`Error::NotLeader`] if the candidate's lease expired while it waited. Campaign again.
    pub async fn campaign(
        &self,
        name: &str,
        value: impl Into<Bytes>,
        ttl: Duration,
    ) -> Result<Leadership, Error> {
        let lease = Lease::grant(self, ttl).await?;
        let key = Bytes::from(format!("{name}/{:x}", lease.id));
        // No other candidate has this key, so a conflict means that an earlier attempt has created it.
        let create = Write::put(key.clone(), value, 0).with_lease(lease.id).into_txn();
        let created = self.txn(Resend::Safe, create).await?;
        let at = revision(created.header);
        let fence = first_key(created).map_or(at, |own| own.create_revision);
        let candidate = Leadership {
            client: self.clone(),
            lease,
            key,
            fence,
            recheck_after: ttl.max(Duration::from_secs(1)),
        };
        tokio::select! {
            biased;
            () = candidate.lease.lost() => return Err(Error::NotLeader),
            waited = candidate.wait_for_predecessors(KeyRange::prefix(format!("{name}/"))) => waited?,
        }
        Ok(candidate)
    }
}

impl Leadership {
    /// Returns the fencing revision, which is higher for every later leader. Another system that remembers the highest
    /// one it has seen can reject the requests of a deposed leader.
    pub fn fence(&self) -> i64 {
        self.fence
    }

    /// Like [`Client::write`], but takes effect only while this client is the leader.
    ///
    /// # Errors
    /// [`Error::NotLeader`] if it no longer is.
    pub async fn write(&self, write: Write) -> Result<Outcome, Error> {
        let nested =
            pb::RequestOp { request: Some(request_op::Request::RequestTxn(write.into_txn())) };
        let response = self.fenced(Resend::Unsafe, vec![nested]).await?;
        let revision = revision(response.header);
        match response.responses.into_iter().next().and_then(|op| op.response) {
            Some(response_op::Response::ResponseTxn(nested)) => Ok(Outcome::of(nested, revision)),
            _ => Err(Error::OutcomeUnknown(Status::internal(
                "the response lacks the nested transaction",
            ))),
        }
    }

    /// Completes when the leadership has ended, or may have: its key was deleted, or its lease was not renewed in time.
    ///
    /// A paused process learns this late, so only [`Leadership::write`] and the fence exclude a deposed leader.
    pub async fn lost(&self) {
        // etcd serves a transaction without any linearizable read locally, and a lagging member may lack the key.
        let read = read_op(revision_request(self.key.clone()));
        let deleted = async {
            loop {
                match self.fenced(Resend::Safe, vec![read.clone()]).await {
                    Err(Error::NotLeader) => return,
                    Ok(held) => self.wait_for_change(self.key.clone(), revision(held.header)).await,
                    Err(_) => self.client.clock.sleep(retry_delay(u32::MAX)).await,
                }
            }
        };
        tokio::select! {
            biased;
            () = self.lease.lost() => {}
            () = deleted => {}
        }
    }

    /// Gives up the leadership, so that the next candidate takes over at once.
    pub async fn resign(self) -> Result<(), Error> {
        self.lease.revoke(&self.client).await
    }

    /// Runs `success` if this candidate's key still exists.
    async fn fenced(
        &self,
        resend: Resend,
        success: Vec<pb::RequestOp>,
    ) -> Result<pb::TxnResponse, Error> {
        let compare = vec![pb::Compare {
            key: self.key.clone(),
            target: CompareTarget::Create.into(),
            target_union: Some(TargetUnion::CreateRevision(self.fence)),
            ..Default::default()
        }];
        let response = self
            .client
            .txn(resend, pb::TxnRequest { compare, success, failure: Vec::new() })
            .await?;
        if response.succeeded { Ok(response) } else { Err(Error::NotLeader) }
    }

    async fn wait_for_predecessors(&self, candidates: KeyRange) -> Result<(), Error> {
        let predecessor = read_op(pb::RangeRequest {
            max_create_revision: self.fence - 1,
            sort_target: SortTarget::Create.into(),
            sort_order: SortOrder::Descend.into(),
            limit: 1,
            ..request(candidates)
        });
        loop {
            let response = match self.fenced(Resend::Safe, vec![predecessor.clone()]).await {
                // The lease limits how long an outage is tolerated.
                Err(Error::Failed(status)) if is_transient(&status) => {
                    self.client.clock.sleep(retry_delay(u32::MAX)).await;
                    continue;
                }
                response => response?,
            };
            let at = revision(response.header);
            let Some(before) = first_key(response) else { return Ok(()) };
            self.wait_for_change(before.key, at).await;
        }
    }

    /// Returns when `key` has changed after revision `after`, and sometimes earlier.
    async fn wait_for_change(&self, key: Bytes, after: i64) {
        let create =
            pb::WatchCreateRequest { key, start_revision: after + 1, ..Default::default() };
        let create = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let changed = async {
            let requests = tokio_stream::once(create).chain(tokio_stream::pending());
            let mut responses =
                WatchClient::new(self.client.endpoint().await.ok()?).watch(requests).await.ok()?;
            loop {
                let response =
                    responses.get_mut().message().await.ok()?.filter(|it| !it.canceled)?;
                if !response.events.is_empty() {
                    return Some(());
                }
            }
        };
        if timeout(&*self.client.clock, self.recheck_after, Box::pin(changed)).await == Ok(None) {
            self.client.clock.sleep(retry_delay(u32::MAX)).await;
        }
    }
}
