//! Tests how a new member handles UNIMPLEMENTED from the `Introduce` RPC. It counts as success only if the peer is an
//! older `mettled` that predates the RPC.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use mettle_api::peer::StandingResponse;
use mettle_server::identity::Identity;
use mettle_server::peer::{
    BootState, Closed, ConnectionSettings, Inbox, PeerHello, Peers, Received, Traffic,
};
use mettle_server::platform::real;
use mettle_server::transport::{Settings, serve};
use tonic::service::Routes;
use tonic::{Code, Status};

use super::boot::temp_dir;
use super::mock_peer::MockPeer;
use super::ports::free_addr;

#[derive(Clone)]
pub(crate) struct Nowhere;

impl Inbox for Nowhere {
    async fn give(&self, _: Received) -> Result<(), Closed> {
        Ok(())
    }
}

/// Calls `Introduce` on a server that implements no RPC, except `Standing` if `standing` is set.
async fn introduce(name: &str, standing: Option<StandingResponse>) -> Result<(), Status> {
    let dir = temp_dir(&format!("introductions-{name}"));
    let (platform, addr) = (real::platform(&dir).unwrap(), free_addr());
    let listener = platform.net.listen(addr).await.unwrap();
    let routes = Routes::new(MockPeer { code: Code::Unimplemented, standing }.service());
    tokio::spawn(serve(listener, routes, platform.clock.clone(), Settings::peer()));
    let identity = Identity { cluster_id: 1, member_id: 1 };
    let own = PeerHello { identity, beginning: BootState::default() };
    let settings = ConnectionSettings {
        outbox_messages: 1,
        outbox_bytes: 1,
        silence_max: Duration::from_secs(1),
        traffic: Traffic::default(),
        own_url: None,
    };
    let others = BTreeMap::from([(2, addr)]);
    Peers::start(own, &platform, &others, settings, &Nowhere, Arc::new(drop)).introduce(2).await
}

fn standing(takes_introductions: bool) -> StandingResponse {
    // The checksum covers three `u64` fields, which are all 0 here.
    let crc = crc32c::crc32c(&[0; 24]);
    StandingResponse { crc, takes_introductions, ..StandingResponse::default() }
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn an_older_peer_is_not_waited_for() {
    introduce("earlier", Some(standing(false))).await.unwrap();
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn other_servers_are_not_mistaken_for_an_older_peer() {
    for (name, standing) in [("other-server", None), ("damaged-path", Some(standing(true)))] {
        let refused = introduce(name, standing).await.expect_err(name);
        assert_eq!(refused.code(), Code::Unimplemented, "{name}: {refused}");
    }
}
