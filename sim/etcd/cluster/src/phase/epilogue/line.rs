//! A connection for calls outside the history. The one to the member also notices when the cluster is not healthy.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{BufMut as _, Bytes};
use http::{HeaderMap, Request, Response, StatusCode};
use http_body_util::BodyExt as _;
use mettle_api::etcdserverpb::{self as pb, kv_client::KvClient, watch_client::WatchClient};
use mettle_platform::transport::{Channel, Settings};
use mettle_platform::{BoxFuture, Clock, timeout};
use mettle_world::host::{ClientNumber, Host};
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::{Code, Status, Streaming};

use crate::client::{ClientEnv, watch_request};
use crate::context::RunContext;
use crate::transcript::Connection;

#[derive(Clone)]
pub(super) struct Line {
    pub(super) channel: Channel,
    headers: HeaderMap,
    monitor: Option<Arc<Monitor>>,
    recorded: Option<Connection>,
}

struct Monitor {
    clock: Arc<dyn Clock>,
    slow_after: Duration,
    is_disturbed: AtomicBool,
}

/// Returns a message with gRPC's prefix.
pub(super) fn framed(message: &impl prost::Message) -> Bytes {
    let mut bytes = vec![0];
    bytes.put_u32(message.encoded_len() as u32);
    bytes.extend(message.encode_to_vec());
    bytes.into()
}

impl Line {
    /// The window is gRPC's initial one, so that a large response stalls if it is not read.
    pub(super) fn new(env: &ClientEnv, to: Host, port: u16) -> Line {
        let settings = Settings { stream_window_bytes: 65_535, ..Settings::client_api() };
        let channel = Channel::new(
            env.net.clone(),
            env.clock.clone(),
            SocketAddr::new(to.ip(), port),
            settings,
        );
        Line { channel, headers: HeaderMap::new(), monitor: None, recorded: None }
    }

    /// Adds its calls to the transcript, as those of `from`.
    pub(super) fn recorded(self, run: &RunContext, from: ClientNumber) -> Line {
        let to = Host::of(self.channel.to().ip()).expect("it leads to a simulated host");
        let recorded = Connection { writer: run.transcript(), from: from.to_string(), to };
        Line { recorded: Some(recorded), ..self }
    }

    pub(super) fn monitored(self, env: &ClientEnv, slow_after: Duration) -> Line {
        let monitor = Monitor { clock: env.clock.clone(), slow_after, is_disturbed: false.into() };
        Line { monitor: Some(Arc::new(monitor)), ..self }
    }

    /// Returns the same connection, with one more header on each call.
    pub(super) fn with(&self, name: &'static str, value: &str) -> Line {
        let mut line = self.clone();
        line.headers.insert(name, value.parse().expect("the value is printable"));
        line
    }

    /// Returns whether the member was slow, or failed a request for a cause that is not the request's.
    pub(super) fn is_disturbed(&self) -> bool {
        self.monitor.as_ref().is_some_and(|it| it.is_disturbed.load(Ordering::Relaxed))
    }

    pub(super) fn disturb(&self) {
        self.monitor.iter().for_each(|it| it.is_disturbed.store(true, Ordering::Relaxed));
    }

    pub(super) fn inspect(&self, headers: &HeaderMap) {
        use Code::{DataLoss, ResourceExhausted, Unavailable};
        if let Some(status) = Status::from_header_map(headers)
            && (matches!(status.code(), Unavailable | ResourceExhausted | DataLoss)
                || ["too large", "too many"].iter().any(|it| status.message().contains(it)))
        {
            self.disturb();
        }
    }

    pub(super) fn kv(&self) -> KvClient<Line> {
        KvClient::new(self.clone())
    }

    /// Opens a half-closed stream with a watcher for each key, and returns it once they are created.
    pub(super) async fn watch(
        &self,
        keys: &[&str],
    ) -> Result<Streaming<pb::WatchResponse>, Status> {
        let requests: Vec<_> = keys.iter().map(|key| watch_request(key, "")).collect();
        let mut stream =
            WatchClient::new(self.clone()).watch(tokio_stream::iter(requests)).await?.into_inner();
        for key in keys {
            let response = stream.message().await?.unwrap_or_default();
            if response.canceled || !response.created {
                return Err(Status::aborted(format!(
                    "no watcher of {key} was created: {}",
                    response.cancel_reason
                )));
            }
        }
        Ok(stream)
    }

    /// Begins a gRPC call, and leaves its response unread.
    pub(super) fn open(
        &self,
        path: &str,
        body: Body,
    ) -> BoxFuture<'static, Result<Response<Body>, Status>> {
        let request = Request::post(path).header("content-type", "application/grpc").body(body);
        self.clone().call(request.expect("the path is valid"))
    }

    pub(super) async fn page(&self, path: &str) -> Result<(StatusCode, String), Status> {
        let request = Request::get(path).body(Body::empty()).expect("the path is valid");
        let (head, body) = self.clone().call(request).await?.into_parts();
        Ok((head.status, String::from_utf8_lossy(&body.collect().await?.to_bytes()).into_owned()))
    }
}

impl Service<Request<Body>> for Line {
    type Response = Response<Body>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Response<Body>, Status>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        request.headers_mut().extend(self.headers.clone());
        let may_wait = ["/Lock", "/Campaign"].iter().any(|it| request.uri().path().ends_with(it));
        let mut call = match &self.recorded {
            Some(recorded) => recorded.call(request, |it| self.channel.call(it)),
            None => self.channel.call(request),
        };
        let line = self.clone();
        let Some(monitor) = self.monitor.clone() else { return call };
        Box::pin(async move {
            let Ok(result) = timeout(&*monitor.clock, monitor.slow_after, &mut call).await else {
                monitor.is_disturbed.fetch_or(!may_wait, Ordering::Relaxed);
                return call.await;
            };
            if result.as_ref().is_err_and(|it| it.code() == Code::Unavailable) {
                line.disturb();
            }
            let response = result?;
            line.inspect(response.headers());
            if http_body::Body::is_end_stream(response.body()) {
                return Ok(response);
            }
            Ok(response.map(|body| {
                Body::new(body.map_frame(move |frame| {
                    frame.trailers_ref().into_iter().for_each(|it| line.inspect(it));
                    frame
                }))
            }))
        })
    }
}
