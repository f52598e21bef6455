//! An API server's watch cache: a paged list and then a watch fill it, and progress requests make its reads consistent.

use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};

use mettle_checker::history::{
    Blob, EventType, KeyValue, RangeRequest, RangeResponse, Request, Response, WatchCreateRequest,
    WatchResponse,
};
use mettle_observe::model::Impairment;
use mettle_scenarios::checks::kubernetes::{CACHE, PROGRESS};
use mettle_scenarios::kinds::kubernetes::{PACE, PAGE};
use mettle_scenarios::time::{MILLISECOND, SECOND};
use mettle_world::member::Member;
use tokio::sync::Notify;

use super::{ApiServer, PODS};
use crate::client::{Client, Tap, WatchOver, WatchSession};
use crate::context::ledger::Effect;
use crate::generator::build;

/// How often Kubernetes requests progress while a read waits for the cache, and for how long.
const PROGRESS_EVERY_NS: u64 = 100 * MILLISECOND;
const WAIT_NS: u64 = 3 * SECOND;

/// The longest time on one member, so that watches also resume without a fault.
const STREAM_NS: u64 = 8 * SECOND;

#[derive(Default)]
pub(super) struct Cache {
    /// 0 until a list has filled it.
    revision: i64,
    pub(super) objects: BTreeMap<Blob, KeyValue>,
    /// When that list began (ns).
    listed_ns: u64,
    stream: Option<WatchStream>,
}

#[derive(Clone)]
struct WatchStream {
    member: Member,
    tap: Arc<Tap>,
    is_created: bool,
}

impl Cache {
    fn apply(&mut self, response: &WatchResponse) {
        if let Some(stream) = &mut self.stream {
            stream.is_created |= response.created;
        }
        if response.events.is_empty() && !response.created && !response.canceled {
            self.revision = self.revision.max(response.header.revision);
        }
        for event in &response.events {
            self.revision = self.revision.max(event.kv.mod_revision);
            match event.kind {
                EventType::Put => self.objects.insert(event.kv.key.clone(), event.kv.clone()),
                EventType::Delete => self.objects.remove(&event.kv.key),
            };
        }
    }
}

fn pods() -> RangeRequest {
    RangeRequest { range_end: PODS[1].into(), ..build::get(PODS[0].into()) }
}

