//! The proxy's KV service. Only serializable reads of the current revision in key order come from the cache.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::range_request::SortOrder;
use mettle_api::etcdserverpb::{self as pb, kv_server};
use mettle_client::{Endpoint, KeyRange, KeyValue};
use tokio_stream::{Stream, StreamExt as _};
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status};

use super::state::State;

pub(super) struct Kv(pub(super) Arc<State>);

fn kv(endpoint: Endpoint) -> KvClient<Endpoint> {
    KvClient::new(endpoint).max_decoding_message_size(usize::MAX)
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
    async fn cached(
        &self,
        metadata: &MetadataMap,
        request: &pb::RangeRequest,
    ) -> Option<pb::RangeResponse> {
        let State { cache, written, .. } = &*self.0;
        let range = KeyRange { key: request.key.clone(), range_end: request.range_end.clone() };
        let is_servable = is_cacheable(request)
            && cache.range().covers(&range)
            && cache.is_connected()
            && cache.reach(written.load(Ordering::Relaxed)).await
            && self.0.may_read(metadata, &range).await;
        if !is_servable {
            return None;
        }
        let limit = match usize::try_from(request.limit) {
            _ if request.count_only => 0,
            Ok(0) | Err(_) => usize::MAX,
            Ok(limit) => limit,
        };
        let copy = |kv: &KeyValue| {
            let value = if request.keys_only { Bytes::new() } else { kv.value.clone() };
            KeyValue { key: kv.key.clone(), value, ..*kv }
        };
        let scanned = cache.scan(&range, |found| {
            let kvs: Vec<_> = (&mut *found).take(limit).map(copy).collect();
            (kvs, found.count())
        });
        let (header, (kvs, rest)) = scanned.ok()?;
        let (count, more) = ((kvs.len() + rest) as i64, rest > 0 && !request.count_only);
        Some(pb::RangeResponse { header: Some(header), kvs, more, count })
    }

    fn wrote(&self, header: Option<pb::ResponseHeader>) {
        self.0.written.fetch_max(header.map_or(0, |header| header.revision), Ordering::Relaxed);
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
        let ((metadata, _, mut request), State { namespace, counters, .. }) =
            (request.into_parts(), &*self.0);
        namespace.enter_range(&mut request.key, &mut request.range_end);
        let mut response = if let Some(response) = self.cached(&metadata, &request).await {
            counters.hits.fetch_add(1, Ordering::Relaxed);
            response
        } else {
            counters.misses.fetch_add(request.serializable.into(), Ordering::Relaxed);
            self.0
                .send(&metadata, request, |to, request| async { kv(to).range(request).await })
                .await?
        };
        namespace.leave_all(&mut response.kvs);
        Ok(Response::new(response))
    }

    async fn range_stream(
        &self,
        request: Request<pb::RangeRequest>,
    ) -> Result<Response<Self::RangeStreamStream>, Status> {
        let ((metadata, _, mut request), state) = (request.into_parts(), Arc::clone(&self.0));
        state.namespace.enter_range(&mut request.key, &mut request.range_end);
        let chunks = state
            .send(&metadata, request, |to, request| async { kv(to).range_stream(request).await })
            .await?;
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
        let (metadata, _, mut request) = request.into_parts();
        self.0.namespace.enter(&mut request.key);
        let mut response = self
            .0
            .send(&metadata, request, |to, request| async { kv(to).put(request).await })
            .await?;
        self.wrote(response.header);
        self.0.namespace.leave_all(&mut response.prev_kv);
        Ok(Response::new(response))
    }

    async fn delete_range(
        &self,
        request: Request<pb::DeleteRangeRequest>,
    ) -> Result<Response<pb::DeleteRangeResponse>, Status> {
        let (metadata, _, mut request) = request.into_parts();
        self.0.namespace.enter_range(&mut request.key, &mut request.range_end);
        let mut response = self
            .0
            .send(&metadata, request, |to, request| async { kv(to).delete_range(request).await })
            .await?;
        self.wrote(response.header);
        self.0.namespace.leave_all(&mut response.prev_kvs);
        Ok(Response::new(response))
    }

    async fn txn(
        &self,
        request: Request<pb::TxnRequest>,
    ) -> Result<Response<pb::TxnResponse>, Status> {
        let (metadata, _, mut request) = request.into_parts();
        self.0.namespace.enter_txn(&mut request);
        let mut response = self
            .0
            .send(&metadata, request, |to, request| async { kv(to).txn(request).await })
            .await?;
        self.wrote(response.header);
        self.0.namespace.leave_txn(&mut response);
        Ok(Response::new(response))
    }

    async fn compact(
        &self,
        request: Request<pb::CompactionRequest>,
    ) -> Result<Response<pb::CompactionResponse>, Status> {
        let (metadata, _, request) = request.into_parts();
        self.0
            .send(&metadata, request, |to, request| async { kv(to).compact(request).await })
            .await
            .map(Response::new)
    }
}
