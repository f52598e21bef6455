//! The KV service: `Range`, `RangeStream`, `Put`, `DeleteRange`, `Txn` and `Compact`.

mod reads;

use http::Extensions;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_server;
use prost::Message;
use prost::encoding::encoded_len_varint;
use tonic::{Request, Response, Status};

use super::convert::IntoProto;
use super::range_stream::{self, Pieces};
use super::response::header;
use super::response_budget::STREAM_CHUNK_TIMEOUT;
use super::{Refusal, validate};
use crate::command::{
    CompactRequest, DeleteRangeRequest, Proposable, PutRequest, RangeRequest, TxnRequest,
};
use crate::node::Handle;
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

    async fn propose<R: Proposable>(&self, request: R) -> Result<R::Answer, Refusal> {
        Ok(self.node.propose(request).await??)
    }

    fn answer<A: IntoProto>(&self, revision: i64, answer: A) -> Response<A::Wire> {
        Response::new(answer.under(header(&self.node, revision)))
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

#[tonic::async_trait]
impl kv_server::Kv for Kv {
    async fn range(
        &self,
        request: Request<pb::RangeRequest>,
    ) -> Result<Response<pb::RangeResponse>, Status> {
        let request = request.into_inner();
        validate::range(&request)?;
        if planted!("reads_rejected_at_random")
            && self.node.platform().entropy.next_u64().is_multiple_of(100)
        {
            return Err(Refusal::TooManyRequests.into());
        }
        let _share = self.admit_read(request.encoded_len())?;
        let request = RangeRequest::try_from(request)?;
        let is_linearizable = !request.serializable;
        let is_linearizable =
            if planted!("serializable_read_needs_leader") { true } else { is_linearizable };
        if is_linearizable {
            self.node.read_index().await.map_err(Refusal::from)?;
        }
        let (found, extensions) = self.read_range(request).await?;
        let mut response = self.answer(found.revision, found);
        *response.extensions_mut() = extensions;
        Ok(response)
    }

    type RangeStreamStream = Pieces;

    async fn range_stream(
        &self,
        request: Request<pb::RangeRequest>,
    ) -> Result<Response<Pieces>, Status> {
        let request = request.into_inner();
        validate::range(&request)?;
        let _share = self.admit_read(request.encoded_len())?;
        let request = RangeRequest::try_from(request)?;
        range_stream::check(&request)?;
        if !request.serializable {
            self.node.read_index().await.map_err(Refusal::from)?;
        }
        let mut pieces = Response::new(range_stream::pieces(self.node.clone(), request));
        pieces.extensions_mut().insert(STREAM_CHUNK_TIMEOUT);
        Ok(pieces)
    }

    async fn put(
        &self,
        request: Request<pb::PutRequest>,
    ) -> Result<Response<pb::PutResponse>, Status> {
        let request = request.into_inner();
        validate::put(&request)?;
        self.bounded(&request)?;
        let put = self.propose(PutRequest::from(request)).await?;
        Ok(self.answer(put.revision, put))
    }

    async fn delete_range(
        &self,
        request: Request<pb::DeleteRangeRequest>,
    ) -> Result<Response<pb::DeleteRangeResponse>, Status> {
        let request = request.into_inner();
        validate::delete_range(&request)?;
        self.bounded(&request)?;
        let deleted = self.propose(DeleteRangeRequest::from(request)).await?;
        Ok(self.answer(deleted.revision, deleted))
    }

    async fn txn(
        &self,
        request: Request<pb::TxnRequest>,
    ) -> Result<Response<pb::TxnResponse>, Status> {
        let request = request.into_inner();
        validate::txn(&request, self.node.config().max_txn_ops)?;
        self.bounded(&request)?;
        let (bytes, request) = (request.encoded_len(), TxnRequest::try_from(request)?);
        let (done, extensions) = if request.is_read_only() {
            let _share = self.admit_read(bytes)?;
            self.read_txn(request).await?
        } else {
            (self.propose(request).await?, Extensions::new())
        };
        let mut response = self.answer(done.revision, done);
        *response.extensions_mut() = extensions;
        Ok(response)
    }

    async fn compact(
        &self,
        request: Request<pb::CompactionRequest>,
    ) -> Result<Response<pb::CompactionResponse>, Status> {
        let request = CompactRequest::from(request.into_inner());
        let is_physical = request.physical;
        let revision = self.propose(request).await?;
        if is_physical {
            self.node.remove_compacted().await.map_err(Refusal::from)?;
        }
        let header = Some(header(&self.node, revision));
        Ok(Response::new(pb::CompactionResponse { header }))
    }
}