impl ApiServer<'_> {
    pub(super) fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().expect("no holder panics")
    }

    async fn range(
        &self,
        client: &mut Client,
        at: Member,
        request: RangeRequest,
    ) -> Option<RangeResponse> {
        match self.call(client, at, Request::Range(request)).await? {
            Response::Range(response) => Some(response),
            _ => None,
        }
    }

    /// Lists and watches until the traffic ends. A broken watch resumes, and a compacted one needs a new list.
    pub(super) async fn keep_cache(&self) {
        let (mut client, mut random) = self.process("kubernetes cache");
        while self.pause(100 * MILLISECOND, &mut random).await {
            if self.cache().revision == 0 {
                let listed = self.list(&mut client, || self.any_member(&mut random)).await;
                *self.cache() = listed.unwrap_or_default();
            }
            let (revision, member) = (self.cache().revision, self.any_member(&mut random));
            let until_ns =
                self.run.spec.duration_ns.min(self.run.now_ns() + SECOND + random.below(STREAM_NS));
            if revision > 0
                && self.run.now_ns() < until_ns
                && (!self.watch(&mut client, member, revision, until_ns).await
                    || random.below(4) == 0)
            {
                *self.cache() = Cache::default();
            }
        }
    }

    /// Reads all pages at the revision of the first, each from any member.
    async fn list(&self, client: &mut Client, mut member: impl FnMut() -> Member) -> Option<Cache> {
        let mut cache = Cache { listed_ns: self.run.now_ns(), ..Cache::default() };
        let mut request =
            RangeRequest { limit: self.planned.arguments().number(&PAGE) as i64, ..pods() };
        loop {
            let page = self.range(client, member(), request.clone()).await?;
            if request.revision == 0 {
                request.revision = page.header?.revision;
            }
            let next = page.kvs.last().filter(|_| page.more).map(|it| [&it.key[..], &[0]].concat());
            cache.objects.extend(page.kvs.into_iter().map(|it| (it.key.clone(), it)));
            match next {
                Some(key) => request.key = key[..].into(),
                None => return Some(Cache { revision: request.revision, ..cache }),
            }
        }
    }

    /// Follows the changes after `revision`. Returns whether the watch can be resumed.
    async fn watch(
        &self,
        client: &mut Client,
        member: Member,
        revision: i64,
        until_ns: u64,
    ) -> bool {
        let cache = self.cache.clone();
        let on_response =
            Box::new(move |it: &WatchResponse| cache.lock().expect("no holder panics").apply(it));
        let tap = Arc::new(Tap { on_response, progress: Notify::new() });
        self.cache().stream = Some(WatchStream { member, tap: tap.clone(), is_created: false });
        client.tap = Some(tap);
        let request = WatchCreateRequest {
            key: PODS[0].into(),
            range_end: PODS[1].into(),
            start_revision: revision + 1,
            progress_notify: true,
            prev_kv: true,
            ..WatchCreateRequest::default()
        };
        let session =
            WatchSession::of(member, request, until_ns, self.run.spec.traffic.deadline_ns);
        let progress = client.listen(WatchSession { needs_leader: true, ..session }, |_| {}).await;
        self.cache().stream = None;
        !progress.iter().any(|it| matches!(it.over, WatchOver::Canceled(_)))
    }

    pub(super) async fn read_consistently(&self) {
        let (mut client, mut random) = self.process("kubernetes reads");
        while self.pause(4 * self.planned.arguments().number(&PACE), &mut random).await {
            let Some(stream) = self.cache().stream.clone().filter(|it| it.is_created) else {
                continue;
            };
            if self.refresh(&mut client, &stream).await.is_some() {
                self.compare(&mut client, self.any_member(&mut random)).await;
            }
        }
    }

    /// Reads the current revision, and requests progress until the cache has reached it.
    async fn refresh(&self, client: &mut Client, stream: &WatchStream) -> Option<()> {
        let (run, member) = (self.run, stream.member);
        let revision =
            self.range(client, member, build::get(PODS[0].into())).await?.header?.revision;
        let from_ns = run.now_ns();
        while self.cache().revision < revision && run.now_ns() < from_ns + WAIT_NS {
            stream.tap.progress.notify_one();
            run.sleep_ns(PROGRESS_EVERY_NS).await;
            self.cache().stream.as_ref().filter(|it| Arc::ptr_eq(&it.tap, &stream.tap))?;
        }
        let reached = self.cache().revision;
        let calm_ns = from_ns.saturating_sub(run.spec.service.recovery * run.election_ns());
        if !run.model().is_any_impaired(&[Impairment::Targeted], calm_ns) {
            let reason = format!(
                "{member} served a read at revision {revision}, but after 3 s of progress requests its watch was at {reached}"
            );
            run.verify(PROGRESS, [member], reached >= revision, reason);
        }
        (reached >= revision).then_some(())
    }

    async fn compare(&self, client: &mut Client, at: Member) -> Option<()> {
        let (revision, listed_ns, cached) = {
            let cache = self.cache();
            (cache.revision, cache.listed_ns, cache.objects.values().cloned().collect::<Vec<_>>())
        };
        (revision > 0).then_some(())?;
        let stored = self.range(client, at, RangeRequest { revision, ..pods() }).await?.kvs;
        let epoch = self.run.model().epochs().pop()?;
        // The cache may have followed a member with another history.
        epoch
            .outsiders
            .iter()
            .all(|it| it.until_ns.is_some_and(|ns| ns < listed_ns))
            .then_some(())?;
        let differing =
            cached.iter().chain(&stored).find(|it| cached.contains(it) != stored.contains(it));
        let key = differing.map(|it| it.key.escape_ascii().to_string());
        let reason = format!(
            "a list and a watch left a cache at revision {revision} that differs from {at} in {}",
            key.as_deref().unwrap_or_default()
        );
        self.run.verify(CACHE, [at], key.is_none(), reason);
        self.run.ledger.effect(self.planned.id, Effect::Seen);
        Some(())
    }
}
