//! The accept loop, which serves HTTP/2 or HTTP/1.1 on each connection until it is dropped or a drain starts.

use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{Either, Shared};
use http::{Request, Response, Version};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use hyper_util::server::conn::auto;
use tokio::io::AsyncReadExt as _;
use tokio::sync::{Semaphore, oneshot};
use tonic::body::Body;
use tower_service::Service;

use super::authority::AnyAuthority;
use super::coalesce::{Coalescer, RequestBody};
use super::cork::Corked;
use super::drain::{Drain, InFlight};
use super::read_timeout::{SlowClients, with_read_timeout};
use super::send_timeout::ReadProgress;
use super::single_task::{CallQueue, Calls};
use super::{Settings, Timer, error};
use crate::{BoxFuture, Clock, Listener, Stream, TlsSession};

/// The initial backoff after a failed `accept`; it doubles up to [`ACCEPT_PAUSE_MAX`].
const ACCEPT_PAUSE_MIN: Duration = Duration::from_millis(5);
/// The maximum backoff after a failed `accept`, for example when out of file descriptors.
const ACCEPT_PAUSE_MAX: Duration = Duration::from_secs(1);

/// An HTTP/1.1 connection is closed if the next request's headers do not arrive within this time. Longer than the
/// 90 s for which Go clients keep an idle connection.
const HEADER_TIMEOUT: Duration = Duration::from_mins(2);

/// Maximum size of HTTP/2 request headers, in bytes. Auth tokens and service mesh metadata can be long.
const HEADERS_MAX: u32 = 1 << 20;

/// Serves `service` on every connection that arrives. Never returns.
///
/// Drop the future to stop. The listener then closes, connections receive GOAWAY, and calls in flight have
/// [`Settings::drain_timeout`] to finish.
pub async fn serve<S>(
    listener: Box<dyn Listener>,
    service: S,
    clock: Arc<dyn Clock>,
    settings: Settings,
) where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S: Clone + Send + 'static,
    S::Future: Send + 'static,
{
    serve_with_drain(listener, service, clock, settings, Drain::new(|_| false)).await;
}

/// Like [`serve`], but also stops, and returns, when [`Drain::run`] is called.
pub async fn serve_with_drain<S>(
    listener: Box<dyn Listener>,
    service: S,
    clock: Arc<dyn Clock>,
    settings: Settings,
    drain: Drain,
) where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S: Clone + Send + 'static,
    S::Future: Send + 'static,
{
    let (_open, stopped) = oneshot::channel::<()>();
    let server = Server { clock, settings, stopped: stopped.shared(), drain: drain.clone() };
    tokio::select! {
        biased;
        () = drain.started() => {}
        () = accept(listener, service, server) => {}
    }
}

/// The state shared by the connections of one listener.
#[derive(Clone)]
struct Server {
    clock: Arc<dyn Clock>,
    settings: Settings,
    /// Completes when the listener has stopped.
    stopped: Shared<oneshot::Receiver<()>>,
    drain: Drain,
}

async fn accept<S>(mut listener: Box<dyn Listener>, service: S, server: Server)
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S: Clone + Send + 'static,
    S::Future: Send + 'static,
{
    let mut pause = ACCEPT_PAUSE_MIN;
    let places = server.settings.max_connections.min(Semaphore::MAX_PERMITS);
    let places = Arc::new(Semaphore::new(places));
    loop {
        let place = places.clone().acquire_owned().await.expect("the semaphore is never closed");
        match listener.accept().await {
            Ok((stream, _)) => {
                pause = ACCEPT_PAUSE_MIN;
                let service = FromWire {
                    inner: service.clone(),
                    clock: server.clock.clone(),
                    slow: server.settings.slow_clients,
                    session: listener.take_session(),
                };
                let (server, open) = (server.clone(), server.drain.track_connection());
                tokio::spawn(async move {
                    let mut calls = Calls::default();
                    serve_one(stream, service, &mut calls, server).await;
                    drop((place, open));
                    calls.finish().await;
                });
            }
            Err(error) => {
                tracing::warn!(%error, "accept failed");
                server.clock.sleep(pause).await;
                pause = (pause * 2).min(ACCEPT_PAUSE_MAX);
            }
        }
    }
}

fn builder(calls: &Calls, clock: &Arc<dyn Clock>, settings: &Settings) -> auto::Builder<CallQueue> {
    let mut builder = auto::Builder::new(calls.executor());
    builder.http1().timer(Timer::new(clock.clone())).header_read_timeout(HEADER_TIMEOUT);
    builder
        .http2()
        .timer(Timer::new(clock.clone()))
        .auto_date_header(false)
        .keep_alive_interval(settings.keepalive_interval)
        .keep_alive_timeout(settings.keepalive_timeout)
        .max_concurrent_streams(settings.max_concurrent_streams)
        .max_header_list_size(HEADERS_MAX)
        .initial_stream_window_size(settings.stream_window_bytes)
        .initial_connection_window_size(settings.connection_window_bytes);
    builder
}

