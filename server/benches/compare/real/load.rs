//! Clients that ask, wait for the answer, look at it and ask again.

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
use crate::members::calls::{self, PATIENCE};
use crate::members::cluster::Cluster;
use crate::members::data;

/// Values are as long as a small object of Kubernetes.
const VALUE_BYTES: usize = 256;
/// Connections that the clients share.
const CONNECTIONS: usize = 4;

/// What is asked.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Work {
    /// A value is written.
    Put,
    /// A value is written if nobody changed it since, as Kubernetes does.
    Swap,
    /// A key is read, linearizably.
    Range,
    /// A lease is granted.
    Grant,
    /// A lease is renewed, on a stream of its owner.
    KeepAlive,
    /// A value is written, and 1,000 watchers of its key are told.
    Watch,
    /// The whole store is sent, as for `etcdctl snapshot save`.
    Snapshot,
    /// A data directory is made of that snapshot, as by `etcdctl snapshot restore`.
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

/// What a row asks of each server.
#[derive(Clone, Copy)]
pub(crate) struct Load {
    pub(crate) members: usize,
    pub(crate) work: Work,
    pub(crate) clients: usize,
}

impl Load {
    /// The clients, each with its key in the store and one answer.
    pub(crate) async fn connect(self, cluster: &Cluster, leader: usize) -> Vec<Client> {
        // Who leads is chance, so the count begins at the leader.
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
                revision: 0,
                lease: None,
                watchers: None,
            };
            client.put().await;
            if self.work == Work::Watch {
                client.watchers = Some(Watchers::open(cluster, leader, client.key.clone()).await);
            }
            let mut uncounted = Vec::new();
            let first = Box::pin(client.ask(self.work, &mut uncounted));
            timeout(PATIENCE, first).await.expect("the first call is answered");
            clients.push(client);
        }
        clients
    }

    /// Lets the clients ask for so long; answers how long each call took.
    pub(crate) async fn run(self, clients: &mut Vec<Client>, duration: Duration) -> Vec<Duration> {
        let (work, end) = (self.work, Instant::now() + duration);
        let mut asking = JoinSet::new();
        for mut client in clients.drain(..) {
            asking.spawn(async move {
                let mut latencies = Vec::new();
                while Instant::now() < end {
                    client.ask(work, &mut latencies).await;
                }
                (client, latencies)
            });
        }
        let ended = timeout(duration + PATIENCE, asking.join_all()).await;
        let mut all = Vec::new();
        for (client, latencies) in ended.expect("every call is answered") {
            clients.push(client);
            all.extend(latencies);
        }
        all
    }
}

/// A client with a key of its own.
pub(crate) struct Client {
    kv: KvClient<Channel>,
    leases: LeaseClient<Channel>,
    maintenance: MaintenanceClient<Channel>,
    key: Bytes,
    /// In which the key was written last.
    revision: i64,
    /// The lease that is kept alive.
    lease: Option<lease::Owned>,
    /// Those who watch the key.
    watchers: Option<Watchers>,
}

impl Client {
    /// Asks once, and notes how long the answer took. With watchers, each event counts as an answer.
    async fn ask(&mut self, work: Work, latencies: &mut Vec<Duration>) {
        let began = Instant::now();
        match work {
            Work::Put => self.put().await,
            Work::Swap => self.swap().await,
            Work::Range => self.range().await,
            Work::Grant => drop(calls::grant(&mut self.leases).await),
            Work::KeepAlive => match &mut self.lease {
                Some(lease) => lease.renew().await,
                None => self.lease = Some(lease::Owned::begin(&mut self.leases).await),
            },
            Work::Watch => {
                let put = self.request();
                let watchers = self.watchers.as_mut().expect("they came with the client");
                latencies.extend(watchers.follow(&mut self.kv, put).await);
                return;
            }
            Work::Snapshot => snapshot::take(&mut self.maintenance, std::io::sink()).await,
            Work::Restore => unreachable!("a program restores, and no client asks for it"),
        }
        latencies.push(began.elapsed());
    }

    fn request(&self) -> pb::PutRequest {
        let value = data::value(VALUE_BYTES);
        pb::PutRequest { key: self.key.clone(), value, ..Default::default() }
    }

    async fn put(&mut self) {
        let answer = self.kv.put(self.request()).await.unwrap().into_inner();
        self.revision = answer.header.unwrap().revision;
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
        let answer = self.kv.txn(txn).await.unwrap().into_inner();
        assert!(answer.succeeded, "nobody else writes the key");
        self.revision = answer.header.unwrap().revision;
    }

    async fn range(&mut self) {
        let read = pb::RangeRequest { key: self.key.clone(), ..Default::default() };
        let answer = self.kv.range(read).await.unwrap().into_inner();
        assert_eq!(answer.kvs[0].mod_revision, self.revision);
        assert_eq!(answer.kvs[0].value.len(), VALUE_BYTES);
    }
}
