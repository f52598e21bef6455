//! The client API of the register: etcd's `Put` and `Range`.

use std::collections::BTreeMap;

use mettle_api::etcdserverpb::kv_server::Kv;
use mettle_api::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest,
    PutResponse, RangeRequest, RangeResponse, RangeStreamResponse, ResponseHeader, TxnRequest,
    TxnResponse,
};
use mettle_api::mvccpb::KeyValue;
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Status, async_trait};

use crate::{Register, Write};

/// The revision before the first write.
const EMPTY: i64 = 1;

/// Returns the contents of the store after `writes`.
fn store(writes: &[Write]) -> BTreeMap<&[u8], KeyValue> {
    let mut store: BTreeMap<&[u8], KeyValue> = BTreeMap::new();
    for (write, revision) in writes.iter().zip(EMPTY + 1..) {
        let new = || KeyValue { create_revision: revision, ..KeyValue::default() };
        let kv = store.entry(&write.key).or_insert_with(new);
        kv.key = write.key.clone().into();
        kv.value = write.value.clone().into();
        kv.mod_revision = revision;
        kv.version += 1;
    }
    store
}

impl Register {
    fn header(&self, revision: i64) -> Option<ResponseHeader> {
        Some(ResponseHeader {
            cluster_id: 1,
            member_id: self.config.number,
            revision,
            raft_term: 1,
        })
    }
}

fn no_quorum() -> Status {
    Status::unavailable("no quorum answered")
}

#[async_trait]
impl Kv for Register {
    async fn put(&self, request: Request<PutRequest>) -> Result<Response<PutResponse>, Status> {
        let PutRequest { key, value, .. } = request.into_inner();
        let id = self.platform.entropy.next_u64();
        let write = Write { id, key: key.into(), value: value.into() };
        let writes = self.change(Some(write.clone())).await.ok_or_else(no_quorum)?;
        let place = writes.iter().position(|other| *other == write).unwrap_or_default();
        let header = self.header(EMPTY + 1 + place as i64);
        Ok(Response::new(PutResponse { header, prev_kv: None }))
    }

    async fn range(
        &self,
        request: Request<RangeRequest>,
    ) -> Result<Response<RangeResponse>, Status> {
        let RangeRequest { key, range_end, limit, revision, .. } = request.into_inner();
        let writes = self.change(None).await.ok_or_else(no_quorum)?;
        let at = if revision > 0 { (revision - EMPTY) as usize } else { writes.len() };
        let Some(seen) = writes.get(..at) else {
            return Err(Status::out_of_range(
                "etcdserver: mvcc: required revision is a future revision",
            ));
        };
        let is_asked = |other: &[u8]| match &range_end[..] {
            [] => *other == key[..],
            [0] => *other >= key[..],
            end => *other >= key[..] && other < end,
        };
        let mut kvs: Vec<KeyValue> =
            store(seen).into_iter().filter(|(key, _)| is_asked(key)).map(|(_, kv)| kv).collect();
        let count = kvs.len();
        kvs.truncate(if limit > 0 { limit as usize } else { count });
        let header = self.header(EMPTY + writes.len() as i64);
        let more = kvs.len() < count;
        Ok(Response::new(RangeResponse { header, kvs, more, count: count as i64 }))
    }

    type RangeStreamStream = BoxStream<RangeStreamResponse>;

    async fn range_stream(
        &self,
        _: Request<RangeRequest>,
    ) -> Result<Response<Self::RangeStreamStream>, Status> {
        Err(Status::unimplemented("RangeStream is unsupported"))
    }

    async fn delete_range(
        &self,
        _: Request<DeleteRangeRequest>,
    ) -> Result<Response<DeleteRangeResponse>, Status> {
        Err(Status::unimplemented("a register forgets nothing"))
    }

    async fn txn(&self, _: Request<TxnRequest>) -> Result<Response<TxnResponse>, Status> {
        Err(Status::unimplemented("a register compares nothing"))
    }

    async fn compact(
        &self,
        _: Request<CompactionRequest>,
    ) -> Result<Response<CompactionResponse>, Status> {
        Err(Status::unimplemented("a register forgets nothing"))
    }
}
