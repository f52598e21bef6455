//! Serves a unary call whose request arrives in one frame, as nearly all do, without tonic's streaming decoder.
//!
//! Any other request is left to tonic, which remains the only source of protocol errors.

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use http::header::CONTENT_TYPE;
use http::{Response, Version};
use http_body::Frame;
use http_body_util::{BodyExt as _, BodyStream, StreamBody};
use mettle_core::transport::PREFIX_BYTES;
use prost::Message;
use tonic::Status;
use tonic::body::Body;
use tonic::codec::{BufferSettings, EncodeBody, SingleMessageCompressionOverride};
use tonic::metadata::GRPC_CONTENT_TYPE;
use tonic_prost::ProstEncoder;

/// Maximum size of a request that is decoded here: one HTTP/2 frame, which is below any limit on requests.
const REQUEST_BYTES_MAX: usize = 16 << 10;
/// Initial size of a response's buffer.
const RESPONSE_BYTES: usize = 512;

/// Reads a body that consists of one valid message in one frame. Returns any other body, with its content intact.
pub(super) async fn read<M: Message + Default>(mut body: Body) -> Result<M, Body> {
    let Some(first) = body.frame().await else { return Err(Body::empty()) };
    let Some(message) = first.as_ref().ok().and_then(decode) else {
        return Err(prepend(vec![first], body));
    };
    loop {
        match body.frame().await {
            None => return Ok(message),
            Some(Ok(frame)) if frame.data_ref().is_some_and(Bytes::is_empty) => {}
            Some(next) => return Err(prepend(vec![first, next], body)),
        }
    }
}

/// Copies the fields, because slices of the frame would keep the connection's whole read buffer in memory.
fn decode<M: Message + Default>(frame: &Frame<Bytes>) -> Option<M> {
    let (&[flag, length @ ..], message) = frame.data_ref()?.split_first_chunk::<PREFIX_BYTES>()?;
    let length = u32::from_be_bytes(length) as usize;
    if flag != 0 || length != message.len() || length > REQUEST_BYTES_MAX {
        return None;
    }
    M::decode(message).ok()
}

fn prepend(frames: Vec<Result<Frame<Bytes>, Status>>, rest: Body) -> Body {
    Body::new(StreamBody::new(stream::iter(frames).chain(BodyStream::new(rest))))
}

/// Converts a handler's response to HTTP.
pub(super) fn respond<M: Message + 'static>(response: tonic::Response<M>) -> Response<Body> {
    let (metadata, message, extensions) = response.into_parts();
    let body = EncodeBody::new_server(
        ProstEncoder::new(BufferSettings::new(RESPONSE_BYTES, 0)),
        tokio_stream::once(Ok(message)),
        None,
        SingleMessageCompressionOverride::default(),
        None,
    );
    let mut response = Response::new(Body::new(body));
    *response.version_mut() = Version::HTTP_2;
    *response.extensions_mut() = extensions;
    *response.headers_mut() = metadata.into_headers();
    response.headers_mut().insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
    response
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use mettle_api::etcdserverpb::PutRequest;

    use super::*;

    const PUT: &[u8] = b"\0\0\0\0\x03\x0a\x01k";

    fn read_put(chunks: &[&'static [u8]], rest: Body) -> Result<PutRequest, Body> {
        let frames = chunks.iter().map(|chunk| Ok(Frame::data(Bytes::from_static(chunk))));
        read(prepend(frames.collect(), rest)).now_or_never().unwrap()
    }

    #[test]
    fn one_message_in_one_frame_is_decoded() {
        assert_eq!(read_put(&[PUT], Body::empty()).unwrap().key, "k");
        assert_eq!(read_put(&[PUT, b""], Body::empty()).unwrap().key, "k");
    }

    #[test]
    fn any_other_body_is_returned_intact() {
        let bodies: [&[&[u8]]; 6] = [
            &[],
            &[&PUT[..3], &PUT[3..]],
            &[&PUT[..5], &PUT[5..]],
            &[PUT, PUT, PUT],
            &[b"\x01\0\0\0\x03\x0a\x01k"],
            &[b"\0\0\0\0\x03\x0a\x02k"],
        ];
        for chunks in bodies {
            let body = read_put(chunks, Body::empty()).unwrap_err();
            assert_eq!(body.collect().now_or_never().unwrap().unwrap().to_bytes(), chunks.concat());
        }
    }

    #[test]
    fn an_error_after_the_message_is_kept() {
        let failing = prepend(vec![Err(Status::deadline_exceeded("slow"))], Body::empty());
        let body = read_put(&[PUT], failing).unwrap_err();
        let error = body.collect().now_or_never().unwrap().unwrap_err();
        assert_eq!((error.code(), error.message()), (tonic::Code::DeadlineExceeded, "slow"));
    }
}
