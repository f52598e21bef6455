//! A watch stream through the proxy with random requests, each of which must get its response in time.

use std::collections::BTreeMap;

use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_api::etcdserverpb::{self as pb, watch_client::WatchClient};
use mettle_client::{Event, KeyRange};
use mettle_scenarios::checks;
use prost::Message;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Streaming;

use crate::phase::epilogue::keys::{self, Keys, contains, covers, revision_of};
use crate::phase::epilogue::line::Line;
use crate::phase::epilogue::rig::{Checked, Rig, RigFailure, ensure};
use crate::show::{Show as _, list};

pub(super) struct WatchStream<'r> {
    rig: &'r Rig,
    requests: Option<mpsc::UnboundedSender<pb::WatchRequest>>,
    responses: Streaming<pb::WatchResponse>,
    watchers: BTreeMap<i64, Watcher>,
    /// The cached range and the size of a fragment, if the stream requests only what the cache can serve.
    cache: Option<(KeyRange, usize)>,
    /// The oldest revision at which a watcher may start.
    oldest: i64,
}

#[derive(Default)]
struct Watcher {
    request: pb::WatchCreateRequest,
    from: i64,
    delivered: Vec<Event>,
    is_in_fragment: bool,
    is_notified: bool,
}

impl Watcher {
    /// Returns the events that it has yet to get.
    fn due(&self, keys: &Keys) -> Vec<Event> {
        let pb::WatchCreateRequest { key, range_end, filters, prev_kv, .. } = self.request.clone();
        let mut events = keys.events(&KeyRange { key: key.max("\0".into()), range_end }, self.from);
        events.retain_mut(|event| {
            event.prev_kv.take_if(|_| !prev_kv);
            !filters.contains(&event.r#type) && !self.delivered.contains(event)
        });
        events
    }

    /// Takes events or a progress notification, and returns whether they are right.
    fn accept(&mut self, keys: &Keys, response: &pb::WatchResponse) -> bool {
        let revision = response.header.unwrap_or_default().revision;
        for event in &response.events {
            let due = self.due(keys);
            if !due.contains(event) || revision_of(event) > revision_of(&due[0]).min(revision) {
                return false;
            }
            self.delivered.push(event.clone());
        }
        self.is_in_fragment = response.fragment;
        self.is_notified |= response.events.is_empty() && response.watch_id >= 0;
        let complete = response.events.last().map_or(revision, revision_of);
        let is_whole = self.due(keys).iter().all(|it| revision_of(it) > complete);
        (if response.fragment { self.request.fragment } else { is_whole })
            && (self.request.progress_notify || !self.is_notified)
    }
}

impl<'r> WatchStream<'r> {
    pub(super) async fn open(
        rig: &'r Rig,
        line: Line,
        cache: Option<(KeyRange, usize)>,
        oldest: i64,
    ) -> Checked<WatchStream<'r>> {
        let (requests, queue) = mpsc::unbounded_channel();
        let responses =
            WatchClient::new(line).watch(UnboundedReceiverStream::new(queue)).await?.into_inner();
        Ok(WatchStream {
            rig,
            requests: Some(requests),
            responses,
            watchers: BTreeMap::new(),
            cache,
            oldest,
        })
    }

