//! Tests that slowloris clients are disconnected, while well-behaved clients are served and may stay idle.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::{StreamExt as _, stream};
use http_body::Frame;
use http_body_util::StreamBody;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_server::platform::{real, timeout};
use mettle_server::transport::{Channel, Settings};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use tonic::{Code, Status};
use tower_service::Service as _;

use super::cluster::{Binary, Cluster, wait_until};
use crate::ports::free_addr;

/// The HTTP/2 connection preface and an empty SETTINGS frame.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
/// The header of a TLS handshake record with a length of 4096 bytes.
const HANDSHAKE: &[u8] = &[22, 3, 1, 16, 0];
const PUT: &[u8] = b"POST /v3/kv/put HTTP/1.1\r\nhost: m1\r\ncontent-length: 9999\r\n\r\n{";
const WATCH: &[u8] = b"POST /v3/watch HTTP/1.1\r\nhost: m1\r\ncontent-length: 9999\r\n\r\n\
    {\"create_request\":{\"key\":\"aw==\"}}";

/// A raw TCP client that sends an initial prefix, and then the same few bytes at every step.
struct Client {
    name: &'static str,
    socket: TcpStream,
    drop: &'static [u8],
    received: Vec<u8>,
}

impl Client {
    fn new(name: &'static str, to: SocketAddr, first: &[u8], drop: &'static [u8]) -> Client {
        let mut socket = TcpStream::connect(to).unwrap();
        socket.write_all(first).unwrap();
        socket.set_nonblocking(true).unwrap();
        Client { name, socket, drop, received: Vec::new() }
    }

    /// Sends the next few bytes. Returns whether the connection is still open.
    fn is_connected(&mut self) -> bool {
        let read = self.socket.read_to_end(&mut self.received);
        read.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
            && self.socket.write_all(self.drop).is_ok()
    }
}

/// Starts a member with a 3 s slow-client timeout. Also returns its TLS address.
fn start_with_short_timeout() -> (Cluster, SocketAddr) {
    let mut cluster = Cluster::start_some(Binary::Mettled, 1, 0);
    let (plain, secure) = (cluster.client_addr(0), free_addr());
    let urls = format!("--listen-client-urls=http://{plain},https://{secure}");
    cluster.start_member_with(0, &[&urls, "--auto-tls", "--bound-slow-client-seconds=3"]);
    wait_until(|| TcpStream::connect(secure).is_ok())
        .expect("the member did not open its TLS port");
    (cluster, secure)
}

