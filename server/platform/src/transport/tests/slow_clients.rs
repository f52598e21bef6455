//! Tests of the read timeout for slowly sent requests.

use std::convert::Infallible;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use tonic::body::Body;
use tower_service::Service;

use super::*;
use crate::transport::SlowClients;

const TIMEOUT: Duration = Duration::from_secs(30);

/// A service that responds once it has read the whole request, or with the read error.
#[derive(Clone)]
struct Reader;

impl Service<http::Request<Body>> for Reader {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = crate::BoxFuture<'static, Result<http::Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        Box::pin(async move {
            let read = request.into_body().collect().await;
            Ok(read.map_or_else(Status::into_http, |_| http::Response::default()))
        })
    }
}

#[tokio::test]
async fn a_full_chunk_restarts_the_timeout_and_a_byte_does_not() {
    let world = World::new();
    let listener = world.pipes.listen(server()).await.unwrap();
    let slow_clients = Some(SlowClients { patience: TIMEOUT, streams: &[] });
    let settings = Settings { slow_clients, ..Settings::client_api() };
    let _server = tokio::spawn(serve(listener, Reader, world.clock.clone(), settings));
    let (mut client, connection) = world.client().await;
    let question = http::Request::post("http://member/").body(()).unwrap();
    let (answer, mut request) = client.send_request(question, false).unwrap();
    let answer = tokio::spawn(answer);
    for bytes in [64 << 10, 64 << 10, 64 << 10, 1] {
        settle().await;
        world.still.advance(TIMEOUT * 2 / 3);
        request.send_data(Bytes::from(vec![7; bytes]), false).unwrap();
        settle().await;
        assert!(!answer.is_finished());
    }
    world.still.advance(TIMEOUT * 2 / 3);
    settle().await;
    assert!(answer.is_finished());
    let refusal = Status::from_header_map(answer.await.unwrap().unwrap().headers()).unwrap();
    assert_eq!(refusal.code(), tonic::Code::DeadlineExceeded);
    assert!(!connection.is_finished(), "the connection must stay open for other calls");
}
