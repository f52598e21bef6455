//! Reads a response frame by frame through a small flow control window, so that even a short one waits for the client.

use std::convert::Infallible;
use std::net::SocketAddr;

use futures_util::stream::{self, StreamExt as _};
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use mettle_platform::transport::{Channel, PREFIX_BYTES, Settings};
use mettle_world::host::Host;
use mettle_world::member::Member;
use prost::Message;
use tonic::body::Body;
use tonic::codegen::Service as _;
use tonic::{Code, Status};

use super::transport::{next_message, prefixed};
use super::{CLIENT_PORT, Client, ClientEnv, connection, raw};

/// A client vanishes after this many frames at the latest, which bounds the cost of a call.
const FRAMES_MAX: u64 = 150;

/// How a client reads one response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reading {
    pub(crate) member: Member,
    pub(crate) window_bytes: u32,
    /// The number of frames after which the client stalls.
    pub(crate) frames: u64,
    pub(crate) stall_ns: u64,
    /// Whether the client drops its connection after the stall.
    pub(crate) vanishes: bool,
    pub(crate) deadline_ns: u64,
}

impl Client {
    /// Calls `method` on a new connection, without recording it. Returns `None` unless the server ended the call
    /// successfully, and an error if the body then is not a sequence of messages.
    pub(crate) async fn read_slowly<R: Message + Default>(
        &self,
        method: &str,
        requests: &[impl Message],
        reading: Reading,
    ) -> Option<Result<Vec<R>, String>> {
        let ClientEnv { net, clock, election_ms, .. } = self.place.clone();
        let settings = Settings {
            stream_window_bytes: reading.window_bytes,
            ..connection::settings(election_ms)
        };
        let to = SocketAddr::new(Host::Member(reading.member).ip(), CLIENT_PORT);
        let mut channel = Channel::new(net, clock, to, settings);
        let sent: bytes::Bytes =
            requests.iter().flat_map(|it| prefixed(false, &it.encode_to_vec())).collect();
        let sent = stream::iter([Ok::<_, Infallible>(Frame::data(sent))]);
        // A client that vanishes does not end its stream of requests first.
        let rest = stream::pending().take(usize::from(reading.vanishes && requests.len() > 1));
        let request = raw::grpc(
            &format!("/etcdserverpb.{method}"),
            None,
            Body::new(StreamBody::new(sent.chain(rest))),
        );
        let call = async {
            let (mut body, mut received) =
                (channel.call(request).await.ok()?.into_body(), Vec::new());
            for number in 0..FRAMES_MAX {
                if number == reading.frames {
                    self.pause(reading.stall_ns).await;
                    if reading.vanishes {
                        break;
                    }
                }
                let frame = body.frame().await?.ok()?;
                if let Some(trailers) = frame.trailers_ref() {
                    return (Status::from_header_map(trailers)?.code() == Code::Ok)
                        .then(|| messages(&received));
                }
                received.extend_from_slice(frame.data_ref()?);
            }
            None
        };
        self.within(reading.deadline_ns, call).await?
    }
}

fn messages<R: Message + Default>(mut body: &[u8]) -> Result<Vec<R>, String> {
    let mut all = Vec::new();
    while !body.is_empty() {
        let (message, rest) =
            body.split_at(next_message(body).ok_or("the body ends inside a message")?);
        all.push(R::decode(&message[PREFIX_BYTES..]).map_err(|error| error.to_string())?);
        body = rest;
    }
    Ok(all)
}
