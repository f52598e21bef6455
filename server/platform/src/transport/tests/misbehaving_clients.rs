//! Tests of clients that stop reading, cancel many calls, or exceed the connection limit.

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
/// The number of full frames that fit in the default HTTP/2 flow control window.
const FRAMES: usize = 4;
const TIMEOUT: Duration = Duration::from_secs(5);

/// A service that returns a large response.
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
        response.extensions_mut().insert(SendTimeout(TIMEOUT));
        ready(Ok(response))
    }
}

impl World {
    async fn serve_large(&self, max_connections: usize) -> JoinHandle<()> {
        let listener = self.pipes.listen(server()).await.unwrap();
        let settings = Settings { max_connections, ..Settings::client_api() };
        tokio::spawn(serve(listener, Large, self.clock.clone(), settings))
    }

    /// Connects a client. The returned task finishes when the connection closes.
    pub(super) async fn client(&self) -> (SendRequest<Bytes>, JoinHandle<()>) {
        let (near, far): (DuplexStream, _) = tokio::io::duplex(64 << 10);
        assert!(self.pipes.listeners.lock().unwrap()[&server()].send(far).is_ok());
        let (client, connection) = h2::client::handshake(near).await.unwrap();
        (client, tokio::spawn(async move { drop(connection.await) }))
    }
}

fn get_request() -> http::Request<()> {
    http::Request::get("http://member/").body(()).unwrap()
}

#[tokio::test]
async fn a_client_that_stops_reading_a_large_response_is_disconnected() {
    let world = World::new();
    let _server = world.serve_large(usize::MAX).await;
    let (mut client, connection) = world.client().await;
    let (answer, _) = client.send_request(get_request(), true).unwrap();
    let mut body = answer.await.unwrap().into_body();
    settle().await;
    // A client that keeps reading, however slowly, stays connected.
    for _ in 0..3 {
        world.still.advance(TIMEOUT * 9 / 10);
        settle().await;
        for _ in 0..FRAMES {
            let frame = body.data().await.unwrap().unwrap();
            body.flow_control().release_capacity(frame.len()).unwrap();
        }
        settle().await;
    }
    assert!(!connection.is_finished());
    // The watchdog checks twice, in case the server was paused.
    for _ in 0..2 {
        world.still.advance(TIMEOUT);
        settle().await;
    }
    assert!(connection.is_finished());
}

#[tokio::test]
async fn cancelling_many_calls_keeps_the_connection_open() {
    let world = World::new();
    let _server = world.serve_large(usize::MAX).await;
    let (mut client, connection) = world.client().await;
    settle().await;
    for _ in 0..500 {
        let (_answer, mut request) = client.send_request(get_request(), false).unwrap();
        request.send_reset(h2::Reason::CANCEL);
    }
    settle().await;
    let (answer, _) = client.send_request(get_request(), true).unwrap();
    assert!(answer.await.unwrap().status().is_success());
    assert!(!connection.is_finished());
}

#[tokio::test]
async fn a_connection_over_the_limit_waits_for_another_to_close() {
    let world = World::new();
    let _server = world.serve_large(1).await;
    let (mut first, connection) = world.client().await;
    drop(first.send_request(get_request(), true).unwrap().0.await.unwrap());
    let (mut second, _connection) = world.client().await;
    let (answer, _) = second.send_request(get_request(), true).unwrap();
    let answer = tokio::spawn(answer);
    settle().await;
    assert!(!answer.is_finished());
    drop(first);
    connection.await.unwrap();
    assert!(answer.await.unwrap().unwrap().status().is_success());
}
