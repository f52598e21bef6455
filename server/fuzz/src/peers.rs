//! What another member says.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use mettle_api::peer::peer_server::{Peer, PeerServer, SERVICE_NAME};
use mettle_api::peer::{Frame, Head, LeaseRequest};
use mettle_server::identity::{Identity, Life};
use mettle_server::peer::{
    Acquaintances, Allowance, Closed, Inbox, PEER_FORMAT_VERSION, PeerService, Received, Register,
};
use mettle_server::platform::Platform;
use mettle_server::platform::real::platform;
use prost::Message as _;
use tokio::runtime::Runtime;
use tower_service::Service as _;

use crate::given::{folder, pieces};

/// What members ask each other.
pub(crate) const PEER_METHODS: [&str; 8] =
    ["Stream", "Snapshot", "Standing", "Members", "Lease", "State", "Records", "Introduce"];

const OWN: Identity = Identity { cluster_id: 1, member_id: 1 };

/// Takes what comes, and reads a snapshot to its end.
#[derive(Clone)]
struct Taker;

impl Inbox for Taker {
    async fn give(&self, received: Received) -> Result<(), Closed> {
        if let Received::Snapshot(mut snapshot) = received {
            tokio::spawn(async move {
                while snapshot.chunks.recv().await.is_some() {}
                let _ = snapshot.reply.send(true);
            });
        }
        Ok(())
    }
}

/// A stream of member 2, begun as it has to be: the first byte says what the stream is for, each piece is a message
/// with its checksum. The rest is sent without one as well, and beside a head.
pub fn peer(bytes: &[u8]) {
    static WORLD: LazyLock<(Runtime, Platform)> = LazyLock::new(|| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        (runtime.expect("a runtime"), platform(&folder("peer")).expect("a platform"))
    });
    let Some((method, messages)) = bytes.split_first() else { return };
    let method = PEER_METHODS[usize::from(*method) % PEER_METHODS.len()];
    let sealed = |message| [&crc32c::crc32c(message).to_le_bytes()[..], message].concat();
    let mut body = framed(&Frame { head: Some(head()), ..Frame::default() }.encode_to_vec());
    for (number, message) in (0..).zip(pieces(messages)) {
        let frame = Frame { head: None, payload: sealed(message).into(), number };
        body.extend(framed(&frame.encode_to_vec()));
    }
    let beside = Frame { head: Some(head()), payload: sealed(messages).into(), number: 0 };
    let questions = sealed(messages).into();
    let leases = LeaseRequest { head: Some(head()), questions, ..LeaseRequest::default() };
    let (runtime, platform) = &*WORLD;
    runtime.block_on(async {
        ask(platform, method, body).await;
        ask(platform, method, framed(messages)).await;
        ask(platform, method, framed(&beside.encode_to_vec())).await;
        ask(platform, method, framed(&leases.encode_to_vec())).await;
    });
}

async fn ask(platform: &Platform, method: &str, body: Vec<u8>) {
    // Nobody writes a disk here, so an introduction would wait.
    let met = Acquaintances::new([(2, Life { incarnation: 1, boot: 1 })].into());
    let service = PeerService::new(
        OWN,
        Arc::new(Register::new(met)),
        platform.clock.clone(),
        Allowance::new(1 << 20),
        Duration::from_secs(1),
        Taker,
    );
    serve(PeerServer::new(service), method, body).await;
}

async fn serve<P: Peer>(mut server: PeerServer<P>, method: &str, body: Vec<u8>) {
    let request = http::Request::post(format!("/{SERVICE_NAME}/{method}"))
        .header("content-type", "application/grpc")
        .body(Full::new(Bytes::from(body)))
        .expect("a request");
    let answer = server.call(request).await.expect("a service of gRPC always answers");
    assert_eq!(answer.status(), 200, "what goes wrong stands in grpc-status");
}

/// As gRPC sends a message: not compressed, and how long.
fn framed(message: &[u8]) -> Vec<u8> {
    [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat()
}

/// See `server/src/peer/head.rs`.
fn head() -> Head {
    let head = Head {
        format_version: PEER_FORMAT_VERSION,
        cluster_id: OWN.cluster_id,
        from: 2,
        to: OWN.member_id,
        incarnation: 1,
        boot: 1,
        ..Head::default()
    };
    let Head { format_version, cluster_id, from, to, incarnation, boot, term, last_index, .. } =
        head;
    let numbers =
        [format_version.into(), cluster_id, from, to, incarnation, boot, term, last_index];
    let crc =
        numbers.iter().fold(0, |crc, number| crc32c::crc32c_append(crc, &number.to_le_bytes()));
    Head { crc, ..head }
}
