//! The KV service: `Range`, `RangeStream`, `Put`, `DeleteRange`, `Txn` and `Compact`.

mod reads;
mod writes;

use http::Extensions;
use mettle_api::etcdserverpb::kv_server;
use mettle_api::{Call, etcdserverpb as pb};
use mettle_core::command::{
    CompactRequest, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use mettle_core::meters::Operation;
use mettle_core::node::Handle;
use mettle_core::wire::IntoProto;
use prost::Message;
use prost::encoding::encoded_len_varint;
use tonic::{Request, Response, Status};

use super::access::{authorize, open};
use super::range_stream::{self, Pieces};
use super::response::header;
use super::response_budget::STREAM_CHUNK_TIMEOUT;
use super::{Refusal, validate};
use crate::planted;

/// The KV service of a member.
pub(super) struct Kv {
    node: Handle,
    /// Whether the caller can write streamed and pre-encoded responses. The JSON gateway cannot.
    can_stream: bool,
}

impl Kv {
    pub(super) fn new(node: Handle, can_stream: bool) -> Self {
        Kv { node, can_stream }
    }

    fn bounded(&self, request: &impl Message) -> Result<(), Refusal> {
        let member_id = self.node.identity().member_id;
        if proposed_len(request, member_id) > self.node.config().max_request_bytes {
            return Err(Refusal::RequestTooLarge);
        }
        Ok(())
    }

    fn answer<A: IntoProto>(
        &self,
        revision: i64,
        answer: A,
        extensions: Extensions,
    ) -> Response<A::Wire> {
        let mut response = Response::new(answer.under(header(&self.node, revision)));
        *response.extensions_mut() = extensions;
        response
    }
}

/// Returns the size of the Raft proposal that etcd would build for `request`. etcd applies the request size limit to
/// the proposal, so this server does too, and both reject the same requests at the boundary.
///
/// # Source
/// etcd `raft_internal.proto` (`InternalRaftRequest`: `header` is field 100, the request is a field below 16),
/// `v3_server.go` `processInternalRaftRequestOnce`, `pkg/idutil`.
fn proposed_len(request: &impl Message, member_id: u64) -> usize {
    // etcd's proposal id is 16 bits of the member id and then a timestamp; bit 47 stands in for the timestamp.
    let id = (member_id & 0xffff) << 48 | 1 << 47;
    let header = 2 + 1 + 1 + encoded_len_varint(id);
    let len = request.encoded_len();
    header + 1 + encoded_len_varint(len as u64) + len
}

/// Like [`TxnRequest::is_read_only`], for the protobuf message.
fn is_read_only(request: &pb::TxnRequest) -> bool {
    let mut ops = request.success.iter().chain(&request.failure);
    ops.all(|op| matches!(op.request, Some(pb::request_op::Request::RequestRange(_))))
}

#[tonic::async_trait]
impl kv_server::Kv for Kv {
    async fn range(
        &self,
        request: Request<pb::RangeRequest>,
    ) -> Result<Response<pb::RangeResponse>, Status> {
        let (credentials, wire) = open(request);
        validate::range(&wire)?;
        if planted!("reads_rejected_at_random")
            && self.node.platform().entropy.next_u64().is_multiple_of(100)
        {
            return Err(Refusal::TooManyRequests.into());
        }
        let _share = self.admit_read(wire.encoded_len())?;
        let request = RangeRequest::try_from(wire.clone())?;
        let permit = authorize(&self.node, &credentials, Call::Range(&wire)).await?;
        let is_linearizable = !request.serializable;
        let is_linearizable =
            if planted!("serializable_read_needs_leader") { true } else { is_linearizable };
        let mut timer = self.node.meters().request(Operation::Range);
        if is_linearizable {
            self.node.read_index().await.map_err(Refusal::from)?;
            timer.begin_read();
        }
        let read = self.read_range(request).await;
        timer.finish(read.is_ok());
        permit.confirm(Call::Range(&wire)).await?;
        let (found, extensions) = read?;
        Ok(self.answer(found.revision, found, extensions))
    }

    type RangeStreamStream = Pieces;

    async fn range_stream(
        &self,
        request: Request<pb::RangeRequest>,
    ) -> Result<Response<Pieces>, Status> {
        let (credentials, wire) = open(request);
        validate::range(&wire)?;
        let _share = self.admit_read(wire.encoded_len())?;
        let request = RangeRequest::try_from(wire.clone())?;
        range_stream::check(&request)?;
        let permit = authorize(&self.node, &credentials, Call::RangeStream(&wire)).await?;
        if !request.serializable {
            self.node.read_index().await.map_err(Refusal::from)?;
        }
        // Pin the revision first, so that the stream contains nothing written after the permission check below.
        let pieces = range_stream::pieces(self.node.clone(), request);
        let permit = permit.confirm(Call::RangeStream(&wire)).await?;
        let pieces = permit.guard(pieces, move |access| access.read(&wire.key, &wire.range_end));
        let mut pieces = Response::<Pieces>::new(Box::pin(pieces));
        pieces.extensions_mut().insert(STREAM_CHUNK_TIMEOUT);
        pieces.extensions_mut().insert(self.node.shared().contention.clone());
        Ok(pieces)
    }

    async fn put(
        &self,
        request: Request<pb::PutRequest>,
    ) -> Result<Response<pb::PutResponse>, Status> {
        let (credentials, request) = open(request);
        validate::put(&request)?;
        self.bounded(&request)?;
        let permit = authorize(&self.node, &credentials, Call::Put(&request)).await?;
        let (put, extensions) = self.write(&permit, PutRequest::from(request), None).await?;
        Ok(self.answer(put.revision, put, extensions))
    }

    async fn delete_range(
        &self,
        request: Request<pb::DeleteRangeRequest>,
    ) -> Result<Response<pb::DeleteRangeResponse>, Status> {
        let (credentials, request) = open(request);
        validate::delete_range(&request)?;
        self.bounded(&request)?;
        let permit = authorize(&self.node, &credentials, Call::DeleteRange(&request)).await?;
        let (request, mut room) = (DeleteRangeRequest::from(request), None);
        if request.prev_kv && !request.range.is_single() {
            let success = vec![RequestOp::DeleteRange(request.clone())];
            let txn = TxnRequest { compare: Vec::new(), success, failure: Vec::new() };
            room = Box::pin(self.reserve(txn)).await?;
        }
        let (deleted, extensions) = self.write(&permit, request, room).await?;
        Ok(self.answer(deleted.revision, deleted, extensions))
    }

    async fn txn(
        &self,
        request: Request<pb::TxnRequest>,
    ) -> Result<Response<pb::TxnResponse>, Status> {
        let (credentials, request) = open(request);
        validate::txn(&request, self.node.config().max_txn_ops)?;
        let permit = authorize(&self.node, &credentials, Call::Txn(&request)).await?;
        let (done, extensions) = if is_read_only(&request) {
            let _share = self.admit_read(request.encoded_len())?;
            let timer = self.node.meters().request(Operation::ReadonlyTxn);
            let read = Box::pin(self.read_txn(TxnRequest::try_from(request.clone())?)).await;
            timer.finish(read.is_ok());
            permit.confirm(Call::Txn(&request)).await?;
            read?
        } else {
            self.bounded(&request)?;
            let (request, mut room) = (TxnRequest::try_from(request)?, None);
            if request.reads_ranges() {
                room = Box::pin(self.reserve(request.clone())).await?;
            }
            self.write(&permit, request, room).await?
        };
        Ok(self.answer(done.revision, done, extensions))
    }

    async fn compact(
        &self,
        request: Request<pb::CompactionRequest>,
    ) -> Result<Response<pb::CompactionResponse>, Status> {
        let (credentials, request) = open(request);
        let permit = authorize(&self.node, &credentials, Call::Compact(&request)).await?;
        let is_physical = request.physical;
        let revision = permit.propose(CompactRequest::from(request)).await?;
        if is_physical {
            self.node.remove_compacted().await.map_err(Refusal::from)?;
        }
        let header = Some(header(&self.node, revision));
        Ok(Response::new(pb::CompactionResponse { header }))
    }
}
