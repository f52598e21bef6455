//! JSON values in, gRPC messages out.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{BufMut as _, Bytes, BytesMut};
use http_body::Frame;
use prost::Message as _;
use prost_reflect::{
    DeserializeOptions, DynamicMessage, Kind, MessageDescriptor, MethodDescriptor,
};
use tonic::Status;
use tonic::body::Body;

use crate::api::Unfit;

/// The body of a call: each JSON value that came is a message.
pub(super) struct Requests {
    body: Body,
    input: MessageDescriptor,
    /// Several may come.
    is_stream: bool,
    /// A value has no more bytes.
    bytes_max: usize,
    /// What has come of the next value.
    json: BytesMut,
    /// Something came that may end a value. Reading a large one again with each piece would take as long as
    /// the square of its size.
    may_end: bool,
    values: usize,
    is_over: bool,
    /// What came of a request that is too large. The client hears of that once it has said all, unless it goes on for
    /// too long.
    discarded: usize,
}

/// So much of a request that is refused is read: whoever is cut off while it speaks does not hear the refusal.
const DISCARDED_MAX: usize = 64 << 20;

impl Requests {
    pub(super) fn new(body: Body, method: &MethodDescriptor, bytes_max: usize) -> Requests {
        Requests {
            body,
            input: method.input(),
            is_stream: method.is_client_streaming(),
            bytes_max,
            json: BytesMut::new(),
            may_end: false,
            values: 0,
            is_over: false,
            discarded: 0,
        }
    }

    fn too_large(&self) -> Status {
        Unfit::LongJson { bytes_max: self.bytes_max }.into()
    }

    /// The next message, if all of it has come.
    fn next(&mut self) -> Result<Option<Bytes>, Status> {
        if !self.may_end && !self.is_over {
            return Ok(None);
        }
        let mut values = serde_json::Deserializer::from_slice(&self.json).into_iter();
        let mut value: serde_json::Value = match values.next() {
            None => return Ok(None),
            Some(Err(cause)) if cause.is_eof() && !self.is_over => return Ok(None),
            Some(value) => value.map_err(wrong)?,
        };
        let taken = values.byte_offset();
        let options = DeserializeOptions::new().deny_unknown_fields(false);
        let input = self.input.clone();
        join_base64(&mut value, &input);
        let message =
            DynamicMessage::deserialize_with_options(input, value, &options).map_err(wrong)?;
        let _ = self.json.split_to(taken);
        Ok(Some(self.framed(&message)))
    }

    /// A message as gRPC has it: not compressed, its length, its bytes.
    fn framed(&mut self, message: &DynamicMessage) -> Bytes {
        self.values += 1;
        let mut framed = BytesMut::new();
        framed.put_u8(0);
        framed.put_u32(message.encoded_len() as u32);
        message.encode(&mut framed).expect("a buffer grows");
        framed.freeze()
    }
}

/// Takes the ends of lines out of bytes: `base64` writes some, and Go reads on.
fn join_base64(value: &mut serde_json::Value, of: &MessageDescriptor) {
    let serde_json::Value::Object(fields) = value else { return };
    for (name, value) in fields {
        let field = of.get_field_by_json_name(name).or_else(|| of.get_field_by_name(name));
        let Some(field) = field else { continue };
        let values = match value {
            serde_json::Value::Array(values) => &mut values[..],
            value => std::slice::from_mut(value),
        };
        for value in values {
            match (field.kind(), value) {
                (Kind::Message(inner), value) => join_base64(value, &inner),
                (Kind::Bytes, serde_json::Value::String(text)) => {
                    text.retain(|char| !matches!(char, '\r' | '\n'));
                }
                _ => {}
            }
        }
    }
}

fn wrong(cause: serde_json::Error) -> Status {
    Unfit::NoJson(cause.to_string()).into()
}

impl http_body::Body for Requests {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        loop {
            if !self.is_stream && self.values == 1 {
                return Poll::Ready(None);
            }
            match self.next() {
                Ok(None) => self.may_end = false,
                message => {
                    return Poll::Ready(message.map(|bytes| bytes.map(Frame::data)).transpose());
                }
            }
            if self.is_over {
                // Nothing at all stands for a message without a field.
                let is_empty = !self.is_stream && self.values == 0;
                let empty = DynamicMessage::new(self.input.clone());
                return Poll::Ready(is_empty.then(|| Ok(Frame::data(self.framed(&empty)))));
            }
            match ready!(Pin::new(&mut self.body).poll_frame(cx)) {
                Some(frame) => {
                    if let Ok(data) = frame?.into_data() {
                        if self.discarded > 0 || self.json.len() + data.len() > self.bytes_max {
                            self.discarded += data.len();
                            if self.discarded > DISCARDED_MAX {
                                return Poll::Ready(Some(Err(self.too_large())));
                            }
                            (self.json, self.may_end) = (BytesMut::new(), false);
                            continue;
                        }
                        self.may_end |= data.contains(&b'}');
                        self.json.extend_from_slice(&data);
                    }
                }
                None if self.discarded > 0 => return Poll::Ready(Some(Err(self.too_large()))),
                None => self.is_over = true,
            }
        }
    }
}
