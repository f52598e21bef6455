//! The proxy's KV service. Only serializable reads of the current revision in key order come from the cache.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::range_request::SortOrder;
use mettle_api::etcdserverpb::{self as pb, kv_server};
use mettle_client::{KeyRange, KeyValue};
use prost::Message as _;
use tokio_stream::{Stream, StreamExt as _};
use tonic::{Request, Response, Status};

use super::caller::Caller;
use super::forward::Upstream;
use super::permission::readable_until;
use super::state::State;

pub(super) struct Kv(pub(super) Arc<State>);

fn kv(caller: Arc<Caller>) -> KvClient<Upstream> {
    let limit = caller.state.setup.response_bytes;
    KvClient::new(Upstream(caller)).max_decoding_message_size(limit)
}

fn open<T>(request: Request<T>) -> (Arc<Caller>, T) {
    (Caller::of(request.extensions()), request.into_inner())
}

fn is_cacheable(request: &pb::RangeRequest) -> bool {
    let filters = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    let is_in_key_order =
        request.sort_target == 0 && (0..=SortOrder::Ascend.into()).contains(&request.sort_order);
    request.serializable
        && request.revision <= 0
        && filters == [0; 4]
        && is_in_key_order
        && !request.key.is_empty()
}

impl Kv {
    /// Returns `None` if the read must be forwarded.
    async fn cached(
        &self,
        caller: &Arc<Caller>,
        request: &pb::RangeRequest,
    ) -> Result<Option<pb::RangeResponse>, Status> {
        let State { cache, clock, setup, .. } = &*self.0;
        let range = KeyRange { key: request.key.clone(), range_end: request.range_end.clone() };
        // The second attempt follows a wait for memory.
        for _ in 0..2 {
            let is_servable = is_cacheable(request)
                && cache.range().covers(&range)
                && cache.is_connected()
                && cache.reach(cache.written()).await;
            let allowed = if is_servable { readable_until(caller, &range).await } else { None };
            let scanned =
                allowed.filter(|_| cache.is_connected()).and_then(|_| self.scan(&range, request));
            let Some(response) = scanned else { break };
            let (bytes, revision) = (response.encoded_len(), response.header.map(|it| it.revision));
            setup.check_response(bytes)?;
            if caller.memory.take(bytes) {
                // The cache may have moved on during the check, to keys that were written after a revocation.
                if revision <= allowed || revision <= readable_until(caller, &range).await {
                    return Ok(Some(response));
                }
                caller.memory.release();
                break;
            }
            drop(response);
            caller.memory.wait_to_read(&**clock, bytes).await?;
        }
        Ok(None)
    }

    fn scan(&self, range: &KeyRange, request: &pb::RangeRequest) -> Option<pb::RangeResponse> {
        let limit = match usize::try_from(request.limit) {
            _ if request.count_only => 0,
            Ok(0) | Err(_) => usize::MAX,
            Ok(limit) => limit,
        };
        let copy = |kv: &KeyValue| {
            let value = if request.keys_only { Bytes::new() } else { kv.value.clone() };
            KeyValue { key: kv.key.clone(), value, ..*kv }
        };
        let scanned = self.0.cache.scan(range, |found| {
            let kvs: Vec<_> = (&mut *found).take(limit).map(copy).collect();
            (kvs, found.count())
        });
        let (header, (kvs, rest)) = scanned.ok()?;
        let (count, more) = ((kvs.len() + rest) as i64, rest > 0 && !request.count_only);
        Some(pb::RangeResponse { header: Some(header), kvs, more, count })
    }
}

#[tonic::async_trait]
impl kv_server::Kv for Kv {
    type RangeStreamStream =
        Pin<Box<dyn Stream<Item = Result<pb::RangeStreamResponse, Status>> + Send>>;

    async fn range(
        &self,
        request: Request<pb::RangeRequest>,
    ) -> Result<Response<pb::RangeResponse>, Status> {
        let ((caller, mut request), State { namespace, counters, .. }) = (open(request), &*self.0);
        namespace.enter_range(&mut request.key, &mut request.range_end);
        let mut response = if let Some(response) = self.cached(&caller, &request).await? {
            counters.hits.fetch_add(1, Ordering::Relaxed);
            response
        } else {
            counters.misses.fetch_add(request.serializable.into(), Ordering::Relaxed);
            kv(caller).range(request).await?.into_inner()
        };
        namespace.leave_all(&mut response.kvs);
        Ok(Response::new(response))
    }

    async fn range_stream(
        &self,
        request: Request<pb::RangeRequest>,
    ) -> Result<Response<Self::RangeStreamStream>, Status> {
        let ((caller, mut request), state) = (open(request), Arc::clone(&self.0));
        state.namespace.enter_range(&mut request.key, &mut request.range_end);
        let chunks = kv(caller).range_stream(request).await?.into_inner();
        Ok(Response::new(Box::pin(chunks.map(move |mut chunk| {
            let range = chunk.as_mut().ok().and_then(|chunk| chunk.range_response.as_mut());
            state.namespace.leave_all(range.into_iter().flat_map(|range| &mut range.kvs));
            chunk
        }))))
    }

    async fn put(
        &self,
        request: Request<pb::PutRequest>,
    ) -> Result<Response<pb::PutResponse>, Status> {
        let (caller, mut request) = open(request);
        self.0.namespace.enter(&mut request.key);
        let mut response = kv(caller).put(request).await?.into_inner();
        self.0.wrote(response.header);
        self.0.namespace.leave_all(&mut response.prev_kv);
        Ok(Response::new(response))
    }

    async fn delete_range(
        &self,
        request: Request<pb::DeleteRangeRequest>,
    ) -> Result<Response<pb::DeleteRangeResponse>, Status> {
        let (caller, mut request) = open(request);
        self.0.namespace.enter_range(&mut request.key, &mut request.range_end);
        let mut response = kv(caller).delete_range(request).await?.into_inner();
        self.0.wrote(response.header);
        self.0.namespace.leave_all(&mut response.prev_kvs);
        Ok(Response::new(response))
    }

    async fn txn(
        &self,
        request: Request<pb::TxnRequest>,
    ) -> Result<Response<pb::TxnResponse>, Status> {
        let (caller, mut request) = open(request);
        self.0.namespace.enter_txn(&mut request);
        let mut response = kv(caller).txn(request).await?.into_inner();
        self.0.wrote(response.header);
        self.0.namespace.leave_txn(&mut response);
        Ok(Response::new(response))
    }

    async fn compact(
        &self,
        request: Request<pb::CompactionRequest>,
    ) -> Result<Response<pb::CompactionResponse>, Status> {
        let (caller, request) = open(request);
        // It would discard the history of every namespace.
        if !caller.state.namespace.is_whole_store() {
            return Err(super::confined::refusal());
        }
        kv(caller).compact(request).await.map(Response::into_inner).map(Response::new)
    }
}
