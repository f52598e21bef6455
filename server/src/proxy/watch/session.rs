//! A watch stream as its client knows it, whichever source serves it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_client::{Consistency, KeyRange};
use mettle_core::platform::timeout;
use mettle_core::watch::NO_WATCHER;
use tonic::{Code, Status, Streaming};

use crate::proxy::caller::Caller;
use crate::proxy::permission::check;
use crate::proxy::state::{Policy, State};

/// Maximum concurrent permission checks of one stream.
const CHECKS_MAX: usize = 32;

/// Progress requests beyond this many unanswered ones share a response.
const PROGRESS_OWED_MAX: usize = 16;

/// Time that a stream which moves to the cluster waits for a disconnected cache.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(3);

/// The watchers' positions in the cache, by id.
pub(super) type Cursors = BTreeMap<i64, mettle_client::Watcher>;

pub(super) struct Session {
    pub(super) caller: Arc<Caller>,
    /// `None` once the client has half-closed the stream.
    requests: Option<Streaming<pb::WatchRequest>>,
    pub(super) watchers: BTreeMap<i64, Watcher>,
    next_id: i64,
    pub(super) outbox: VecDeque<pb::WatchResponse>,
    /// The create request that the cluster must respond to before the next request is read.
    pub(super) creating: Option<pb::WatchCreateRequest>,
    /// Number of progress requests without a response.
    pub(super) progress_owed: usize,
    /// A policy that was read before all watchers were last authorized.
    pub(super) authorized_under: Policy,
}

pub(super) struct Watcher {
    /// The request, with the namespace's prefix.
    pub(super) request: pb::WatchCreateRequest,
    /// The client has all events before this revision.
    pub(super) next: i64,
    /// Whether it has had no event since the last round of periodic progress notifications.
    pub(super) is_quiet: bool,
    /// The cache's count of restores when it last served this watcher.
    pub(super) restores: Option<u64>,
}

pub(super) fn range(create: &pb::WatchCreateRequest) -> KeyRange {
    KeyRange { key: create.key.clone(), range_end: create.range_end.clone() }
}

pub(super) fn response(header: pb::ResponseHeader, watch_id: i64) -> pb::WatchResponse {
    pb::WatchResponse { header: Some(header), watch_id, ..Default::default() }
}

/// Formats a status as a cancel reason, which Go's client parses.
pub(super) fn reason(status: &Status) -> String {
    format!("rpc error: code = {:?} desc = {}", status.code(), status.message())
}

impl Session {
    pub(super) fn new(caller: Arc<Caller>, requests: Streaming<pb::WatchRequest>) -> Session {
        let authorized_under = caller.state.policy.borrow().1;
        Session {
            caller,
            requests: Some(requests),
            watchers: BTreeMap::new(),
            next_id: 0,
            outbox: VecDeque::new(),
            creating: None,
            progress_owed: 0,
            authorized_under,
        }
    }

    /// Waits for the client's next request. Cancelling the call loses none.
    pub(super) async fn request(&mut self) -> Result<RequestUnion, Status> {
        while let Some(requests) = &mut self.requests {
            match requests.message().await?.map(|request| request.request_union) {
                Some(Some(mut request)) => {
                    if let RequestUnion::CreateRequest(create) = &mut request {
                        self.caller.state.namespace.enter_watch(create);
                    }
                    return Ok(request);
                }
                Some(None) => {}
                None => self.requests = None,
            }
        }
        std::future::pending().await
    }

    /// Confirms a new watcher, and returns its id.
    pub(super) fn add(
        &mut self,
        request: pb::WatchCreateRequest,
        header: pb::ResponseHeader,
        restores: Option<u64>,
    ) -> i64 {
        let mut id = request.watch_id;
        if id == 0 {
            id = (self.next_id..i64::MAX)
                .find(|id| !self.watchers.contains_key(id))
                .expect("an id is free");
            self.next_id = id + 1;
        }
        let next =
            if request.start_revision == 0 { header.revision + 1 } else { request.start_revision };
        self.watchers.insert(id, Watcher { request, next, is_quiet: true, restores });
        self.outbox.push_back(pb::WatchResponse { created: true, ..response(header, id) });
        id
    }

