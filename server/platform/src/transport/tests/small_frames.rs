//! Bursts of small DATA frames, far beyond h2's budget for unread frames.

use std::convert::Infallible;

use bytes::Bytes;
use h2::SendStream;
use h2::client::{ResponseFuture, SendRequest};
use tokio::sync::watch;
use tonic::body::Body;
use tower_service::Service;

use super::*;

const FRAMES: usize = 20_000;

/// Echoes the request body. At `/stalled` the body is not read until the gate opens.
#[derive(Clone)]
struct Echo(watch::Receiver<bool>);

impl Service<http::Request<Body>> for Echo {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<http::Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let mut gate = self.0.clone();
        Box::pin(async move {
            if request.uri().path() == "/stalled" {
                gate.changed().await.unwrap();
            }
            Ok(http::Response::new(request.into_body()))
        })
    }
}

/// Starts an [`Echo`] server. Returns a client and the sender that opens the gate.
async fn connect(world: &World) -> (SendRequest<Bytes>, watch::Sender<bool>) {
    let listener = world.pipes.listen(server()).await.unwrap();
    let (gate, is_open) = watch::channel(false);
    tokio::spawn(serve(listener, Echo(is_open), world.clock.clone(), Settings::peer()));
    let stream = world.pipes.connect(server()).await.unwrap();
    // The client's own budget for small frames grows with its window.
    let mut builder = h2::client::Builder::new();
    builder.initial_connection_window_size(1 << 30);
    let (client, connection) = builder.handshake::<_, Bytes>(stream).await.unwrap();
    tokio::spawn(connection);
    settle().await;
    (client, gate)
}

async fn open(client: &SendRequest<Bytes>, path: &str) -> (ResponseFuture, SendStream<Bytes>) {
    let request = http::Request::post(format!("http://member{path}")).body(()).unwrap();
    client.clone().ready().await.unwrap().send_request(request, false).unwrap()
}

/// Reads `count` bytes of a response, which need not end.
async fn read(response: ResponseFuture, count: usize) -> Vec<u8> {
    let (mut body, mut bytes) = (response.await.unwrap().into_body(), Vec::new());
    while bytes.len() < count {
        let data = body.data().await.unwrap().unwrap();
        body.flow_control().release_capacity(data.len()).unwrap();
        bytes.extend_from_slice(&data);
    }
    bytes
}

#[tokio::test]
async fn a_stalled_stream_takes_a_burst_and_blocks_no_other_stream() {
    let world = World::new();
    let (client, gate) = connect(&world).await;
    let (stalled, mut burst) = open(&client, "/stalled").await;
    let mut sent = Vec::new();
    for number in 0..FRAMES {
        // Interleave occasional full-size frames, which must not overtake the small frames.
        let length = if number % 5000 == 4000 { 16 << 10 } else { 7 };
        let message = vec![number as u8; length];
        sent.extend_from_slice(&message);
        burst.send_data(message.into(), false).unwrap();
        // The second half trickles in.
        if number > FRAMES / 2 {
            tokio::task::yield_now().await;
        }
    }
    settle().await;
    let (response, mut other) = open(&client, "/").await;
    other.send_data(Bytes::from_static(b"ping"), false).unwrap();
    assert_eq!(read(response, 4).await, b"ping");
    gate.send_replace(true);
    let echoed = read(stalled, sent.len()).await;
    assert!(echoed == sent, "the echoed bytes differ from the bytes sent");
}

#[tokio::test]
async fn thousands_of_stalled_streams_take_a_small_frame_each() {
    let world = World::new();
    let (client, gate) = connect(&world).await;
    let mut calls = Vec::new();
    for _ in 0..5000 {
        let (response, mut body) = open(&client, "/stalled").await;
        body.send_data(Bytes::from_static(b"x"), false).unwrap();
        calls.push((response, body));
    }
    settle().await;
    gate.send_replace(true);
    for (response, _body) in calls {
        assert_eq!(read(response, 1).await, b"x");
    }
}
