//! The `RangeStream` RPC, which returns a range in chunks at one revision, so neither side holds all of it in memory.
//!
//! Only the last chunk has the header, `more` and `count`; merging all chunks gives the Range response. Chunks are read
//! on demand, so a slow client holds little server memory. If compaction overtakes the stream, the stream ends with
//! etcd's "compacted" error.
//!
//! # Source
//! etcd 3.7, KEP-5966: the fields of each chunk, the rejected options, and the chunk size of about one megabyte.

use std::pin::Pin;

use futures_util::{Stream, stream};
use mettle_api::etcdserverpb as pb;
use mettle_core::command::{RangeRequest, SortOrder, SortTarget};
use mettle_core::mvcc::PageCursor;
use mettle_core::node::Handle;
use mettle_core::wire::IntoProto as _;
use tonic::Status;

use super::Refusal;
use super::response::{header, read};
use super::response_budget::ResponsePermit;

/// The stream of response chunks.
pub(super) type Pieces =
    Pin<Box<dyn Stream<Item = Result<pb::RangeStreamResponse, Status>> + Send>>;

/// Rejects sort orders and revision filters, which cannot be streamed in key order.
pub(super) fn check(request: &RangeRequest) -> Result<(), Refusal> {
    if !matches!(request.sort, None | Some((SortTarget::Key, SortOrder::Ascend))) {
        return Err(Refusal::StreamSorted);
    }
    let bounds = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    if bounds.iter().any(|bound| *bound != 0) {
        return Err(Refusal::StreamFiltered);
    }
    Ok(())
}

/// Streams the range from the local store.
pub(super) fn pieces(node: Handle, mut request: RangeRequest) -> Pieces {
    // For a read at the current revision, pin that revision and report it in the header, even if writes follow.
    let present = (request.revision <= 0).then(|| node.store().revision());
    request.revision = present.unwrap_or(request.revision);
    let begun =
        RangeCursor { node, rest: request.into(), revision: present, count: None, room: None };
    Box::pin(stream::try_unfold(Some(begun), async |begun| match begun {
        Some(begun) => Ok(Some(begun.piece().await?)),
        None => Ok(None),
    }))
}

/// The state of a stream that has more chunks to send.
struct RangeCursor {
    node: Handle,
    rest: PageCursor,
    /// The revision for the header, once known.
    revision: Option<i64>,
    /// The number of keys in the whole range, once known.
    count: Option<i64>,
    /// The memory permit for the chunks after the first.
    room: Option<ResponsePermit>,
}

impl RangeCursor {
    async fn piece(mut self) -> Result<(pb::RangeStreamResponse, Option<RangeCursor>), Refusal> {
        let bytes = self.node.config().limits.watch.response_bytes as u64;
        if self.count.is_some() && self.room.is_none() {
            self.room = Some(ResponsePermit::wait(&self.node, bytes).await?);
        }
        let rest = self.rest;
        let (mut found, rest) =
            read(&self.node, move |store| store.piece(rest.clone(), bytes)).await?;
        let revision = *self.revision.get_or_insert(found.revision);
        found.count = *self.count.get_or_insert(found.count);
        let mut piece = found.under(header(&self.node, revision));
        mettle_core::at_limit!("bound-response-bytes", rest.is_some());
        if rest.is_some() {
            piece = pb::RangeResponse { kvs: piece.kvs, ..pb::RangeResponse::default() };
        }
        let piece = pb::RangeStreamResponse { range_response: Some(piece) };
        Ok((piece, rest.map(|rest| RangeCursor { rest, ..self })))
    }
}
