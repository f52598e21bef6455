//! Requests over gRPC, from peers and from clients.

use std::time::Duration;

use openraft::error::{
    Infallible, InstallSnapshotError, RPCError, RaftError, RemoteError, Unreachable,
};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft::{BasicNode, RaftNetwork, RaftNetworkFactory};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

use crate::types::rpc::rpc_client::RpcClient;
use crate::types::{Types, encode};

const TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<u64>),
    Snapshot(InstallSnapshotRequest<Types>),
    Put(u64, u64),
    Get(u64),
}

pub(crate) struct Connection(RpcClient<Channel>);

impl Connection {
    /// Connects with the first call, and again whenever the connection is lost.
    pub(crate) fn to(address: &str) -> Connection {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .expect("an address is a valid authority");
        let endpoint = endpoint
            .connect_timeout(TIMEOUT)
            .http2_keep_alive_interval(TIMEOUT)
            .keep_alive_timeout(TIMEOUT);
        Connection(RpcClient::new(endpoint.connect_lazy()))
    }

    pub(crate) async fn call<R: DeserializeOwned>(
        &mut self,
        request: &Request,
    ) -> Result<R, Status> {
        let response = self.0.call(encode(request)).await?.into_inner();
        postcard::from_bytes(&response).map_err(|error| Status::internal(error.to_string()))
    }
}

pub(crate) struct Network;

impl RaftNetworkFactory<Types> for Network {
    type Network = Peer;

    async fn new_client(&mut self, id: u64, node: &BasicNode) -> Peer {
        Peer { id, connection: Connection::to(&node.addr) }
    }
}

pub(crate) struct Peer {
    id: u64,
    connection: Connection,
}

type Sent<R, E = Infallible> = Result<R, RPCError<u64, BasicNode, RaftError<u64, E>>>;

impl Peer {
    async fn send<R: DeserializeOwned, E: std::error::Error + DeserializeOwned>(
        &mut self,
        request: Request,
    ) -> Sent<R, E> {
        let response = self.connection.call::<Result<R, RaftError<u64, E>>>(&request).await;
        Ok(response
            .map_err(|status| Unreachable::new(&status))?
            .map_err(|error| RemoteError::new(self.id, error))?)
    }
}

impl RaftNetwork<Types> for Peer {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Sent<AppendEntriesResponse<u64>> {
        self.send(Request::Append(request)).await
    }

    async fn vote(&mut self, request: VoteRequest<u64>, _: RPCOption) -> Sent<VoteResponse<u64>> {
        self.send(Request::Vote(request)).await
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<Types>,
        _: RPCOption,
    ) -> Sent<InstallSnapshotResponse<u64>, InstallSnapshotError> {
        self.send(Request::Snapshot(request)).await
    }
}
