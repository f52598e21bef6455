//! Range and RangeStream, Put, DeleteRange, Txn and Compact.

use http::Extensions;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_server;
use prost::Message;
use prost::encoding::encoded_len_varint;
use tonic::{Request, Response, Status};

use super::answer::{header, read, trusted};
use super::convert::Answer;
use super::encoded::Encoded;
use super::long_answer::LongAnswer;
use super::range_stream::{self, Pieces};
use super::room::{PATIENCE_WITH_PIECES, Room};
use super::{Refusal, validate};
use crate::command::{
    CompactRequest, DeleteRangeRequest, Proposable, PutRequest, RangeRequest, RangeResponse,
    RequestOp, TxnRequest, TxnResponse,
};
use crate::node::Handle;
use crate::planted;

/// An answer with more bytes than so many pieces is written while it is read, and takes no more room than these.
const LONG_PIECES: u64 = 4;
/// An answer with no more bytes than such a part of a piece needs no room.
const SMALL_PARTS: u64 = 16;

/// The KV service of a member.
pub(super) struct Kv {
    node: Handle,
    /// Whoever writes the responses can write long answers, and encoded ones.
    may_be_long: bool,
}

impl Kv {
    pub(super) fn new(node: Handle, may_be_long: bool) -> Self {
        Kv { node, may_be_long }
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

    /// Reads a range once there is room for its answer; what lies in memory needs no other thread. Also says what the
    /// response takes along for whoever writes it. If that is a long or an encoded answer, the one here is empty.
    async fn read_range(
        &self,
        request: RangeRequest,
    ) -> Result<(RangeResponse, Extensions), Status> {
        let (node, mut along) = (&self.node, Extensions::new());
        node.metrics().ranges.add(1);
        let piece_bytes = node.config().limits.watch.response_bytes as u64;
        let small_bytes = piece_bytes / SMALL_PARTS;
        let at_once = node.store().range_at_once(&request);
        if let Some(found) = at_once
            && let Some(found) = trusted(node, found).await?
        {
            let bytes = found.kvs.iter().map(|kv| kv.value.len() as u64).sum();
            if bytes > small_bytes {
                along.insert(Room::wait(node, bytes).await?);
            }
            return Ok((found, along));
        }
        let (asked, reader, encodes) = (request.clone(), node.clone(), self.may_be_long);
        let long_bytes = LONG_PIECES * piece_bytes;
        // Either the answer and what it takes along, or how many bytes it will have.
        let looked = read(node, move |store| {
            let bytes = store.weigh(&asked)?;
            let fits = (small_bytes + 1..=long_bytes).contains(&bytes);
            let room = fits.then(|| Room::take(reader.answers(), bytes)).flatten();
            if bytes > small_bytes && room.is_none() {
                return Ok(Ok(Err(bytes)));
            }
            Ok(store.range(&asked)?.map(|found| Ok(with_room(&reader, found, room, encodes))))
        });
        let bytes = match looked.await? {
            Ok(answer) => return Ok(answer),
            Err(bytes) => bytes,
        };
        if self.may_be_long && bytes > long_bytes && range_stream::check(&request).is_ok() {
            along.insert(Room::wait(node, long_bytes).await?);
            along.insert(LongAnswer::measure(node, request).await?);
            return Ok((RangeResponse::default(), along));
        }
        along.insert(Room::wait(node, bytes).await?);
        Ok((read(node, move |store| store.range(&request)).await?, along))
    }

    fn answer<A: Answer>(&self, revision: i64, answer: A) -> Response<A::Wire> {
        Response::new(answer.under(header(&self.node, revision)))
    }

    async fn txn(&self, request: TxnRequest) -> Result<TxnResponse, Refusal> {
        if request.is_read_only() {
            if !reads_locally(&request) {
                self.node.read_index().await?;
            }
            let done = read(&self.node, move |store| store.read_txn(&request)).await?;
            self.node.metrics().transacted(&done);
            return Ok(done);
        }
        self.propose(request).await
    }
}

/// An answer, and what its response takes along. An answer that needs room is large enough to be encoded here.
fn with_room(
    node: &Handle,
    mut found: RangeResponse,
    room: Option<Room>,
    encodes: bool,
) -> (RangeResponse, Extensions) {
    let mut along = Extensions::new();
    if let Some(room) = room {
        along.insert(room);
        if encodes {
            let header = header(node, found.revision);
            along.insert(Encoded::of(&std::mem::take(&mut found).under(header)));
        }
    }
    (found, along)
}

/// How many bytes etcd would propose for a request: it bounds those and not the request's own, so
/// that a value of exactly the limit is too large by a few bytes, for clients of either.
///
/// # Source
/// etcd `raft_internal.proto` (`InternalRaftRequest` with `header` 100 and, below 16, the request),
/// `v3_server.go` `processInternalRaftRequestOnce`, `pkg/idutil`.
fn proposed_len(request: &impl Message, member_id: u64) -> usize {
    // The id of a proposal: 16 bits of the member's, then a time, whose length is what it is now.
    let id = (member_id & 0xffff) << 48 | 1 << 47;
    let header = 2 + 1 + 1 + encoded_len_varint(id);
    let len = request.encoded_len();
    header + 1 + encoded_len_varint(len as u64) + len
}

/// Whether a transaction does nothing but serializable reads. A transaction that only compares waits
/// for a read index all the same; etcd takes such a transaction for serializable, and may answer from
/// old state.
fn reads_locally(request: &TxnRequest) -> bool {
    let mut ops = request.success.iter().chain(&request.failure).peekable();
    ops.peek().is_some() && ops.all(|op| matches!(op, RequestOp::Range(r) if r.serializable))
}

#[tonic::async_trait]
impl kv_server::Kv for Kv {
    async fn range(
        &self,
        request: Request<pb::RangeRequest>,
    ) -> Result<Response<pb::RangeResponse>, Status> {
        let request = request.into_inner();
        validate::range(&request)?;
        if planted!("M26") && self.node.platform().entropy.next_u64().is_multiple_of(100) {
            return Err(Refusal::TooManyRequests.into());
        }
        let request = RangeRequest::try_from(request)?;
        if !request.serializable || planted!("M40") {
            self.node.read_index().await.map_err(Refusal::from)?;
        }
        let (found, along) = self.read_range(request).await?;
        let mut response = self.answer(found.revision, found);
        *response.extensions_mut() = along;
        Ok(response)
    }

    type RangeStreamStream = Pieces;

    async fn range_stream(
        &self,
        request: Request<pb::RangeRequest>,
    ) -> Result<Response<Pieces>, Status> {
        let request = request.into_inner();
        validate::range(&request)?;
        let request = RangeRequest::try_from(request)?;
        range_stream::check(&request)?;
        if !request.serializable {
            self.node.read_index().await.map_err(Refusal::from)?;
        }
        let mut pieces = Response::new(range_stream::pieces(self.node.clone(), request));
        pieces.extensions_mut().insert(PATIENCE_WITH_PIECES);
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
        let response = Kv::txn(self, request.try_into()?).await?;
        Ok(self.answer(response.revision, response))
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
