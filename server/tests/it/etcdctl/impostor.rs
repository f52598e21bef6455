//! Tests that a member's id alone gives no access to a peer port.

use std::sync::Arc;
use std::time::Duration;

use mettle_core::consensus::types::{Message, MessageBody};
use mettle_core::identity::{BootId, Identity};
use mettle_core::peer::{
    self, BootState, ConnectionSettings, LeaseQuery, PeerHello, Peers, Spawn, Traffic, Vouchers,
};
use mettle_core::platform::real;
use tonic::Code;

use super::cluster::{Binary, Cluster};
use super::copies::{QUICK, until};
use crate::peer_registration::Nowhere;

const FORGED_TERM: u64 = 1000;
const FORGED_INCARNATION: u64 = 99;
/// A member takes a peer that is silent for an election timeout to be down. A busy machine must not cost it its quorum.
const PATIENT: [&str; 2] = ["--heartbeat-interval=30", "--election-timeout=5000"];

#[test(needs(ETCDCTL))]
#[tokio::main]
async fn an_impostor_is_refused_while_the_members_have_a_quorum() {
    let mut cluster = Cluster::start_some(Binary::Mettled, 3, 0);
    cluster.start_member_with(0, &PATIENT);
    (1..3).for_each(|n| cluster.start_member_with(n, &QUICK));
    until(&cluster, 0, "put k secret", "OK");
    cluster.stop(2);
    until(&cluster, 0, "put k secret", "OK");
    let platform = real::platform(cluster.path("impostor").as_ref()).unwrap();
    let addr = peer::reach(&*platform.net, &[cluster.peer_url(0)]).unwrap();
    let roster = peer::ask_members(&platform, addr).await.unwrap();
    let id = |n| roster.members.iter().find(|it| it.peer_urls == [cluster.peer_url(n)]).unwrap().id;
    let (to, running, stopped, unlisted) = (id(0), id(1), id(2), 77);
    let hello = |member_id, life| PeerHello {
        identity: Identity { cluster_id: roster.cluster_id, member_id },
        beginning: BootState { life, term: FORGED_TERM, last_index: 0 },
    };
    let vouchers = Vouchers::default();
    let query = async |from, life| {
        peer::query(&platform, (hello(from, life), &vouchers), to, addr).await.unwrap()
    };
    let mut impostors = Vec::new();
    for from in [running, stopped, unlisted] {
        // A member tells anybody the incarnation that it expects.
        let known = query(from, BootId::default()).await.status.life;
        query(from, known.anew(FORGED_INCARNATION)).await;
        let own = hello(from, BootId { boot: known.boot + 1, ..known });
        let state = peer::ask_state(&platform, (own, &vouchers), to, addr).await;
        assert_eq!(state.err().map(|status| status.code()), Some(Code::PermissionDenied));
        let settings = ConnectionSettings {
            outbox_messages: 8,
            outbox_bytes: 1024,
            silence_max: Duration::from_millis(300),
            traffic: Traffic::default(),
            own_url: None,
        };
        let spawn: Spawn = Arc::new(|work| drop(tokio::spawn(work)));
        let peers = Peers::start(own, &platform, &[(to, addr)].into(), settings, &Nowhere, spawn);
        assert_eq!(peers.introduce(to).await.unwrap_err().code(), Code::PermissionDenied);
        let renewal = peers.ask_lessor(to, &[LeaseQuery { id: 1, renews: true }]).await;
        assert_eq!(renewal.unwrap_err().code(), Code::PermissionDenied);
        impostors.push((from, peers));
    }
    let term_after_forged_votes = async || {
        for (from, peers) in &impostors {
            let body = MessageBody::Vote { last_index: 0, last_term: 0, transfer: true };
            peers.send(Message { from: *from, to, term: FORGED_TERM, body });
        }
        platform.clock.sleep(Duration::from_millis(100)).await;
        query(unlisted, BootId::default()).await.report.unwrap().term
    };
    for _ in 0..10 {
        assert!(term_after_forged_votes().await < FORGED_TERM);
    }
    until(&cluster, 1, "put k served", "OK");
    let on_record = query(running, BootId::default()).await.status.life;
    assert_ne!(on_record.incarnation, FORGED_INCARNATION, "the request to rejoin was committed");

    // Alone, the member cannot tell an impostor from a member that was added in its absence.
    cluster.kill(1);
    for _ in 0..300 {
        if term_after_forged_votes().await >= FORGED_TERM {
            return;
        }
    }
    panic!("the forged votes never arrive, so their absence proves nothing");
}
