//! Fuzzes the peer gRPC service.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use mettle_api::peer::peer_server::{Peer, PeerServer, SERVICE_NAME};
use mettle_api::peer::{Frame, Head, LeaseRequest};
use mettle_server::identity::{Identity, BootId};
use mettle_server::peer::{
    KnownPeers, ByteBudget, Closed, Inbox, PEER_FORMAT_VERSION, PeerService, Received, PeerRegistry,
};
use mettle_server::platform::Platform;
use mettle_server::platform::real::platform;
use prost::Message as _;
use tokio::runtime::Runtime;
use tower_service::Service as _;

use crate::support::{directory, pieces};

/// The methods of the peer service.
pub(crate) const PEER_METHODS: [&str; 8] =
    ["Stream", "Snapshot", "Standing", "Members", "Lease", "State", "Records", "Introduce"];

const OWN: Identity = Identity { cluster_id: 1, member_id: 1 };

/// An inbox that discards events and drains snapshots.
#[derive(Clone)]
struct DiscardingInbox;

impl Inbox for DiscardingInbox {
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

/// Calls the peer method selected by the first byte, as member 2. Sends a valid header followed by each input chunk as
/// a checksummed message. Also sends the input raw, in the same frame as a header, and as a batch of lease queries.
pub fn peer(bytes: &[u8]) {
    static WORLD: LazyLock<(Runtime, Platform)> = LazyLock::new(|| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        (
            runtime.expect("create the runtime"),
            platform(&directory("peer")).expect("create the platform"),
        )
    });
    let Some((method, messages)) = bytes.split_first() else { return };
    let method = PEER_METHODS[usize::from(*method) % PEER_METHODS.len()];
    let sealed = |message| [&crc32c::crc32c(message).to_le_bytes()[..], message].concat();
    let mut body = framed(&Frame { head: Some(head()), ..Frame::default() }.encode_to_vec());
    for (number, message) in (0..).zip(pieces(messages)) {
        let frame = Frame { payload: sealed(message).into(), number, ..Frame::default() };
        body.extend(framed(&frame.encode_to_vec()));
    }
    let beside = Frame { head: Some(head()), payload: sealed(messages).into(), ..Frame::default() };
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
    // Pre-register member 2. No task writes known peers to disk here, so `Introduce` would otherwise block.
    let met = KnownPeers::new([(2, BootId { incarnation: 1, boot: 1 })].into());
    let service = PeerService::new(
        OWN,
        Arc::new(PeerRegistry::new(met)),
        platform.clock.clone(),
        ByteBudget::new(1 << 20),
        Duration::from_secs(1),
        DiscardingInbox,
    );
    serve(PeerServer::new(service), method, body).await;
}

async fn serve<P: Peer>(mut server: PeerServer<P>, method: &str, body: Vec<u8>) {
    let request = http::Request::post(format!("/{SERVICE_NAME}/{method}"))
        .header("content-type", "application/grpc")
        .body(Full::new(Bytes::from(body)))
        .expect("build the request");
    let answer = server.call(request).await.expect("a gRPC service is infallible");
    assert_eq!(answer.status(), 200, "gRPC errors must be reported in grpc-status");
}

/// Adds the gRPC prefix for an uncompressed message.
fn framed(message: &[u8]) -> Vec<u8> {
    [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat()
}

/// Builds a valid stream header. Must match `server/core/src/peer/header.rs`.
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
