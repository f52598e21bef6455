//! Copies the messages of a call into the transcript as they pass, without changing or delaying them.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use http::{HeaderMap, Request, Response};
use http_body::{Frame, SizeHint};
use mettle_platform::BoxFuture;
use mettle_platform::transport::{PREFIX_BYTES, is_grpc};
use mettle_world::host::{ClientNumber, Host};
use mettle_world::member::Member;
use prost_reflect::DynamicMessage;
use tonic::body::Body;
use tonic::{Code, Status};

use super::{Entry, Writer};
use crate::show::{DESCRIPTORS, Show as _, fields};

/// Of a longer message, only the size is kept.
const MESSAGE_BYTES_MAX: usize = 8 << 10;

type Called = BoxFuture<'static, Result<Response<Body>, Status>>;

/// The two ends of the calls to record.
#[derive(Clone)]
pub(crate) struct Connection {
    pub(crate) writer: Writer,
    pub(crate) from: String,
    pub(crate) to: Host,
}

struct Call {
    number: u64,
    from: String,
    to: Host,
    path: String,
}

pub(super) struct Message {
    call: Arc<Call>,
    is_request: bool,
    content: Content,
}

enum Content {
    Encoded(Vec<u8>),
    Text(String),
}

impl Connection {
    /// Makes a call through `send`, and records it.
    pub(crate) fn call(
        &self,
        request: Request<Body>,
        send: impl FnOnce(Request<Body>) -> Called,
    ) -> Called {
        let number = {
            let calls = &mut self.writer.transcript.state().calls;
            *calls += 1;
            *calls
        };
        let path = request.uri().path().to_owned();
        let call = Arc::new(Call { number, from: self.from.clone(), to: self.to, path });
        let [requests, responses] = [true, false].map(|is_request| Direction {
            writer: self.writer.clone(),
            call: call.clone(),
            is_request,
            partial: Vec::new(),
            skipped_bytes: 0,
        });
        let is_page = !is_grpc(request.headers());
        let called = if is_page {
            requests.add(Content::Text(request.method().to_string()));
            send(request)
        } else {
            send(request.map(|body| Body::new(Copied(body, requests))))
        };
        Box::pin(async move {
            let response = called.await.inspect_err(|status| responses.fail(status))?;
            if is_page {
                responses.add(Content::Text(response.status().to_string()));
                return Ok(response);
            }
            responses.end(response.headers());
            Ok(response.map(|body| Body::new(Copied(body, responses))))
        })
    }
}

/// The requests or the responses of a call.
struct Direction {
    writer: Writer,
    call: Arc<Call>,
    is_request: bool,
    /// The start of the next message, with its prefix.
    partial: Vec<u8>,
    /// What is left of a message that is too long to keep.
    skipped_bytes: usize,
}

impl Direction {
    fn add(&self, content: Content) {
        let (call, is_request) = (self.call.clone(), self.is_request);
        self.writer.add(Entry::Message(Message { call, is_request, content }));
    }

    fn fail(&self, status: &Status) {
        self.add(Content::Text(format!("fails with {}", status.show())));
    }

    fn end(&self, headers: &HeaderMap) {
        if let Some(status) = Status::from_header_map(headers).filter(|it| it.code() != Code::Ok) {
            self.fail(&status);
        }
    }

    fn read(&mut self, data: &[u8]) {
        self.partial.extend_from_slice(data);
        loop {
            let skipped = self.skipped_bytes.min(self.partial.len());
            self.partial.drain(..skipped);
            self.skipped_bytes -= skipped;
            let Some(mut prefix) = self.partial.get(1..PREFIX_BYTES) else { return };
            let length = prefix.get_u32() as usize;
            self.add(match self.partial.get(PREFIX_BYTES..PREFIX_BYTES + length) {
                _ if length > MESSAGE_BYTES_MAX => {
                    Content::Text(format!("a message of {length} B"))
                }
                Some(message) => Content::Encoded(message.to_vec()),
                None => return,
            });
            self.skipped_bytes = PREFIX_BYTES + length;
        }
    }
}

