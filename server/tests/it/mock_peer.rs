//! Tests that errors from an unrelated server at a peer's address, such as a proxy, do not shut a member down.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use clap::Parser;
use mettle_api::etcdserverpb::{PutRequest, kv_client::KvClient};
use mettle_api::peer::peer_server::{Peer, PeerServer};
use mettle_api::peer::{
    Frame, IntroduceRequest, Introduced, LeaseRequest, LeaseResponse, MembersRequest,
    MembersResponse, RecordsRequest, RecordsResponse, SnapshotEnd, StandingRequest,
    StandingResponse, StateRequest, StreamEnd,
};
use mettle_server::config::Config;
use mettle_server::flags::Flags;
use mettle_server::platform::{Platform, real};
use mettle_server::server;
use mettle_server::transport::{Channel, Settings, serve};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Response, Status, Streaming};

use super::ports::free_addrs;

/// A server at a peer's address that fails every RPC with `code`, like a proxy that has no route for it.
pub(crate) struct MockPeer {
    pub(crate) code: Code,
    /// If set, the `Standing` RPC succeeds with this response.
    pub(crate) standing: Option<StandingResponse>,
}

impl MockPeer {
    pub(crate) fn service(self) -> PeerServer<MockPeer> {
        PeerServer::new(self)
    }

    fn denied<T>(&self) -> Result<Response<T>, Status> {
        Err(Status::new(self.code, "denied by policy"))
    }
}

#[tonic::async_trait]
impl Peer for MockPeer {
    async fn stream(&self, _: Request<Streaming<Frame>>) -> Result<Response<StreamEnd>, Status> {
        self.denied()
    }
    async fn snapshot(
        &self,
        _: Request<Streaming<Frame>>,
    ) -> Result<Response<SnapshotEnd>, Status> {
        self.denied()
    }
    async fn standing(
        &self,
        _: Request<StandingRequest>,
    ) -> Result<Response<StandingResponse>, Status> {
        self.standing.map(Response::new).map_or_else(|| self.denied(), Ok)
    }

    async fn introduce(
        &self,
        _: Request<IntroduceRequest>,
    ) -> Result<Response<Introduced>, Status> {
        self.denied()
    }

    async fn members(
        &self,
        _: Request<MembersRequest>,
    ) -> Result<Response<MembersResponse>, Status> {
        self.denied()
    }

    async fn lease(&self, _: Request<LeaseRequest>) -> Result<Response<LeaseResponse>, Status> {
        self.denied()
    }

    async fn records(
        &self,
        _: Request<RecordsRequest>,
    ) -> Result<Response<RecordsResponse>, Status> {
        self.denied()
    }

    type StateStream = ReceiverStream<Result<Frame, Status>>;

    async fn state(&self, _: Request<StateRequest>) -> Result<Response<Self::StateStream>, Status> {
        self.denied()
    }
}

pub(crate) fn config(n: usize, peers: &[SocketAddr], client: SocketAddr) -> Config {
    let initial: Vec<String> =
        peers.iter().enumerate().map(|(n, peer)| format!("m{n}=http://{peer}")).collect();
    let (client, peer) = (format!("http://{client}"), format!("http://{}", peers[n]));
    let flags = [
        ["--name", &format!("m{n}")],
        ["--listen-client-urls", &client],
        ["--listen-peer-urls", &peer],
        ["--initial-advertise-peer-urls", &peer],
        ["--initial-cluster", &initial.join(",")],
    ];
    Flags::parse_from(std::iter::once("mettled").chain(flags.into_iter().flatten()))
        .config()
        .unwrap()
}

#[test(slow)]
#[tokio::main(flavor = "current_thread")]
async fn a_proxy_that_denies_everything_stops_no_member() {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("strangers");
    let _ = std::fs::remove_dir_all(&dir);
    let (peers, clients) = (free_addrs(3), free_addrs(2));
    let platforms: Vec<Platform> =
        (0..3).map(|n| real::platform(&dir.join(n.to_string())).unwrap()).collect();
    let Platform { net, clock, .. } = platforms[2].clone();
    let listener = net.listen(peers[2]).await.unwrap();
    let gateway = MockPeer { code: Code::PermissionDenied, standing: None };
    let routes = tonic::service::Routes::new(gateway.service());
    tokio::spawn(serve(listener, routes, clock.clone(), Settings::peer()));
    let members: Vec<_> = (0..2)
        .map(|n| {
            let mut config = config(n, &peers, clients[n]);
            config.limits.founds_with_quorum = true;
            tokio::spawn(server::run(config, platforms[n].clone(), std::future::pending()))
        })
        .collect();
    let channel = Channel::new(net, clock.clone(), clients[0], Settings::client_api());
    let mut kv = KvClient::new(channel);
    let mut done = 0;
    for _ in 0..100 {
        let put = PutRequest { key: "a".into(), ..PutRequest::default() };
        done += u32::from(kv.put(put).await.is_ok());
        clock.sleep(Duration::from_millis(50)).await;
        for member in &members {
            assert!(!member.is_finished(), "a member exited after {done} puts");
        }
    }
    assert!(done > 10, "only {done} puts succeeded");
}