    /// Makes one request. `written` is the revision of the last write that the proxy has acknowledged.
    pub(super) async fn step(&mut self, keys: &Keys, written: i64) -> Checked {
        let (rig, ids) = (self.rig, self.watchers.keys().copied().collect::<Vec<_>>());
        if ids.is_empty() || ids.len() < 4 && rig.one_in(2) {
            return self.create(keys, written).await;
        }
        if rig.one_in(3) {
            let watch_id = rig.pick(&ids);
            let response = self
                .request(
                    keys,
                    "a cancellation",
                    RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id }),
                )
                .await?;
            ensure!(
                rig,
                response.canceled && response.watch_id == watch_id,
                "the proxy did not cancel a watcher: {watch_id} got {}",
                response.show()
            );
            self.watchers.remove(&watch_id);
        // A watcher that starts in the future suppresses progress notifications.
        } else if self.watchers.values().all(|it| it.request.start_revision <= keys.revision) {
            let response = self
                .request(
                    keys,
                    "requested progress",
                    RequestUnion::ProgressRequest(pb::WatchProgressRequest {}),
                )
                .await?;
            let is_true = !response.canceled
                && !response.created
                && self.watchers.values_mut().all(|it| it.accept(keys, &response));
            ensure!(
                rig,
                is_true,
                "the proxy reported progress before its events: {}; {}",
                response.show(),
                self.watchers()
            );
        }
        Ok(())
    }

    async fn create(&mut self, keys: &Keys, written: i64) -> Checked {
        let rig = self.rig;
        let (mut range, mut watch_id) = (keys::range(rig), rig.pick(&[0, 0, 1, 2]));
        let mut is_valid = contains(&range, &range.key)
            && (watch_id == 0 || !self.watchers.contains_key(&watch_id));
        if let Some((cached, _)) =
            self.cache.as_ref().filter(|it| !is_valid || !covers(&it.0, &range))
        {
            (range, watch_id, is_valid) = (cached.clone(), 0, true);
        }
        let near = keys.revision + 2 - rig.below(8) as i64;
        let request = pb::WatchCreateRequest {
            key: if range.key == "\0" && rig.one_in(2) { "".into() } else { range.key },
            range_end: range.range_end,
            start_revision: if near >= self.oldest && rig.one_in(2) { near } else { 0 },
            progress_notify: rig.one_in(4),
            filters: (0..2).filter(|_| rig.one_in(5)).collect(),
            prev_kv: rig.one_in(2),
            watch_id,
            fragment: rig.one_in(2),
        };
        let response = self
            .request(keys, "a new watcher", RequestUnion::CreateRequest(request.clone()))
            .await?;
        let (id, revision) = (response.watch_id, response.header.unwrap_or_default().revision);
        let is_new = !self.watchers.contains_key(&id)
            && (!is_valid || [0, id].contains(&watch_id) && revision >= written);
        ensure!(
            rig,
            response.created && response.canceled != is_valid && is_new,
            "wrong response of the proxy to a new watcher: {} got {} after a write at revision {written}",
            request.show(),
            response.show()
        );
        let from = if request.start_revision == 0 { revision + 1 } else { request.start_revision };
        self.watchers
            .extend(is_valid.then_some((id, Watcher { request, from, ..Watcher::default() })));
        Ok(())
    }

    async fn request(
        &mut self,
        keys: &Keys,
        what: &str,
        request: RequestUnion,
    ) -> Checked<pb::WatchResponse> {
        let rig = self.rig;
        // An empty request must be ignored. If the stream has ended, reading it reports that.
        for request_union in rig.one_in(8).then_some(None).into_iter().chain([Some(request)]) {
            let _ = self.requests.as_ref().map(|it| it.send(pb::WatchRequest { request_union }));
        }
        let response = async {
            loop {
                if let Some(response) = self.receive(keys, what).await? {
                    return Ok(response);
                }
            }
        };
        let result = rig.within(6, what, response).await;
        result.and_then(|it| it).map_err(|it| self.add_watchers(it))
    }

    fn watchers(&self) -> String {
        let watchers = self.watchers.iter().map(|(id, it)| format!("{id} {}", it.request.show()));
        format!("the stream has the watchers {}", list(watchers))
    }

    fn add_watchers(&self, failure: RigFailure) -> RigFailure {
        RigFailure { reason: format!("{}; {}", failure.reason, self.watchers()), ..failure }
    }

    /// Checks the next response. Returns it if it is the response to a request.
    async fn receive(&mut self, keys: &Keys, what: &str) -> Checked<Option<pb::WatchResponse>> {
        let (rig, response) = (self.rig, self.rig.next(what, &mut self.responses).await?);
        rig.run.count_case(checks::PROXY_WATCH);
        if response.created || response.canceled || response.watch_id < 0 {
            return Ok(Some(response));
        }
        let Some(watcher) = self.watchers.get_mut(&response.watch_id) else {
            return Err(format!(
                "the proxy responded to a watcher that does not exist: watcher {} got {}",
                response.watch_id,
                response.show()
            )
            .into());
        };
        let bytes: usize = response.events.iter().map(Message::encoded_len).sum();
        let is_oversized = watcher.request.fragment
            && response.events.len() > 1
            && self.cache.as_ref().is_some_and(|it| bytes > it.1);
        ensure!(
            rig,
            !is_oversized && watcher.accept(keys, &response),
            "wrong watch response of the proxy: watcher {} {} got {}; its next event is {}",
            response.watch_id,
            watcher.request.show(),
            response.show(),
            watcher.due(keys).first().show()
        );
        Ok(None)
    }

    /// Half-closes the stream, and waits for all events and for a periodic notification to each watcher that wants one.
    pub(super) async fn finish(&mut self, keys: &Keys) -> Checked {
        let (rig, what) = (self.rig, "events or periodic progress");
        self.requests = None;
        self.watchers.values_mut().for_each(|it| it.is_notified = false);
        let is_waiting = |it: &Watcher| {
            let wants_progress =
                it.request.progress_notify && it.request.start_revision <= keys.revision;
            !it.due(keys).is_empty() || it.is_in_fragment || wants_progress && !it.is_notified
        };
        let all = async {
            while self.watchers.values().any(is_waiting) {
                let response = self.receive(keys, what).await?;
                ensure!(
                    rig,
                    response.is_none(),
                    "the proxy responded without a request: {}",
                    response.show()
                );
            }
            Ok(())
        };
        let result = rig.within(8, what, all).await;
        result.and_then(|it| it).map_err(|it| self.add_watchers(it))
    }
}

#[cfg(test)]
mod tests {
    use mettle_client::KeyValue;

    use super::*;

    #[test]
    fn gaps_duplicates_and_early_progress_are_rejected() {
        let mut keys = Keys::default();
        keys.advance(vec![KeyValue { key: "a".into(), mod_revision: 2, ..KeyValue::default() }], 2);
        keys.advance(Vec::new(), 3);
        let accepts = |order: &[usize]| {
            let request = pb::WatchCreateRequest {
                key: "a".into(),
                progress_notify: true,
                ..Default::default()
            };
            let mut watcher = Watcher { request, ..Watcher::default() };
            let events = order.iter().map(|at| watcher.due(&keys).remove(*at)).collect();
            let header = Some(pb::ResponseHeader { revision: 3, ..Default::default() });
            watcher.accept(&keys, &pb::WatchResponse { header, events, ..Default::default() })
        };
        assert_eq!([&[0, 1][..], &[1], &[0, 0], &[]].map(accepts), [true, false, false, false]);
    }
}