struct Copied(Body, Direction);

impl http_body::Body for Copied {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Copied(body, direction) = self.get_mut();
        let frame = ready!(Pin::new(body).poll_frame(cx));
        match &frame {
            Some(Ok(frame)) => {
                frame.data_ref().into_iter().for_each(|it| direction.read(it));
                frame.trailers_ref().into_iter().for_each(|it| direction.end(it));
            }
            Some(Err(status)) => direction.fail(status),
            None => {}
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.0.size_hint()
    }
}

impl Message {
    pub(super) fn member(&self) -> Option<Member> {
        self.call.to.member()
    }

    pub(super) fn is_request(&self) -> bool {
        self.is_request
    }

    pub(super) fn is_from_proxy(&self) -> bool {
        self.call.from == ClientNumber::PROXY.to_string()
    }

    fn decoded(&self, encoded: &[u8]) -> Option<DynamicMessage> {
        let (service, name) = self.call.path.strip_prefix('/')?.split_once('/')?;
        let method =
            DESCRIPTORS.get_service_by_name(service)?.methods().find(|it| it.name() == name)?;
        DynamicMessage::decode(
            if self.is_request { method.input() } else { method.output() },
            encoded,
        )
        .ok()
    }
}

/// Formats a message as `tester→proxy call 7 Range key=a serializable`.
impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Call { number, from, to, path } = &*self.call;
        let method = path.rsplit_once('/').filter(|it| !it.0.is_empty()).map_or(&**path, |it| it.1);
        let content = match &self.content {
            Content::Text(text) => text.clone(),
            Content::Encoded(bytes) => {
                self.decoded(bytes).map_or_else(|| format!("{} B", bytes.len()), |it| fields(&it))
            }
        };
        let arrow = if self.is_request { '→' } else { '←' };
        f.write_str(format!("{from}{arrow}{to} call {number} {method} {content}").trim_end())
    }
}

#[cfg(test)]
mod tests {
    use futures_util::{FutureExt as _, stream};
    use http_body_util::{BodyExt as _, StreamBody};
    use mettle_api::etcdserverpb as pb;
    use prost::Message as _;

    use super::*;

    #[test]
    fn a_call_is_recorded_and_passes_unchanged() {
        let put = |bytes| {
            let put = pb::PutRequest {
                key: "a".into(),
                value: vec![b'v'; bytes].into(),
                ..Default::default()
            };
            [&[0][..], &(put.encoded_len() as u32).to_be_bytes(), &put.encode_to_vec()].concat()
        };
        let sent = [put(1), put(9000), put(2)].concat();
        let frames: Vec<_> = sent
            .chunks(7)
            .map(|it| Ok::<_, Status>(Frame::data(Bytes::from(it.to_vec()))))
            .collect();
        let request =
            Request::post("/etcdserverpb.KV/Put").header("content-type", "application/grpc");
        let request = request.body(Body::new(StreamBody::new(stream::iter(frames)))).unwrap();
        let writer = super::super::tests::writer();
        let (transcript, to) = (writer.transcript.clone(), Host::Client(ClientNumber::PROXY));
        let called =
            Connection { writer, from: "tester".to_owned(), to }.call(request, |request| {
                Box::pin(async move {
                    assert_eq!(request.into_body().collect().await?.to_bytes(), sent);
                    Ok(Status::unavailable("no leader").into_http())
                })
            });
        assert!(called.now_or_never().unwrap().is_ok());
        let lines: Vec<_> = transcript.annotations().into_iter().map(|it| it.text).collect();
        let expected = [
            "tester→proxy call 1 Put key=a value=v",
            "tester→proxy call 1 Put a message of 9006 B",
            "tester→proxy call 1 Put key=a value=vv",
            "tester←proxy call 1 Put fails with Unavailable \"no leader\"",
        ];
        assert_eq!(lines, expected);
    }
}
