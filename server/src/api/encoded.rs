//! Pre-encoded gRPC responses. Reader threads encode large Range results, so the async runtime only forwards bytes.

use std::future::ready;

use bytes::{BufMut as _, Bytes};
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use http::{HeaderMap, HeaderValue};
use http_body::Frame;
use http_body_util::StreamBody;
use mettle_core::transport::PREFIX_BYTES;
use prost::Message;
use tonic::Status;
use tonic::body::Body;

use super::Refusal;

/// The `grpc-status` value for OK.
const STATUS_OK: HeaderValue = HeaderValue::from_static("0");

/// A complete, framed gRPC message, passed to the body writer as a response extension.
#[derive(Clone)]
pub(super) struct Encoded(Bytes);

impl Encoded {
    pub(super) fn of(answer: &impl Message) -> Encoded {
        Encoded(beginning(answer, 0))
    }

    pub(super) fn into_body(self) -> Body {
        body(stream::once(ready(Ok(self.0))))
    }
}

/// Encodes a message's gRPC length prefix and first fields. `more_bytes` is the size of the fields still to come.
pub(super) fn beginning(fields: &impl Message, more_bytes: usize) -> Bytes {
    let length = fields.encoded_len();
    let mut bytes = Vec::with_capacity(PREFIX_BYTES + length);
    bytes.put_u8(0);
    bytes.put_u32(
        u32::try_from(length + more_bytes).expect("oversized responses are rejected earlier"),
    );
    fields.encode(&mut bytes).expect("writing to a growable buffer cannot fail");
    bytes.into()
}

/// Builds a body from the chunks of one message, followed by an OK status trailer.
pub(super) fn body(pieces: impl Stream<Item = Result<Bytes, Refusal>> + Send + 'static) -> Body {
    let status = Frame::trailers(HeaderMap::from_iter([(Status::GRPC_STATUS, STATUS_OK)]));
    let frames = pieces.map_ok(Frame::data).chain(stream::once(ready(Ok(status))));
    Body::new(StreamBody::new(frames.map_err(Status::from)))
}