/// Sends only the length prefix of a put, and returns the resulting error status.
async fn half_a_put(mut channel: Channel) -> Status {
    let length: Result<_, Status> = Ok(Frame::data(Bytes::from_static(&[0, 0, 0, 0, 9])));
    let body = Body::new(StreamBody::new(stream::iter([length]).chain(stream::pending())));
    let request =
        http::Request::post("/etcdserverpb.KV/Put").header("content-type", "application/grpc");
    let response = channel.call(request.body(body).unwrap()).await.unwrap();
    Status::from_header_map(response.headers()).unwrap()
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn slow_clients_are_dropped_and_idle_ones_are_not() {
    let (cluster, secure) = start_with_short_timeout();
    let plain = cluster.client_addr(0);
    let platform = real::platform(Path::new(&cluster.path("client"))).unwrap();
    let channel = cluster.channel(0, &platform.net, &platform.clock);
    let (mut kv, mut leases) = (KvClient::new(channel.clone()), LeaseClient::new(channel.clone()));
    let id = leases.lease_grant(pb::LeaseGrantRequest { ttl: 600, id: 0 }).await.unwrap();
    let renewal = pb::LeaseKeepAliveRequest { id: id.into_inner().id };
    let (renew, renewals) = mpsc::channel(1);
    renew.send(renewal).await.unwrap();
    let renewed = leases.lease_keep_alive(ReceiverStream::new(renewals)).await;
    let mut renewed = renewed.unwrap().into_inner();
    assert_eq!(renewed.message().await.unwrap().unwrap().ttl, 600);
    // The idle clients connect first, so a timeout that wrongly applied to them would expire first.
    let mut idle = [
        Client::new("HTTP/2 without a request", plain, PREFACE, b""),
        Client::new("JSON watch", plain, WATCH, b""),
    ];
    let mut slow = vec![
        Client::new("silence", plain, b"", b""),
        Client::new("silence before TLS", secure, b"", b""),
        Client::new("handshake", secure, HANDSHAKE, b"\x01"),
        Client::new("preface", plain, &PREFACE[..20], b""),
        Client::new("headers", plain, b"GET /health HTTP/1.1\r\nx-slow: ", b"a"),
        Client::new("body", plain, PUT, b" "),
    ];
    let trickling = tokio::task::spawn_blocking(move || {
        let _ = wait_until(|| {
            slow.retain_mut(Client::is_connected);
            slow.is_empty()
        });
        slow.iter().map(|client| client.name).collect::<Vec<_>>()
    });
    let put = pb::PutRequest { key: "k".into(), ..Default::default() };
    kv.put(put.clone()).await.unwrap();
    let refusal = timeout(&*platform.clock, Duration::from_mins(1), Box::pin(half_a_put(channel)));
    let refusal = refusal.await.unwrap();
    assert_eq!(refusal.code(), Code::DeadlineExceeded);
    assert!(refusal.message().contains("came too slowly"), "{refusal}");
    let kept = trickling.await.unwrap();
    assert!(kept.is_empty(), "still connected: {kept:?}");

    renew.send(renewal).await.unwrap();
    assert_eq!(renewed.message().await.unwrap().unwrap().ttl, 600);
    kv.put(pb::PutRequest { value: "end".into(), ..put }).await.unwrap();
    for client in &mut idle {
        assert!(client.is_connected(), "idle client was disconnected: {}", client.name);
    }
    let watch = &mut idle[1];
    let has_event =
        || watch.is_connected() && String::from_utf8_lossy(&watch.received).contains("\"ZW5k\"");
    wait_until(has_event).expect("the idle watch must receive the last put");
}

/// Keep-alive streams whose responses are never read must not hold on to the 4,096 slots of the lessor's queue.
#[test(slow)]
#[tokio::main(flavor = "current_thread")]
async fn unread_keep_alive_streams_do_not_block_other_renewals() {
    let cluster = Cluster::start(Binary::Mettled, 1);
    let platform = real::platform(Path::new(&cluster.path("client"))).unwrap();
    let (net, clock) = (&platform.net, &platform.clock);
    let mut honest = LeaseClient::new(cluster.channel(0, net, clock));
    let id = honest.lease_grant(pb::LeaseGrantRequest { ttl: 600, id: 0 }).await.unwrap();
    let renewal = pb::LeaseKeepAliveRequest { id: id.into_inner().id };
    let (release, released) = tokio::sync::watch::channel(false);
    let mut unread = Vec::new();
    for _ in 0..200 {
        let settings = Settings { stream_window_bytes: 1, ..Settings::client_api() };
        let channel = Channel::new(net.clone(), clock.clone(), cluster.client_addr(0), settings);
        let opened = (0..50).map(|_| {
            let (mut deaf, mut released) = (LeaseClient::new(channel.clone()), released.clone());
            let renewals = stream::once(async move {
                released.changed().await.unwrap();
                stream::iter([renewal; 4]).chain(stream::pending())
            });
            async move { deaf.lease_keep_alive(renewals.flatten()).await.unwrap() }
        });
        unread.extend(join_all(opened).await);
    }
    // Pause the member, so that it receives all renewals at once.
    cluster.signal(0, "-STOP");
    release.send(true).unwrap();
    clock.sleep(Duration::from_secs(1)).await;
    cluster.signal(0, "-CONT");
    // On a busy machine, the first renewals may time out behind the backlog.
    let (mut renewed, mut refused) = (0, 0);
    while renewed < 20 {
        let responses = honest.lease_keep_alive(stream::iter([renewal])).await.unwrap();
        match responses.into_inner().message().await {
            Ok(response) => {
                assert_eq!(response.unwrap().ttl, 600);
                renewed += 1;
            }
            Err(_) if refused < 4 => refused += 1,
            Err(status) => panic!("after {renewed} renewals: {status}"),
        }
    }
}
