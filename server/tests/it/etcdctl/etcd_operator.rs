//! Replays how etcd-operator scales a cluster from 1 to 3, 5 and 3 members, with its flags and variables.
//!
//! Pods share one address here, so each has its own ports, and `localhost` stands for its DNS name.
//!
//! # Source
//! etcd-io/etcd-operator at commit 77c7f10, `internal/controller` and `internal/etcdutils`.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::cluster_client::ClusterClient;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::maintenance_client::MaintenanceClient;
use mettle_client::{Client, Endpoint, KeyRange, Options};
use mettle_server::platform::real;
use tonic::Status;

use super::client::{put, soon};
use super::tls::Members;
use crate::boot::temp_dir;
use crate::ports::free_addrs;

/// The pods of a cluster.
struct Pods {
    dir: PathBuf,
    /// The client port and the peer port of each pod.
    ports: Vec<[u16; 2]>,
    running: Vec<Members>,
}

/// Retries `step` as the operator's reconcile loop does.
async fn reconciled<T>(mut step: impl AsyncFnMut() -> Result<T, Status>) -> T {
    soon(async {
        loop {
            match step().await {
                Ok(result) => return result,
                Err(_) => real::clock().sleep(Duration::from_millis(200)).await,
            }
        }
    })
    .await
}

impl Pods {
    fn client(&self, n: usize) -> Client {
        Client::new([format!("http://localhost:{}", self.ports[n][0])], Options::default()).unwrap()
    }

    async fn endpoint(&self, n: usize) -> Result<Endpoint, Status> {
        self.client(n).anonymous_endpoint().await
    }

    fn peer_url(&self, n: usize) -> String {
        format!("http://localhost:{}", self.ports[n][1])
    }

    /// Starts pod `n` with the `ConfigMap` of a cluster of `size` members.
    fn start(&self, n: usize, size: usize) -> Members {
        let cluster: Vec<String> =
            (0..size).map(|n| format!("etcd-{n}={}", self.peer_url(n))).collect();
        let [client, peer] = self.ports[n];
        let mut command = Command::new(self.dir.join("etcd"));
        command.env_clear().stderr(Stdio::null());
        command.env("ETCD_INITIAL_CLUSTER_STATE", if size > 1 { "existing" } else { "new" });
        command
            .env("ETCD_INITIAL_CLUSTER", cluster.join(","))
            .env("ETCD_DATA_DIR", self.dir.join(n.to_string()));
        command.args([
            format!("--name=etcd-{n}"),
            format!("--listen-peer-urls=http://0.0.0.0:{peer}"),
            format!("--listen-client-urls=http://0.0.0.0:{client}"),
            format!("--initial-advertise-peer-urls={}", self.peer_url(n)),
            format!("--advertise-client-urls=http://localhost:{client}"),
        ]);
        Members(vec![command.spawn().unwrap()])
    }

    /// The operator's health check of one member.
    async fn health(&self, n: usize) -> Result<pb::StatusResponse, Status> {
        let read =
            pb::RangeRequest { key: "health".into(), serializable: true, ..Default::default() };
        KvClient::new(self.endpoint(n).await?).range(read).await?;
        let status = MaintenanceClient::new(self.endpoint(n).await?)
            .status(pb::StatusRequest {})
            .await?
            .into_inner();
        if status.errors.is_empty() {
            Ok(status)
        } else {
            Err(Status::unavailable(status.errors.join(", ")))
        }
    }

    /// Waits until all pods are healthy voters, and are the only members.
    async fn settle(&self) {
        for n in 0..self.running.len() {
            reconciled(async || self.health(n).await).await;
        }
        let list = pb::MemberListRequest { linearizable: true };
        let listed = reconciled(async || {
            ClusterClient::new(self.endpoint(0).await?).member_list(list).await
        })
        .await;
        let learners: Vec<bool> =
            listed.into_inner().members.iter().map(|member| member.is_learner).collect();
        assert_eq!(learners, vec![false; self.running.len()]);
    }

    async fn grow(&mut self) {
        let n = self.running.len();
        let add = pb::MemberAddRequest { peer_urls: vec![self.peer_url(n)], is_learner: true };
        let added = reconciled(async || {
            ClusterClient::new(self.endpoint(0).await?).member_add(add.clone()).await
        })
        .await;
        let promote = pb::MemberPromoteRequest { id: added.into_inner().member.unwrap().id };
        self.running.push(self.start(n, n + 1));
        reconciled(async || {
            let revision = |status: pb::StatusResponse| status.header.unwrap().revision;
            if 10 * revision(self.health(n).await?) < 9 * revision(self.health(0).await?) {
                return Err(Status::unavailable("the learner is not ready"));
            }
            ClusterClient::new(self.endpoint(0).await?).member_promote(promote).await
        })
        .await;
    }

    async fn shrink(&mut self) {
        let last = reconciled(async || self.health(self.running.len() - 1).await).await;
        let remove = pb::MemberRemoveRequest { id: last.header.unwrap().member_id };
        reconciled(async || {
            ClusterClient::new(self.endpoint(0).await?).member_remove(remove).await
        })
        .await;
        self.running.pop();
    }
}

#[test(slow)]
#[tokio::main]
async fn the_sequence_of_etcd_operator_keeps_every_key() {
    let dir = temp_dir("etcd-operator");
    std::fs::create_dir_all(&dir).unwrap();
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_mettled"), dir.join("etcd")).unwrap();
    let ports = free_addrs(10).chunks(2).map(|pair| [pair[0].port(), pair[1].port()]).collect();
    let mut pods = Pods { dir, ports, running: Vec::new() };
    pods.running.push(pods.start(0, 1));
    for (step, size) in [1, 2, 3, 4, 5, 4, 3].into_iter().enumerate() {
        if size > pods.running.len() {
            Box::pin(pods.grow()).await;
        } else if size < pods.running.len() {
            Box::pin(pods.shrink()).await;
        }
        Box::pin(pods.settle()).await;
        put(&pods.client(size - 1), &format!("step/{step}"), "v").await;
    }
    // A rolling restart gives each pod the current `ConfigMap`, which differs from the one that it first had.
    for n in (0..3).rev() {
        pods.running[n] = Members(Vec::new());
        pods.running[n] = pods.start(n, 3);
        Box::pin(pods.settle()).await;
        assert_eq!(soon(pods.client(n).count(KeyRange::prefix("step/"))).await.unwrap().value, 7);
    }
}