async fn serve_one<S>(stream: Box<dyn Stream>, service: S, calls: &mut Calls, server: Server)
where
    S: Service<Request<RequestBody>, Response = Response<Body>, Error = Infallible>,
    S: Clone + Send + 'static,
    S::Future: Send + 'static,
{
    let Server { clock, settings, stopped, drain } = server;
    let builder = builder(calls, &clock, &settings);
    let takes = ReadProgress::new(clock.clone());
    let corked = Corked::new(stream);
    let stream = AnyAuthority::new(Box::new(corked.clone()));
    let opening = stream.opening();
    let coalescer = Coalescer::new(settings.connection_window_bytes);
    let stream = coalescer.wrap(Box::new(stream));
    let is_http2 = Arc::new(AtomicBool::new(false));
    let service = {
        let service = Mutex::new(service);
        let (takes, opening, is_http2) = (takes.clone(), opening.clone(), is_http2.clone());
        service_fn(move |request: Request<Incoming>| {
            opening.finish();
            is_http2.store(request.version() == Version::HTTP_2, Ordering::Relaxed);
            let request = request.map(|body| coalescer.track(body));
            let (takes, in_flight) = (takes.clone(), drain.track_call(request.uri().path()));
            let called = call(&mut *service.lock().expect("lock poisoned"), request);
            called.map(move |answer| {
                answer
                    .map(|answer| takes.watched(answer).map(|body| InFlight::new(body, in_flight)))
            })
        })
    };
    let connection = builder.serve_connection(TokioIo::new(stream), service);
    let mut connection = pin!(connection);
    let ended = tokio::select! {
        biased;
        () = takes.end() => {
            tracing::warn!("closing a connection whose client stopped reading a response, or is slow while others wait");
            return;
        }
        _ = stopped => {
            connection.as_mut().graceful_shutdown();
            let drained = clock.sleep(settings.drain_timeout);
            let closed = async {
                let ended = calls.run_with(corked.flushing(connection.as_mut())).await;
                if ended.is_ok() && is_http2.load(Ordering::Relaxed) {
                    linger(corked.clone()).await;
                }
                ended
            };
            tokio::select! {
                biased;
                () = drained => Ok(()),
                ended = closed => ended,
            }
        }
        // Busy calls can exhaust tokio's cooperative scheduling budget, so the two branches above are polled first.
        ended = calls.run_with(corked.flushing(connection.as_mut())) => ended,
        () = opening.missed(&*clock, settings.slow_clients) => {
            tracing::debug!("closing a connection that sent no preface or request in time");
            return;
        }
    };
    if let Err(error) = ended {
        tracing::debug!(error = error::chain(&*error), "connection ended");
    }
}

/// Reads until the client closes. An HTTP/2 client sends window updates while it reads, and a closed socket would respond
/// with a reset, which discards the rest of the last response.
async fn linger(mut stream: Corked) {
    let mut discarded = vec![0; 1024];
    while stream.read(&mut discarded).await.is_ok_and(|bytes| bytes > 0) {}
}

/// Calls `service`, cloning it only if it is not ready: a clone updates a shared reference count in every layer.
fn call<S>(
    service: &mut S,
    request: Request<RequestBody>,
) -> Either<S::Future, BoxFuture<'static, Result<Response<Body>, Infallible>>>
where
    S: Service<Request<RequestBody>, Response = Response<Body>, Error = Infallible>,
    S: Clone + Send + 'static,
    S::Future: Send + 'static,
{
    if service.poll_ready(&mut Context::from_waker(Waker::noop())).is_ready() {
        return Either::Left(service.call(request));
    }
    // The instance that was polled may have reserved capacity, so that instance must make the call.
    let mut asked = std::mem::replace(service, service.clone());
    Either::Right(Box::pin(async move {
        poll_fn(|cx| asked.poll_ready(cx)).await?;
        asked.call(request).await
    }))
}

/// Converts request bodies to tonic's body type, mapping their errors to gRPC statuses, and adds the TLS session.
#[derive(Clone)]
struct FromWire<S> {
    inner: S,
    clock: Arc<dyn Clock>,
    slow: Option<SlowClients>,
    session: Option<TlsSession>,
}

impl<S: Service<Request<Body>>> Service<Request<RequestBody>> for FromWire<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = S::Future;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, mut request: Request<RequestBody>) -> S::Future {
        if let Some(session) = &self.session {
            request.extensions_mut().insert(session.clone());
        }
        self.inner.call(with_read_timeout(request, &self.clock, self.slow))
    }
}
