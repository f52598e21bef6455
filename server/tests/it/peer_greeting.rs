//! Tests that the event loop learns of every new peer stream, since it renegotiates optional messages then.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use mettle_api::peer::peer_server::PeerServer;
use mettle_server::identity::{BootId, Identity};
use mettle_server::node::event::Event;
use mettle_server::peer::{
    BootState, ByteBudget, ConnectionSettings, PeerHello, PeerService, Peers, Received, Spawn,
    Traffic,
};
use mettle_server::platform::{real, timeout};
use mettle_server::transport::{Settings, serve};
use tokio::sync::mpsc;

use super::ports::free_addrs;

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_stream_without_a_greeting_resets_what_the_peer_announced() {
    let platform =
        real::platform(&Path::new(env!("CARGO_TARGET_TMPDIR")).join("greeting")).unwrap();
    let (addr, clock, patience) = (free_addrs(1)[0], &platform.clock, Duration::from_secs(20));
    let member = |member_id| Identity { cluster_id: 9, member_id };
    let (inbox, mut events) = mpsc::channel::<Event>(8);
    let service = PeerService::new(
        member(1),
        Arc::default(),
        clock.clone(),
        ByteBudget::new(1024),
        patience,
        inbox.clone(),
    );
    let routes = tonic::service::Routes::new(PeerServer::new(service));
    let listener = platform.net.listen(addr).await.unwrap();
    tokio::spawn(serve(listener, routes, clock.clone(), Settings::peer()));

    let beginning = BootState { life: BootId { incarnation: 7, boot: 1 }, ..BootState::default() };
    let settings = ConnectionSettings {
        outbox_messages: 8,
        outbox_bytes: 1024,
        silence_max: patience,
        traffic: Traffic::default(),
        own_url: None,
    };
    let spawn: Spawn = Arc::new(|work| drop(tokio::spawn(work)));
    // Like an earlier release, `Peers::start` sends no greeting.
    let own = PeerHello { identity: member(2), beginning };
    let _peers = Peers::start(own, &platform, &[(1, addr)].into(), settings, &inbox, spawn);
    let event = timeout(&**clock, patience, events.recv()).await.unwrap();
    assert!(matches!(event, Some(Event::Peer(Received::Committed { member: 2, .. }, _))));
}
