//! RangeStream: a range in pieces, all of one revision, so that neither side holds all of it.
//!
//! The last piece alone has header, `more` and `count`; all pieces merged are what Range answers. Whoever reads slowly
//! holds little here: each piece is read when it is wanted. When compaction overtakes the stream, the stream ends with
//! etcd's refusal for that.
//!
//! # Source
//! etcd 3.7, KEP-5966: the fields of each piece, what is refused, and pieces of about a megabyte.

use std::pin::Pin;

use futures_util::{Stream, stream};
use mettle_api::etcdserverpb as pb;
use tonic::Status;

use super::Refusal;
use super::answer::{header, read};
use super::convert::Answer as _;
use super::room::Room;
use crate::command::{RangeRequest, SortOrder, SortTarget};
use crate::mvcc::Rest;
use crate::node::Handle;

/// The pieces of an answer.
pub(super) type Pieces =
    Pin<Box<dyn Stream<Item = Result<pb::RangeStreamResponse, Status>> + Send>>;

/// Refuses what cannot be told in the order of keys.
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

/// Reads the range from what is applied here.
pub(super) fn pieces(node: Handle, mut request: RangeRequest) -> Pieces {
    // Whoever asks for the present is told the revision that all pieces are of, though others may have come since.
    let present = (request.revision <= 0).then(|| node.store().revision());
    request.revision = present.unwrap_or(request.revision);
    let begun = Begun { node, rest: request.into(), revision: present, count: None, room: None };
    Box::pin(stream::try_unfold(Some(begun), async |begun| match begun {
        Some(begun) => Ok(Some(begun.piece().await?)),
        None => Ok(None),
    }))
}

/// A stream of which more is to come.
struct Begun {
    node: Handle,
    rest: Rest,
    /// What the header will say, once that is known.
    revision: Option<i64>,
    /// How many keys the whole range has, once that is known.
    count: Option<i64>,
    /// Room for the pieces behind the first.
    room: Option<Room>,
}

impl Begun {
    async fn piece(mut self) -> Result<(pb::RangeStreamResponse, Option<Begun>), Refusal> {
        let bytes = self.node.config().limits.watch.response_bytes as u64;
        if self.count.is_some() && self.room.is_none() {
            self.room = Some(Room::wait(&self.node, bytes).await?);
        }
        let rest = self.rest;
        let (mut found, rest) =
            read(&self.node, move |store| store.piece(rest.clone(), bytes)).await?;
        let revision = *self.revision.get_or_insert(found.revision);
        found.count = *self.count.get_or_insert(found.count);
        let mut piece = found.under(header(&self.node, revision));
        if rest.is_some() {
            piece = pb::RangeResponse { kvs: piece.kvs, ..pb::RangeResponse::default() };
        }
        let piece = pb::RangeStreamResponse { range_response: Some(piece) };
        Ok((piece, rest.map(|rest| Begun { rest, ..self })))
    }
}
