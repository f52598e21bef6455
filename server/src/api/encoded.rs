//! A page is encoded by the thread that has read it. So the threads that answer all other calls only pass bytes on.

use std::future::ready;

use bytes::{BufMut as _, Bytes};
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use http::{HeaderMap, HeaderValue};
use http_body::Frame;
use http_body_util::StreamBody;
use prost::Message;
use tonic::Status;
use tonic::body::Body;

use super::Refusal;
use crate::transport::PREFIX_BYTES;

/// What follows a message that is whole: the status OK.
const WHOLE: HeaderValue = HeaderValue::from_static("0");

/// A whole answer as gRPC sends it, among the extensions of its response.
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

/// The prefix of a message and its first fields. The other fields take `more_bytes`.
pub(super) fn beginning(fields: &impl Message, more_bytes: usize) -> Bytes {
    let length = fields.encoded_len();
    let mut bytes = Vec::with_capacity(PREFIX_BYTES + length);
    bytes.put_u8(0);
    bytes.put_u32(u32::try_from(length + more_bytes).expect("a longer answer is refused"));
    fields.encode(&mut bytes).expect("the buffer grows");
    bytes.into()
}

/// The pieces of one message, and then the status.
pub(super) fn body(pieces: impl Stream<Item = Result<Bytes, Refusal>> + Send + 'static) -> Body {
    let status = Frame::trailers(HeaderMap::from_iter([(Status::GRPC_STATUS, WHOLE)]));
    let frames = pieces.map_ok(Frame::data).chain(stream::once(ready(Ok(status))));
    Body::new(StreamBody::new(frames.map_err(Status::from)))
}
