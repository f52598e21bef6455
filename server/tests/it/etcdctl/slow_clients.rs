//! Slow-loris clients are dropped. Honest ones are served beside them, and may be idle.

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

use super::cluster::{Cluster, Program, wait_until};
use crate::ports::free_addr;

/// The preface of HTTP/2 with its frame of settings.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
/// The head of a record of TLS that has 4096 bytes of a handshake.
const HANDSHAKE: &[u8] = &[22, 3, 1, 16, 0];
const PUT: &[u8] = b"POST /v3/kv/put HTTP/1.1\r\nhost: m1\r\ncontent-length: 9999\r\n\r\n{";
const WATCH: &[u8] = b"POST /v3/watch HTTP/1.1\r\nhost: m1\r\ncontent-length: 9999\r\n\r\n\
    {\"create_request\":{\"key\":\"aw==\"}}";

/// A client that says its first words, and then the same little again and again.
struct Client {
    name: &'static str,
    socket: TcpStream,
    drop: &'static [u8],
    heard: Vec<u8>,
}

impl Client {
    fn new(name: &'static str, to: SocketAddr, first: &[u8], drop: &'static [u8]) -> Client {
        let mut socket = TcpStream::connect(to).unwrap();
        socket.write_all(first).unwrap();
        socket.set_nonblocking(true).unwrap();
        Client { name, socket, drop, heard: Vec::new() }
    }

    /// Says a little more; answers whether the server still listens.
    fn goes_on(&mut self) -> bool {
        let read = self.socket.read_to_end(&mut self.heard);
        read.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
            && self.socket.write_all(self.drop).is_ok()
    }
}

/// A member that has little patience, and its encrypted address.
fn impatient() -> (Cluster, SocketAddr) {
    let mut cluster = Cluster::start_some(Program::Mettled, 1, 0);
    let (plain, secure) = (cluster.client_addr(0), free_addr());
    let urls = format!("--listen-client-urls=http://{plain},https://{secure}");
    cluster.start_member_with(0, &[&urls, "--auto-tls", "--bound-slow-client-seconds=3"]);
    wait_until(|| TcpStream::connect(secure).is_ok()).expect("the member listens");
    (cluster, secure)
}

/// The refusal of a put of which only the length comes.
async fn half_a_put(mut channel: Channel) -> Status {
    let length: Result<_, Status> = Ok(Frame::data(Bytes::from_static(&[0, 0, 0, 0, 9])));
    let body = Body::new(StreamBody::new(stream::iter([length]).chain(stream::pending())));
    let request =
        http::Request::post("/etcdserverpb.KV/Put").header("content-type", "application/grpc");
    let answer = channel.call(request.body(body).unwrap()).await.unwrap();
    Status::from_header_map(answer.headers()).unwrap()
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn slow_clients_are_dropped_and_idle_ones_are_not() {
    let (cluster, secure) = impatient();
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
    // These come first, so the patience with them would end first.
    let mut idle = [
        Client::new("no call yet", plain, PREFACE, b""),
        Client::new("a watch in JSON", plain, WATCH, b""),
    ];
    let mut slow = vec![
        Client::new("silence", plain, b"", b""),
        Client::new("silence before TLS", secure, b"", b""),
        Client::new("handshake", secure, HANDSHAKE, b"\x01"),
        Client::new("preface", plain, &PREFACE[..20], b""),
        Client::new("head", plain, b"GET /health HTTP/1.1\r\nx-slow: ", b"a"),
        Client::new("body", plain, PUT, b" "),
    ];
    let trickling = tokio::task::spawn_blocking(move || {
        let _ = wait_until(|| {
            slow.retain_mut(Client::goes_on);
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
        assert!(client.goes_on(), "{}", client.name);
    }
    let watch = &mut idle[1];
    let is_told = || watch.goes_on() && String::from_utf8_lossy(&watch.heard).contains("\"ZW5k\"");
    wait_until(is_told).expect("the watch hears of the last put");
}

/// The lessor's queue has 4,096 places. Streams that nobody read once took them all, and kept them.
#[test(slow)]
#[tokio::main(flavor = "current_thread")]
async fn streams_whose_answers_nobody_reads_hold_up_no_renewal() {
    let cluster = Cluster::start(Program::Mettled, 1);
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
    // All renewals are there at once when the member goes on.
    cluster.signal(0, "-STOP");
    release.send(true).unwrap();
    clock.sleep(Duration::from_secs(1)).await;
    cluster.signal(0, "-CONT");
    // On a busy machine the first renewals may time out behind all the others.
    let (mut renewed, mut refused) = (0, 0);
    while renewed < 20 {
        let answers = honest.lease_keep_alive(stream::iter([renewal])).await.unwrap();
        match answers.into_inner().message().await {
            Ok(answer) => {
                assert_eq!(answer.unwrap().ttl, 600);
                renewed += 1;
            }
            Err(_) if refused < 4 => refused += 1,
            Err(status) => panic!("after {renewed} renewals: {status}"),
        }
    }
}
