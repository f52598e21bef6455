//! Closed-loop clients: each sends a request, checks the response, and sends the next.

use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::ValueEnum;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_api::etcdserverpb::maintenance_client::MaintenanceClient;
use mettle_api::etcdserverpb::request_op::Request;
use mettle_server::transport::Channel;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::watch::Watchers;
use super::{lease, snapshot};
use crate::members::calls::{self, RPC_TIMEOUT};
use crate::members::cluster::Cluster;
use crate::members::data;

/// Value size, about that of a small Kubernetes object.
const VALUE_BYTES: usize = 256;
/// Number of connections that the clients share.
const CONNECTIONS: usize = 4;

/// The type of workload.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Work {
    /// Put a value.
    Put,
    /// Put a value if the key's revision is unchanged, as Kubernetes does.
    Swap,
    /// Read one key with a linearizable range request.
    Range,
    /// Grant a lease.
    Grant,
    /// Renew a lease on the client's keep-alive stream.
    KeepAlive,
    /// Put a key that has 1,000 watchers.
    Watch,
    /// Stream a snapshot of the store, as `etcdctl snapshot save` does.
    Snapshot,
    /// Restore that snapshot into a data directory, as `etcdctl snapshot restore` does.
    Restore,
}

impl Work {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Work::Put => "put",
            Work::Swap => "compare and swap",
            Work::Range => "linearizable range",
            Work::Grant => "lease grant",
            Work::KeepAlive => "lease keep-alive",
            Work::Watch => "event for 1,000 watchers",
            Work::Snapshot => "snapshot of 100 MB",
            Work::Restore => "restore of 100 MB",
        }
    }

    pub(crate) fn has_one_client(self) -> bool {
        self == Work::Watch || self.needs_full_store()
    }

    pub(crate) fn needs_full_store(self) -> bool {
        matches!(self, Work::Snapshot | Work::Restore)
    }
}

/// The parameters of one table row.
#[derive(Clone, Copy)]
pub(crate) struct Load {
    pub(crate) members: usize,
    pub(crate) work: Work,
    pub(crate) clients: usize,
}

impl Load {
    /// Creates the clients. Each writes its key and sends one unmeasured warm-up request.
    pub(crate) async fn connect(self, cluster: &Cluster, leader: usize) -> Vec<Client> {
        // Any member may be the leader. Starting at the leader gives every cluster the same distribution.
        let connections: Vec<Channel> =
            (0..CONNECTIONS).map(|n| cluster.channel((leader + n) % self.members)).collect();
        let mut clients = Vec::new();
        for number in 0..self.clients {
            let connection = &connections[number % CONNECTIONS];
            let mut client = Client {
                kv: KvClient::new(connection.clone()),
                leases: LeaseClient::new(connection.clone()),
                maintenance: MaintenanceClient::new(connection.clone()),
                key: data::key(number as u64),
                token: cluster.token.clone(),
                revision: 0,
                lease: None,
                watchers: None,
            };
            client.put().await;
            if self.work == Work::Watch {
                client.watchers = Some(Watchers::open(cluster, leader, client.key.clone()).await);
            }
            let mut uncounted = Vec::new();
            let first = Box::pin(client.send_one(self.work, &mut uncounted));
            timeout(RPC_TIMEOUT, first).await.expect("the warm-up request timed out");
            clients.push(client);
        }
        clients
    }

    /// Runs the clients for `duration` and returns the latency of each request.
    pub(crate) async fn run(self, clients: &mut Vec<Client>, duration: Duration) -> Vec<Duration> {
        let (work, end) = (self.work, Instant::now() + duration);
        let mut tasks = JoinSet::new();
        for mut client in clients.drain(..) {
            tasks.spawn(async move {
                let mut latencies = Vec::new();
                while Instant::now() < end {
                    client.send_one(work, &mut latencies).await;
                }
                (client, latencies)
            });
        }
        let ended = timeout(duration + RPC_TIMEOUT, tasks.join_all()).await;
        let mut all = Vec::new();
        for (client, latencies) in ended.expect("a request timed out") {
            clients.push(client);
            all.extend(latencies);
        }
        all
    }
}

/// A client that works on its own key.
pub(crate) struct Client {
    kv: KvClient<Channel>,
    leases: LeaseClient<Channel>,
    maintenance: MaintenanceClient<Channel>,
    key: Bytes,
    token: Option<tonic::metadata::AsciiMetadataValue>,
    /// The revision of the last write to `key`.
    revision: i64,
    /// The lease of the keep-alive workload.
    lease: Option<lease::KeptLease>,
    /// The watchers of `key` in the watch workload.
    watchers: Option<Watchers>,
}

impl Client {
    /// Sends one request and records its latency. The watch workload records one latency per event.
    async fn send_one(&mut self, work: Work, latencies: &mut Vec<Duration>) {
        let began = Instant::now();
        match work {
            Work::Put => self.put().await,
            Work::Swap => self.swap().await,
            Work::Range => self.range().await,
            Work::Grant => drop(calls::grant(&mut self.leases).await),
            Work::KeepAlive => match &mut self.lease {
                Some(lease) => lease.renew().await,
                None => self.lease = Some(lease::KeptLease::begin(&mut self.leases).await),
            },
            Work::Watch => {
                let put = self.request();
                let watchers = self.watchers.as_mut().expect("`connect` opens the watchers");
                latencies.extend(watchers.follow(&mut self.kv, put).await);
                return;
            }
            Work::Snapshot => snapshot::take(&mut self.maintenance, std::io::sink()).await,
            Work::Restore => unreachable!("restores run as a command, not as a client request"),
        }
        latencies.push(began.elapsed());
    }

    fn request(&self) -> pb::PutRequest {
        let value = data::value(VALUE_BYTES);
        pb::PutRequest { key: self.key.clone(), value, ..Default::default() }
    }

    fn with_token<T>(&self, message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.clone());
        }
        request
    }

    async fn put(&mut self) {
        let response = self.kv.put(self.with_token(self.request())).await.unwrap().into_inner();
        self.revision = response.header.unwrap().revision;
    }

    async fn swap(&mut self) {
        let unchanged = pb::Compare {
            result: CompareResult::Equal.into(),
            target: CompareTarget::Mod.into(),
            key: self.key.clone(),
            target_union: Some(TargetUnion::ModRevision(self.revision)),
            ..Default::default()
        };
        let read = pb::RangeRequest { key: self.key.clone(), ..Default::default() };
        let op = |request| vec![pb::RequestOp { request: Some(request) }];
        let txn = pb::TxnRequest {
            compare: vec![unchanged],
            success: op(Request::RequestPut(self.request())),
            failure: op(Request::RequestRange(read)),
        };
        let response = self.kv.txn(txn).await.unwrap().into_inner();
        assert!(response.succeeded, "compare and swap failed, but only this client writes the key");
        self.revision = response.header.unwrap().revision;
    }

    async fn range(&mut self) {
        let read = pb::RangeRequest { key: self.key.clone(), ..Default::default() };
        let response = self.kv.range(self.with_token(read)).await.unwrap().into_inner();
        assert_eq!(response.kvs[0].mod_revision, self.revision);
        assert_eq!(response.kvs[0].value.len(), VALUE_BYTES);
    }
}
