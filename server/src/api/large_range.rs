//! Streams a large Range response while reading it, so that it is never fully in memory.
//!
//! gRPC messages are length-prefixed, so the range is read twice from the same view of the store: once for the length
//! and once for the keys. Protobuf merges concatenated messages, so the separately encoded chunks form one response.

use std::future::ready;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use mettle_api::etcdserverpb as pb;
use mettle_core::command::{KeyValue, RangeRequest, RangeResponse};
use mettle_core::mvcc::{PageCursor, PinnedView, RangePage};
use mettle_core::node::Handle;
use mettle_core::wire::IntoProto as _;
use prost::Message as _;
use tonic::Status;
use tonic::body::Body;

use super::response::{header, read, read_on};
use super::{ProtocolError, Refusal, encoded};
use crate::probe;

/// Maximum size of a response message.
///
/// # Source
/// etcd `v3rpc/grpc.go`, `maxSendBytes`.
const BYTES_MAX: usize = i32::MAX as usize;

/// A streamed Range response of known length, passed to the body writer as a response extension.
#[derive(Clone)]
pub(super) struct StreamedRange {
    source: Source,
    /// The gRPC length prefix and all response fields except the keys.
    head: Bytes,
}

/// The request and the store view from which the keys are read.
#[derive(Clone)]
struct Source {
    node: Handle,
    moment: PinnedView,
    request: RangeRequest,
}

impl StreamedRange {
    /// Reads the range once to compute the response's length. The request must be in key order.
    pub(super) async fn measure(
        node: &Handle,
        request: RangeRequest,
    ) -> Result<StreamedRange, Status> {
        loop {
            let moment = read(node, |store| Arc::clone(store).moment().map(Ok)).await?;
            let source = Source { node: node.clone(), moment, request: request.clone() };
            if let Some(answer) = StreamedRange::of(source).await? {
                return Ok(answer);
            }
        }
    }

    /// Measures the response. Returns `None` if the view contains a corrupt record; a newer view has the repaired one.
    async fn of(source: Source) -> Result<Option<StreamedRange>, Status> {
        let (mut length, mut count, mut last) = (0, None, RangeResponse::default());
        let mut next = Some(PageCursor::from(source.request.clone()));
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
        Ok(Some(StreamedRange { source, head: encoded::beginning(&rest, length) }))
    }

    /// Returns a body that reads the range again, one chunk each time the client can accept more.
    pub(super) fn into_body(self) -> Body {
        let pieces = self.source.pieces();
        let pieces = pieces.map_ok(|piece| Bytes::from(keys(piece.kvs).encode_to_vec()));
        encoded::body(stream::once(ready(Ok(self.head))).chain(pieces))
    }
}

impl Source {
    async fn piece(&self, rest: PageCursor) -> Result<Option<RangePage>, Refusal> {
        let bytes = self.node.config().limits.watch.response_bytes as u64;
        let moment = self.moment.clone();
        read_on(&self.node, move || moment.piece(rest, bytes)).await
    }

    /// Streams the chunks. A corrupt record fails the stream, because the length for this view has already been sent.
    fn pieces(self) -> impl Stream<Item = Result<RangeResponse, Refusal>> + Send {
        stream::try_unfold(Some(PageCursor::from(self.request.clone())), move |rest| {
            let source = self.clone();
            async move {
                let Some(rest) = rest else { return Ok(None) };
                source.piece(rest).await?.ok_or(Refusal::Timeout).map(Some)
            }
        })
    }
}

/// Builds a partial response that contains only keys.
fn keys(kvs: Vec<KeyValue>) -> pb::RangeResponse {
    pb::RangeResponse { kvs: kvs.into_iter().map(Into::into).collect(), ..Default::default() }
}

/// Returns the error for a response of `bytes` bytes, which exceeds [`BYTES_MAX`].
fn too_long(bytes: usize) -> Status {
    ProtocolError::ResponseTooLarge { bytes, bytes_max: BYTES_MAX }.into()
}
