//! Clients that take nothing, take their words back, or are many.

use std::convert::Infallible;
use std::future::{Ready, ready};

use bytes::Bytes;
use h2::client::SendRequest;
use http_body_util::Full;
use tokio::io::DuplexStream;
use tonic::body::Body;
use tower_service::Service;

use super::*;

const LARGE: usize = 1 << 20;
/// A client of HTTP/2 that asks for nothing else is sent so many frames before it has to say that it took them.
const FRAMES: usize = 4;
const PATIENCE: Duration = Duration::from_secs(5);

/// Gives a large answer.
#[derive(Clone)]
struct Large;

impl Service<http::Request<Body>> for Large {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = Ready<Result<http::Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: http::Request<Body>) -> Self::Future {
        let body = Body::new(Full::new(Bytes::from(vec![7; LARGE])));
        let mut response = http::Response::new(body);
        response.extensions_mut().insert(Patience(PATIENCE));
        ready(Ok(response))
    }
}

impl World {
    async fn serve_large(&self, max_connections: usize) -> JoinHandle<()> {
        let listener = self.pipes.listen(server()).await.unwrap();
        let settings = Settings { max_connections, ..Settings::client_api() };
        tokio::spawn(serve(listener, Large, self.clock.clone(), settings))
    }

    /// A client, and the end of its connection.
    pub(super) async fn client(&self) -> (SendRequest<Bytes>, JoinHandle<()>) {
        let (near, far): (DuplexStream, _) = tokio::io::duplex(64 << 10);
        assert!(self.pipes.listeners.lock().unwrap()[&server()].send(far).is_ok());
        let (client, connection) = h2::client::handshake(near).await.unwrap();
        (client, tokio::spawn(async move { drop(connection.await) }))
    }
}

fn question() -> http::Request<()> {
    http::Request::get("http://member/").body(()).unwrap()
}

#[tokio::test]
async fn who_takes_nothing_of_a_large_answer_is_disconnected() {
    let world = World::new();
    let _server = world.serve_large(usize::MAX).await;
    let (mut client, connection) = world.client().await;
    let (answer, _) = client.send_request(question(), true).unwrap();
    let mut body = answer.await.unwrap().into_body();
    settle().await;
    // Whoever takes a little now and then may go on.
    for _ in 0..3 {
        world.still.advance(PATIENCE * 9 / 10);
        settle().await;
        for _ in 0..FRAMES {
            let frame = body.data().await.unwrap().unwrap();
            body.flow_control().release_capacity(frame.len()).unwrap();
        }
        settle().await;
    }
    assert!(!connection.is_finished());
    // A server that was paused looks twice.
    for _ in 0..2 {
        world.still.advance(PATIENCE);
        settle().await;
    }
    assert!(connection.is_finished());
}

#[tokio::test]
async fn who_gives_up_many_calls_at_once_keeps_the_connection() {
    let world = World::new();
    let _server = world.serve_large(usize::MAX).await;
    let (mut client, connection) = world.client().await;
    settle().await;
    for _ in 0..500 {
        let (_answer, mut request) = client.send_request(question(), false).unwrap();
        request.send_reset(h2::Reason::CANCEL);
    }
    settle().await;
    let (answer, _) = client.send_request(question(), true).unwrap();
    assert!(answer.await.unwrap().status().is_success());
    assert!(!connection.is_finished());
}

#[tokio::test]
async fn a_connection_too_many_waits_for_the_end_of_another() {
    let world = World::new();
    let _server = world.serve_large(1).await;
    let (mut first, connection) = world.client().await;
    drop(first.send_request(question(), true).unwrap().0.await.unwrap());
    let (mut second, _connection) = world.client().await;
    let (answer, _) = second.send_request(question(), true).unwrap();
    let answer = tokio::spawn(answer);
    settle().await;
    assert!(!answer.is_finished());
    drop(first);
    connection.await.unwrap();
    assert!(answer.await.unwrap().unwrap().status().is_success());
}
