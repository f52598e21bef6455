//! Graceful shutdown tests, using a manually advanced clock.

use std::convert::Infallible;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tonic::body::Body;
use tower_service::Service;

use super::*;

const TIMEOUT: Duration = Duration::from_secs(1);
/// The drain's poll interval.
const STEP: Duration = Duration::from_millis(10);

/// Responds with the size of the request body, once that body has ended.
#[derive(Clone)]
struct BodySize;

impl Service<http::Request<Body>> for BodySize {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<http::Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        Box::pin(async move {
            let body = request.into_body().collect().await;
            let size = body.map_or(0, |body| body.to_bytes().len());
            Ok(http::Response::new(Body::new(size.to_string())))
        })
    }
}

impl World {
    async fn serve_body_sizes(&self) -> Drain {
        let listener = self.pipes.listen(server()).await.unwrap();
        let drain = Drain::new(|path| path == "/endless");
        let (clock, settings) = (self.clock.clone(), Settings::client_api());
        tokio::spawn(serve_with_drain(listener, BodySize, clock, settings, drain.clone()));
        drain
    }

    async fn start_drain(&self, drain: Drain) -> JoinHandle<()> {
        settle().await;
        let clock = self.clock.clone();
        let draining = tokio::spawn(async move { drain.run(&*clock, TIMEOUT).await });
        settle().await;
        draining
    }

    async fn step(&self, steps: u32) {
        for _ in 0..steps {
            self.still.advance(STEP);
            settle().await;
        }
    }
}

fn post(path: &str) -> http::Request<()> {
    http::Request::post(format!("http://member{path}")).body(()).unwrap()
}

#[tokio::test]
async fn drain_sends_goaway_and_waits_for_a_call_in_flight() {
    let world = World::new();
    let drain = world.serve_body_sizes().await;
    let (mut client, _connection) = world.client().await;
    let (response, mut body) = client.send_request(post("/"), false).unwrap();
    let draining = world.start_drain(drain).await;
    assert!(world.pipes.connect(server()).await.is_err(), "the listener is closed");
    assert!(client.send_request(post("/"), true).unwrap_err().is_go_away());
    world.step(20).await;
    assert!(!draining.is_finished());
    body.send_data(Bytes::from_static(b"abc"), true).unwrap();
    assert_eq!(response.await.unwrap().into_body().data().await.unwrap().unwrap(), "3");
    world.step(11).await;
    assert!(draining.is_finished());
}

#[tokio::test]
async fn drain_finishes_an_http1_request_and_closes() {
    let world = World::new();
    let drain = world.serve_body_sizes().await;
    let mut client = world.pipes.connect(server()).await.unwrap();
    client
        .write_all(b"POST / HTTP/1.1\r\nhost: member\r\ncontent-length: 4\r\n\r\nab")
        .await
        .unwrap();
    let draining = world.start_drain(drain).await;
    world.step(20).await;
    assert!(!draining.is_finished());
    client.write_all(b"cd").await.unwrap();
    let mut response = String::new();
    client.read_to_string(&mut response).await.unwrap();
    assert!(response.starts_with("HTTP/1.1 200") && response.ends_with('4'), "{response}");
    world.step(2).await;
    assert!(draining.is_finished());
}

#[tokio::test]
async fn drain_ignores_endless_calls_and_dead_clients() {
    let world = World::new();
    let drain = world.serve_body_sizes().await;
    let (mut client, _connection) = world.client().await;
    let _endless = client.send_request(post("/endless"), false).unwrap();
    let mut dead = world.pipes.connect(server()).await.unwrap();
    dead.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
    let draining = world.start_drain(drain).await;
    world.step(10).await;
    assert!(draining.is_finished());
}

#[tokio::test]
async fn drain_ends_at_its_timeout() {
    let world = World::new();
    let drain = world.serve_body_sizes().await;
    let (mut client, _connection) = world.client().await;
    let _stuck = client.send_request(post("/"), false).unwrap();
    let draining = world.start_drain(drain).await;
    world.still.advance(TIMEOUT);
    draining.await.unwrap();
}
