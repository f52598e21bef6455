//! Converts gRPC responses to JSON for the gateway.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes, BytesMut};
use futures_util::future::poll_fn;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use http_body::{Body as _, Frame};
use mettle_core::platform::Disk;
use prost_reflect::{DynamicMessage, MessageDescriptor, MethodDescriptor, SerializeOptions};
use serde_json::json;
use tonic::body::Body;
use tonic::{Code, Status};

use super::converter::Converter;
use crate::api::protocol_error::ProtocolError;
use crate::api::response_budget::written;

/// Length of the gRPC message prefix: a compression flag and a 4-byte length.
const HEAD: usize = 5;

/// Converts a gRPC response to one JSON value or, for a stream, one JSON value per line.
pub(super) async fn answer(
    answered: Response<Body>,
    method: &MethodDescriptor,
    disk: Arc<dyn Disk>,
) -> Response<Body> {
    let (head, body) = answered.into_parts();
    if let Some(status) = refusal(&head.headers) {
        return refused(&status);
    }
    let mut answers = JsonMessages {
        body,
        output: method.output(),
        came: BytesMut::new(),
        converter: Converter::new(disk),
        is_over: false,
    };
    // A stream that fails before its first message gets an ordinary HTTP error response.
    let first = match poll_fn(|cx| answers.poll_next(cx)).await {
        Some(Err(status)) => return refused(&status),
        first => first.transpose().unwrap_or_default(),
    };
    if !method.is_server_streaming() {
        let mut response =
            json_response(StatusCode::OK, Body::new(first.unwrap_or_else(|| "{}".to_owned())));
        *response.extensions_mut() = head.extensions;
        return written(response);
    }
    let mut response = json_response(StatusCode::OK, Body::new(Lines { first, answers }));
    *response.extensions_mut() = head.extensions;
    response
}

fn json_response(code: StatusCode, body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    *response.status_mut() = code;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}

/// Builds the JSON error response for a gRPC status.
fn refused(status: &Status) -> Response<Body> {
    let (message, code) = (json!(status.message()), status.code() as i32);
    let said = format!(r#"{{"error":{message},"code":{code},"message":{message}}}"#);
    json_response(http_code(status.code()), Body::new(said))
}

/// Returns the gRPC status in headers or trailers, unless it is OK.
fn refusal(headers: &HeaderMap) -> Option<Status> {
    Status::from_header_map(headers).filter(|status| status.code() != Code::Ok)
}

/// Maps a gRPC status code to an HTTP status code.
///
/// # Source
/// grpc-gateway `runtime/errors.go`, `HTTPStatusFromCode`.
fn http_code(code: Code) -> StatusCode {
    match code {
        Code::Ok => StatusCode::OK,
        Code::Cancelled => StatusCode::REQUEST_TIMEOUT,
        Code::InvalidArgument | Code::OutOfRange | Code::FailedPrecondition => {
            StatusCode::BAD_REQUEST
        }
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::Unknown | Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

/// Converts a protobuf message to JSON.
fn convert(message: BytesMut, output: MessageDescriptor) -> Result<String, Status> {
    let message = DynamicMessage::decode(output, message)
        .map_err(|cause| Status::from(ProtocolError::NoJsonAnswer(cause.to_string())))?;
    let options = SerializeOptions::new().skip_default_fields(true);
    let mut text = Vec::new();
    let mut serializer = serde_json::Serializer::new(&mut text);
    message
        .serialize_with_options(&mut serializer, &options)
        .expect("a protobuf message serializes to JSON");
    Ok(String::from_utf8(text).expect("JSON is valid UTF-8"))
}

/// Reads the messages of a gRPC response body and converts each to JSON.
struct JsonMessages {
    body: Body,
    output: MessageDescriptor,
    /// Buffered bytes of the next message.
    came: BytesMut,
    converter: Converter<Result<String, Status>>,
    is_over: bool,
}

impl JsonMessages {
    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<String, Status>>> {
        loop {
            if let Some(json) = ready!(self.converter.poll_result(cx)) {
                return Poll::Ready(Some(json));
            }
            if let Some(message) = self.take() {
                let output = self.output.clone();
                self.converter.start(message.len(), move || convert(message, output));
                continue;
            }
            if self.is_over {
                return Poll::Ready(None);
            }
            let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(cx) else {
                self.converter.pause();
                return Poll::Pending;
            };
            let Some(frame) = frame else {
                self.is_over = true;
                continue;
            };
            match frame?.into_data() {
                Ok(data) => self.came.extend_from_slice(&data),
                Err(frame) => {
                    self.is_over = true;
                    if let Some(status) = frame.trailers_ref().and_then(refusal) {
                        return Poll::Ready(Some(Err(status)));
                    }
                }
            }
        }
    }

    /// Removes the next message from the buffer, if it is complete.
    fn take(&mut self) -> Option<BytesMut> {
        let length =
            self.came.get(1..HEAD)?.iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte));
        if self.came.len() < HEAD + length {
            return None;
        }
        self.came.advance(HEAD);
        Some(self.came.split_to(length))
    }
}

/// A streaming response body: one `{"result":…}` per line, and a final `{"error":…}` if the stream fails.
struct Lines {
    first: Option<String>,
    answers: JsonMessages,
}

impl http_body::Body for Lines {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let next = match self.first.take() {
            Some(first) => Some(Ok(first)),
            None => ready!(self.answers.poll_next(cx)),
        };
        Poll::Ready(next.map(|next| {
            let line = match next {
                Ok(json) => format!("{{\"result\":{json}}}\n"),
                Err(status) => format!("{}\n", broken_off(&status)),
            };
            Ok(Frame::data(Bytes::from(line)))
        }))
    }
}

/// Builds the JSON error for a stream that fails after its first message.
fn broken_off(status: &Status) -> serde_json::Value {
    let code = http_code(status.code());
    json!({ "error": {
        "grpc_code": status.code() as i32,
        "http_code": code.as_u16(),
        "message": status.message(),
        "http_status": code.canonical_reason(),
    }})
}