    /// Ends the watcher that `last` is addressed to, if it exists.
    pub(super) fn cancel(&mut self, last: pb::WatchResponse) {
        if self.watchers.remove(&last.watch_id).is_some() {
            self.outbox.push_back(pb::WatchResponse { created: false, canceled: true, ..last });
        }
    }

    pub(super) fn owe_progress(&mut self) {
        // As in etcd, a stream without watchers gets no notification.
        if !self.watchers.is_empty() {
            self.progress_owed = PROGRESS_OWED_MAX.min(self.progress_owed + 1);
        }
    }

    pub(super) fn report_progress(&mut self, header: pb::ResponseHeader) {
        let owed = std::mem::take(&mut self.progress_owed);
        if !self.watchers.is_empty() {
            self.outbox.extend(std::iter::repeat_n(response(header, NO_WATCHER), owed));
        }
    }

    /// Cancels the watchers whose history a restore has discarded. A compaction is the error on which clients list again.
    pub(super) fn cancel_restored(&mut self) {
        let cache = &self.caller.state.cache;
        let (restores, header) = (cache.restores(), cache.header());
        let is_stale = |_: &i64, it: &mut Watcher| it.restores.is_some_and(|seen| seen != restores);
        self.outbox.extend(self.watchers.extract_if(.., is_stale).map(|(id, _)| {
            pb::WatchResponse {
                canceled: true,
                compact_revision: header.revision.max(1),
                ..response(header, id)
            }
        }));
    }

    /// Gives a disconnected cache time to notice a restore, before its watchers continue on the cluster's history.
    pub(super) async fn confirm_history(&mut self) {
        let State { cache, clock, .. } = &*self.caller.state;
        if self.watchers.values().any(|it| it.restores.is_some()) {
            let mut changes = cache.changes();
            // A cache that has discarded its keys has nothing left to compare.
            let is_unverified = || !cache.is_connected() && cache.header().revision > 0;
            let verified = async { while is_unverified() && changes.changed().await.is_ok() {} };
            let _ = timeout(&**clock, VERIFY_TIMEOUT, verified).await;
        }
        self.cancel_restored();
    }

    /// Authorizes all watchers again. Those without permission are cancelled, and lose their queued events.
    ///
    /// # Errors
    /// If the credentials are no longer valid, or the cluster does not respond.
    pub(super) async fn authorize(&mut self) -> Result<(), Status> {
        let policy = self.caller.state.policy.borrow().1;
        let mut by_range = BTreeMap::<_, Vec<i64>>::new();
        for (id, Watcher { request, .. }) in &self.watchers {
            by_range.entry((request.key.clone(), request.range_end.clone())).or_default().push(*id);
        }
        while !by_range.is_empty() {
            let mut checks = Vec::new();
            for ((key, range_end), ids) in
                std::iter::from_fn(|| by_range.pop_first()).take(CHECKS_MAX)
            {
                let checked = check(
                    Arc::clone(&self.caller),
                    KeyRange { key, range_end },
                    Consistency::Linearizable,
                );
                checks.push(async { (checked.await, ids) });
            }
            for (checked, ids) in join_all(checks).await {
                let Err(status) = checked else { continue };
                if status.code() != Code::PermissionDenied || !self.caller.has_token() {
                    return Err(unauthorized(status.message()));
                }
                self.outbox.retain(|it| it.created || ids.binary_search(&it.watch_id).is_err());
                // A progress notification would vouch for the dropped events.
                let queued = self.outbox.len();
                self.outbox.retain(|it| {
                    it.created || it.canceled || it.watch_id != NO_WATCHER || !it.events.is_empty()
                });
                self.progress_owed += queued - self.outbox.len();
                let header = self.caller.state.cache.header();
                for id in ids {
                    self.cancel(pb::WatchResponse {
                        cancel_reason: reason(&status),
                        ..response(header, id)
                    });
                }
            }
        }
        self.authorized_under = policy;
        Ok(())
    }
}

/// Returns the error that ends a stream which cannot be authorized again. An expired token looks like that of a deleted
/// user, so the code is the one on which clients log in and resume.
pub(super) fn unauthorized(cause: &str) -> Status {
    Status::unavailable(format!("cannot authorize the watch again: {cause}"))
}
