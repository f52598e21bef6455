//! One member of the cluster.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use openraft::error::RaftError;
use openraft::{BasicNode, Config, Raft, ServerState, SnapshotPolicy};
use tonic::{Response, Status};

use crate::log::Log;
use crate::network::{Network, Request};
use crate::state::State;
use crate::types::rpc::rpc_server::{Rpc, RpcServer};
use crate::types::{Error, Types, encode};

/// A running member.
#[derive(Clone)]
pub struct Server {
    raft: Raft<Types>,
    state: State,
}

impl Server {
    /// Starts member `id` of `members`, with its files in `directory`.
    pub async fn start(
        id: u64,
        members: BTreeMap<u64, SocketAddr>,
        directory: &Path,
    ) -> Result<Server, Error> {
        let config = Config {
            heartbeat_interval: 100,
            election_timeout_min: 400,
            election_timeout_max: 800,
            // The state is small, so a snapshot is cheaper than a long log.
            snapshot_policy: SnapshotPolicy::LogsSinceLast(10),
            max_in_snapshot_log_to_keep: 0,
            ..Config::default()
        };
        let log = Log::open(directory).await?;
        let state = State::open(log.clone()).await?;
        let raft = Raft::new(id, Arc::new(config.validate()?), Network, log, state.clone()).await?;
        let nodes: BTreeMap<_, _> =
            members.into_iter().map(|(id, address)| (id, BasicNode::new(address))).collect();
        // This is rejected, and harmless, once the member has voted or has a log.
        if let Err(RaftError::Fatal(error)) = raft.initialize(nodes).await {
            return Err(error.into());
        }
        Ok(Server { raft, state })
    }

    /// Serves peers and clients.
    pub async fn serve(self, address: SocketAddr) -> Result<(), Error> {
        Ok(tonic::transport::Server::builder().serve(address, RpcServer::new(self)).await?)
    }

    /// Calls `report` whenever the member's status changes, with whether it leads and its applied index. Returns
    /// the error that stops the member.
    pub async fn watch(&self, report: impl Fn(bool, u64)) -> Result<(), Error> {
        let mut metrics = self.raft.metrics();
        loop {
            metrics.changed().await?;
            let now = metrics.borrow_and_update();
            now.running_state.clone()?;
            report(now.state == ServerState::Leader, now.last_applied.map_or(0, |id| id.index));
        }
    }
}

#[tonic::async_trait]
impl Rpc for Server {
    async fn call(&self, request: tonic::Request<Vec<u8>>) -> Result<Response<Vec<u8>>, Status> {
        let Server { raft, state } = self;
        let request = postcard::from_bytes(request.get_ref())
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let is_leader = raft.metrics().borrow().state == ServerState::Leader;
        Ok(Response::new(match request {
            Request::Append(request) => encode(&raft.append_entries(request).await),
            Request::Vote(request) => encode(&raft.vote(request).await),
            Request::Snapshot(request) => encode(&raft.install_snapshot(request).await),
            Request::Put(..) | Request::Get(_) if !is_leader => {
                return Err(Status::failed_precondition("not the leader"));
            }
            Request::Put(key, value) => {
                raft.client_write((key, value))
                    .await
                    .map_err(|error| Status::unavailable(error.to_string()))?;
                encode(&())
            }
            Request::Get(key) => {
                raft.ensure_linearizable()
                    .await
                    .map_err(|error| Status::unavailable(error.to_string()))?;
                encode(&state.get(key))
            }
        }))
    }
}
