//! A long answer to a range is written while it is read: nobody ever holds all of it.
//!
//! gRPC tells the length of a message before the message. So the range is read twice, both times as of one moment: for
//! the length, and for the keys. Protobuf takes messages that lie one behind the other for one message with the fields
//! of all: so the pieces of an answer are the answer.

use std::future::ready;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use mettle_api::etcdserverpb as pb;
use prost::Message as _;
use tonic::Status;
use tonic::body::Body;

use super::answer::{header, read, read_on};
use super::convert::Answer as _;
use super::{Refusal, Unfit, encoded};
use crate::command::{KeyValue, RangeRequest, RangeResponse};
use crate::mvcc::{Moment, Piece, Rest};
use crate::node::Handle;
use crate::probe;

/// No message is longer.
///
/// # Source
/// etcd `v3rpc/grpc.go`, `maxSendBytes`.
pub(super) const BYTES_MAX: usize = i32::MAX as usize;

/// An answer of which the length is known, among the extensions of its response.
#[derive(Clone)]
pub(super) struct LongAnswer {
    source: Source,
    /// The length of the message, and all of the message but its keys.
    head: Bytes,
}

/// What the keys are read from.
#[derive(Clone)]
struct Source {
    node: Handle,
    moment: Moment,
    request: RangeRequest,
}

impl LongAnswer {
    /// Reads a range for the length of its answer. The keys come in their own order.
    pub(super) async fn measure(
        node: &Handle,
        request: RangeRequest,
    ) -> Result<LongAnswer, Status> {
        loop {
            let moment = read(node, |store| Arc::clone(store).moment().map(Ok)).await?;
            let source = Source { node: node.clone(), moment, request: request.clone() };
            if let Some(answer) = LongAnswer::of(source).await? {
                return Ok(answer);
            }
        }
    }

    /// None if the moment has a damaged record. A later moment has that record whole.
    async fn of(source: Source) -> Result<Option<LongAnswer>, Status> {
        let (mut length, mut count, mut last) = (0, None, RangeResponse::default());
        let mut next = Some(Rest::from(source.request.clone()));
        while let Some(rest) = next {
            let Some((piece, behind)) = source.piece(rest).await? else { return Ok(None) };
            next = behind;
            count.get_or_insert(piece.count);
            last = RangeResponse { kvs: Vec::new(), ..piece };
            length += keys(piece.kvs).encoded_len();
        }
        last.count = count.unwrap_or_default();
        let header = header(&source.node, last.revision);
        let rest = last.under(header);
        let whole = length + rest.encoded_len();
        if whole > BYTES_MAX {
            return Err(too_long(whole));
        }
        probe!("range answered while it is read");
        Ok(Some(LongAnswer { source, head: encoded::beginning(&rest, length) }))
    }

    /// Reads the range for its keys, each piece when the client can take it.
    pub(super) fn into_body(self) -> Body {
        let pieces = self.source.pieces();
        let pieces = pieces.map_ok(|piece| Bytes::from(keys(piece.kvs).encode_to_vec()));
        encoded::body(stream::once(ready(Ok(self.head))).chain(pieces))
    }
}

impl Source {
    async fn piece(&self, rest: Rest) -> Result<Option<Piece>, Refusal> {
        let bytes = self.node.config().limits.watch.response_bytes as u64;
        let moment = self.moment.clone();
        read_on(&self.node, move || moment.piece(rest, bytes)).await
    }

    /// A damaged record ends them with a refusal: the length of this moment's answer is told already.
    fn pieces(self) -> impl Stream<Item = Result<RangeResponse, Refusal>> + Send {
        stream::try_unfold(Some(Rest::from(self.request.clone())), move |rest| {
            let source = self.clone();
            async move {
                let Some(rest) = rest else { return Ok(None) };
                source.piece(rest).await?.ok_or(Refusal::Timeout).map(Some)
            }
        })
    }
}

/// A part of an answer that has nothing but keys.
fn keys(kvs: Vec<KeyValue>) -> pb::RangeResponse {
    pb::RangeResponse { kvs: kvs.into_iter().map(Into::into).collect(), ..Default::default() }
}

/// The refusal of an answer with so many bytes.
pub(super) fn too_long(bytes: usize) -> Status {
    Unfit::LongAnswer { bytes, bytes_max: BYTES_MAX }.into()
}
