//! Converts the gateway's JSON requests to gRPC messages.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{BufMut as _, Bytes, BytesMut};
use http_body::Frame;
use mettle_core::platform::Disk;
use prost::Message as _;
use prost_reflect::{
    DeserializeOptions, DynamicMessage, Kind, MessageDescriptor, MethodDescriptor,
};
use serde_json::Value;
use tonic::Status;
use tonic::body::Body;

use super::GatewayLimits;
use super::converter::Converter;
use super::scanner::Scanner;
use crate::api::ProtocolError;

/// Maximum levels of a transaction. The JSON parser's own limit would admit one more if it is empty.
const TXN_LEVELS_MAX: usize = 42;

/// A gRPC request body that yields one message for each JSON value in the HTTP body.
pub(super) struct Requests {
    body: Body,
    input: MessageDescriptor,
    /// Whether the method accepts multiple request messages.
    is_stream: bool,
    limits: GatewayLimits,
    /// Buffered JSON of the next message.
    json: BytesMut,
    scanner: Scanner,
    converter: Converter<Result<Bytes, Status>>,
    messages: usize,
    is_over: bool,
    /// Bytes discarded from an oversized request. The error is returned at its end, or after [`DISCARDED_MAX`] bytes.
    discarded: usize,
}

/// Maximum bytes drained from an oversized request. A client that is cut off while sending would miss the error.
const DISCARDED_MAX: usize = 64 << 20;

impl Requests {
    pub(super) fn new(
        body: Body,
        method: &MethodDescriptor,
        limits: GatewayLimits,
        disk: Arc<dyn Disk>,
    ) -> Requests {
        Requests {
            body,
            input: method.input(),
            is_stream: method.is_client_streaming(),
            limits,
            json: BytesMut::new(),
            scanner: Scanner::default(),
            converter: Converter::new(disk),
            messages: 0,
            is_over: false,
            discarded: 0,
        }
    }

    fn too_large(&self) -> Status {
        ProtocolError::LongJson { bytes_max: self.limits.bytes }.into()
    }

    /// Returns the JSON of the next message, once the message or the body has ended.
    fn next_json(&mut self) -> Result<Option<Bytes>, Status> {
        let end = match self.scanner.find_end(&self.json) {
            Some(end) => end,
            None if !self.is_over => return Ok(None),
            // The JSON is incomplete; let the parser report the error.
            None if self.scanner.values() > 0 => self.json.len(),
            None => {
                // An empty body means a message with no fields set.
                let is_empty = !self.is_stream && self.messages == 0;
                return Ok(is_empty.then(|| Bytes::from_static(b"{}")));
            }
        };
        let json = self.json.split_to(end).freeze();
        let values_max = self.limits.values;
        if std::mem::take(&mut self.scanner).values() > values_max {
            return Err(invalid(format!("the request has more than {values_max} JSON values")));
        }
        Ok(Some(json))
    }

    fn receive(&mut self, data: &[u8]) -> Result<(), Status> {
        if self.discarded == 0 && self.json.len() + data.len() <= self.limits.bytes {
            self.json.extend_from_slice(data);
            return Ok(());
        }
        (self.json, self.scanner) = (BytesMut::new(), Scanner::default());
        self.discarded += data.len();
        if self.discarded > DISCARDED_MAX { Err(self.too_large()) } else { Ok(()) }
    }
}

