//! Turns the flags into a [`Config`]: puts etcd's defaults in, and looks up names and addresses.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use super::addresses::{address, addresses, in_url};
use super::go_time::time;
use super::{ClusterState, CompactionMode, FlagError, Flags, SNAPSHOT_COUNT};
use crate::config::{Config, InitialMember, Retention, is_socket, peer_addr, place, resolve};
use crate::limits::{Limits, StoreLimits};

/// What `--watch-progress-notify-interval 0` stands for.
const PROGRESS_AFTER: Duration = Duration::from_mins(10);
/// What `--warning-unary-request-duration 0` stands for.
const SLOW_CALL: Duration = Duration::from_millis(300);

/// As in etcd, 0 stands for the default.
fn or_usual<T: Default + PartialEq>(given: T, usual: T) -> T {
    if given == T::default() { usual } else { given }
}

impl Flags {
    /// Where this member keeps its log and state.
    pub fn data_dir(&self) -> PathBuf {
        self.data_dir.clone().unwrap_or_else(|| PathBuf::from(format!("{}.etcd", self.name)))
    }

    /// Resolves names and addresses.
    pub fn config(&self) -> Result<Config, FlagError> {
        let initial_cluster = members(&self.cluster())?;
        self.check_own_urls(&initial_cluster)?;
        let listen_client = addresses("listen-client-urls", &self.listen_client_urls)?;
        let mut config = Config {
            name: self.name.clone(),
            listen_client_http: self.http_addresses(&listen_client)?,
            listen_client,
            listen_peer: addresses("listen-peer-urls", &self.listen_peer_urls)?,
            listen_metrics: addresses("listen-metrics-urls", &self.listen_metrics_urls)?,
            advertise_client_urls: self.advertised()?.to_vec(),
            initial_cluster,
            joins: self.initial_cluster_state == ClusterState::Existing,
            stands_alone: self.force_new_cluster,
            is_strict: self.strict_reconfig_check,
            learners_max: self.max_learners,
            promotes_learners: self.promote_learners,
            initial_cluster_token: self.initial_cluster_token.clone(),
            heartbeat_interval: Duration::from_millis(self.heartbeat_interval),
            election_timeout: Duration::from_millis(self.election_timeout),
            snapshot_count: or_usual(self.snapshot_count, SNAPSHOT_COUNT),
            // As many as there is room for.
            snapshot_catchup_entries: u64::MAX,
            // etcd: 0 means the default of 2 GiB.
            quota_backend_bytes: match self.quota_backend_bytes {
                0 => 2 << 30,
                bytes => u64::try_from(bytes).unwrap_or(u64::MAX),
            },
            max_request_bytes: self.max_request_bytes,
            max_txn_ops: self.max_txn_ops,
            watch_progress_interval: or_usual(self.watch_progress_notify_interval, PROGRESS_AFTER),
            slow_call: or_usual(self.warning_unary_request_duration, SLOW_CALL),
            retention: self.retention()?,
            wal_segment_bytes: 16 << 20,
            limits: Limits {
                client_streams: or_usual(self.max_concurrent_streams, u32::MAX),
                wal_reads_back: self.wal_read_back,
                checks: self.checks.asked(),
                store: StoreLimits { is_redb: self.state_redb, ..StoreLimits::default() },
                ..Limits::default()
            },
        };
        self.bounds.set(&mut config)?;
        Ok(config)
    }

    /// # Source
    /// etcd `embed/etcd.go`, `configureClientListeners`: no address stands in both flags.
    fn http_addresses(&self, for_grpc: &[SocketAddr]) -> Result<Vec<SocketAddr>, FlagError> {
        let flag = "listen-client-http-urls";
        for url in &self.listen_client_http_urls {
            if for_grpc.contains(&address(flag, url)?) {
                let why = "--listen-client-urls has this address too; give HTTP another one, or leave this \
                           flag out to serve both there";
                return Err(FlagError { flag, value: url.clone(), why: why.to_owned() });
            }
        }
        addresses(flag, &self.listen_client_http_urls)
    }

    /// The addresses that stand for socket files to listen on, each with its URL.
    pub fn sockets(&self) -> Vec<(SocketAddr, &str)> {
        let lists = [
            &self.listen_client_urls,
            &self.listen_client_http_urls,
            &self.listen_metrics_urls,
            &self.listen_peer_urls,
        ];
        let files = lists.into_iter().flatten().filter(|url| is_socket(url));
        files.filter_map(|url| Some((resolve(url).ok()?, place(url).ok()?))).collect()
    }

    /// All members, as `NAME=URL,…`.
    pub(super) fn cluster(&self) -> String {
        self.initial_cluster.clone().unwrap_or_else(|| {
            let own = self.initial_advertise_peer_urls.iter();
            own.map(|url| format!("{}={url}", self.name)).collect::<Vec<_>>().join(",")
        })
    }

    /// # Source
    /// etcd `embed/etcd.go`, `parseCompactionRetention`: a number counts hours or revisions.
    fn retention(&self) -> Result<Option<Retention>, FlagError> {
        let text = &self.auto_compaction_retention;
        let wrong =
            |why: String| FlagError { flag: "auto-compaction-retention", value: text.clone(), why };
        let count = text.parse::<u32>().ok();
        if text.is_empty() || count == Some(0) {
            return Ok(None);
        }
        match (self.auto_compaction_mode, count) {
            (CompactionMode::Revision, Some(count)) => Ok(Some(Retention::Revisions(count.into()))),
            (CompactionMode::Revision, None) => {
                Err(wrong("with --auto-compaction-mode revision, expected a number".to_owned()))
            }
            (CompactionMode::Periodic, Some(hours)) => {
                Ok(Some(Retention::Time(Duration::from_hours(hours.into()))))
            }
            (CompactionMode::Periodic, None) => {
                let time = time(text).map_err(wrong)?;
                Ok((!time.is_zero()).then_some(Retention::Time(time)))
            }
        }
    }
}

fn members(list: &str) -> Result<Vec<InitialMember>, FlagError> {
    let flag = "initial-cluster";
    let mut members: Vec<InitialMember> = Vec::new();
    for item in list.split(',').filter(|item| !item.is_empty()) {
        let Some((name, url)) = item.split_once('=') else {
            let why = "expected NAME=URL, as in m1=http://10.0.0.1:2380".to_string();
            return Err(FlagError { flag, value: item.to_string(), why });
        };
        let peer_addr = in_url(flag, url, peer_addr)?;
        match members.iter_mut().find(|member| member.name == name) {
            // etcd: a name may stand several times, once for each of its URLs.
            Some(member) => member.peer_urls.push(url.to_string()),
            None => members.push(InitialMember {
                name: name.to_string(),
                peer_urls: vec![url.to_string()],
                peer_addr,
            }),
        }
    }
    Ok(members)
}