/// Converts JSON to an uncompressed, length-prefixed gRPC message.
fn convert(json: &[u8], input: MessageDescriptor, bytes_max: usize) -> Result<Bytes, Status> {
    let mut value: Value = serde_json::from_slice(json).map_err(invalid)?;
    prepare(&mut value, &input, 0)?;
    // The library's error quotes the offending value.
    let is_secret = input.get_field_by_name("password").is_some();
    let options = DeserializeOptions::new().deny_unknown_fields(false);
    let message =
        DynamicMessage::deserialize_with_options(input, value, &options).map_err(|error| {
            if is_secret { invalid("a field has the wrong type") } else { invalid(error) }
        })?;
    if message.encoded_len() > bytes_max {
        let sizes = format!("{} vs. {bytes_max}", message.encoded_len());
        return Err(Status::resource_exhausted(format!(
            "grpc: received message larger than max ({sizes})"
        )));
    }
    let mut framed = BytesMut::new();
    framed.put_u8(0);
    framed.put_u32(message.encoded_len() as u32);
    message.encode(&mut framed).expect("writing to a growable buffer cannot fail");
    Ok(framed.freeze())
}

/// Adjusts a JSON value where prost-reflect differs from etcd. Removes line breaks from base64, as Go does. Rejects
/// unknown enum names, which prost-reflect would drop like unknown fields, leaving the enum's default value.
/// `outer` is the number of transactions around the value.
fn prepare(value: &mut Value, of: &MessageDescriptor, outer: usize) -> Result<(), Status> {
    let Value::Object(fields) = value else { return Ok(()) };
    let levels = outer + usize::from(of.name() == "TxnRequest");
    if levels > TXN_LEVELS_MAX {
        return Err(invalid(format!("a transaction has more than {TXN_LEVELS_MAX} levels")));
    }
    for (name, value) in fields {
        let field = of.get_field_by_json_name(name).or_else(|| of.get_field_by_name(name));
        let Some(field) = field else { continue };
        let values = match value {
            Value::Array(values) => &mut values[..],
            value => std::slice::from_mut(value),
        };
        for value in values {
            match (field.kind(), value) {
                (Kind::Message(inner), value) => prepare(value, &inner, levels)?,
                (Kind::Bytes, Value::String(text)) => {
                    text.retain(|char| !matches!(char, '\r' | '\n'));
                }
                (Kind::Enum(kind), Value::String(text))
                    if kind.get_value_by_name(text.as_str()).is_none() =>
                {
                    let kind = kind.full_name();
                    return Err(invalid(format!("unknown value \"{text:.64}\" for enum {kind}")));
                }
                _ => {}
            }
        }
    }
    Ok(())
}

fn invalid(cause: impl ToString) -> Status {
    ProtocolError::NoJson(cause.to_string()).into()
}

impl http_body::Body for Requests {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        loop {
            if let Some(message) = ready!(this.converter.poll_result(cx)) {
                return Poll::Ready(Some(message.map(Frame::data)));
            }
            if !this.is_stream && this.messages == 1 {
                return Poll::Ready(None);
            }
            if let Some(json) = this.next_json()? {
                let (input, bytes_max) = (this.input.clone(), this.limits.message_bytes);
                this.messages += 1;
                this.converter.start(json.len(), move || convert(&json, input, bytes_max));
                continue;
            }
            if this.is_over {
                return Poll::Ready(None);
            }
            let Poll::Ready(frame) = Pin::new(&mut this.body).poll_frame(cx) else {
                this.converter.pause();
                return Poll::Pending;
            };
            match frame {
                Some(frame) => {
                    if let Ok(data) = frame?.into_data() {
                        this.receive(&data)?;
                    }
                }
                None if this.discarded > 0 => return Poll::Ready(Some(Err(this.too_large()))),
                None => this.is_over = true,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::gateway::descriptors;

    #[test]
    fn an_empty_transaction_counts_as_a_level() {
        let txn = descriptors().get_message_by_name("etcdserverpb.TxnRequest").unwrap();
        let is_accepted = |levels: usize| {
            let open = r#"{"success":[{"request_txn":"#.repeat(levels - 1);
            let json = format!("{open}{{}}{}", "}]}".repeat(levels - 1));
            convert(json.as_bytes(), txn.clone(), usize::MAX).is_ok()
        };
        assert_eq!([42, 43].map(is_accepted), [true, false]);
    }
}
