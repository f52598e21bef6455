//! Converts the flags to a [`Config`], applying etcd's defaults and resolving addresses.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use mettle_core::config::{Config, InitialMember, Retention, is_socket, peer_addr, place, resolve};
use mettle_core::consensus::MemberKind;
use mettle_core::limits::{Limits, StoreLimits};

use super::addresses::{address, addresses, in_url};
use super::go_duration::time;
use super::{ClusterState, CompactionMode, FlagError, Flags, SNAPSHOT_COUNT};

/// The value used for `--watch-progress-notify-interval 0`.
const PROGRESS_AFTER: Duration = Duration::from_mins(10);
/// The value used for `--warning-unary-request-duration 0`.
const SLOW_CALL: Duration = Duration::from_millis(300);

/// Replaces a value of 0 with the default, as etcd does.
fn or_default<T: Default + PartialEq>(given: T, usual: T) -> T {
    if given == T::default() { usual } else { given }
}

impl Flags {
    /// Returns the data directory: `--data-dir`, or else `NAME.etcd`.
    pub fn data_dir(&self) -> PathBuf {
        self.data_dir.clone().unwrap_or_else(|| PathBuf::from(format!("{}.etcd", self.name)))
    }

    /// Validates the flags and builds the member's configuration.
    pub fn config(&self) -> Result<Config, FlagError> {
        let initial_cluster = members(&self.cluster())?;
        self.check_kind()?;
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
            snapshot_count: or_default(self.snapshot_count, SNAPSHOT_COUNT),
            // No limit on the count; the retained log is limited in bytes.
            snapshot_catchup_entries: u64::MAX,
            // etcd: 0 means the default of 2 GiB.
            quota_backend_bytes: match self.quota_backend_bytes {
                0 => 2 << 30,
                bytes => u64::try_from(bytes).unwrap_or(u64::MAX),
            },
            max_request_bytes: self.max_request_bytes,
            max_txn_ops: self.max_txn_ops,
            watch_progress_interval: or_default(
                self.watch_progress_notify_interval,
                PROGRESS_AFTER,
            ),
            slow_call: or_default(self.warning_unary_request_duration, SLOW_CALL),
            retention: self.retention()?,
            wal_segment_bytes: 16 << 20,
            limits: Limits {
                client_streams: or_default(self.max_concurrent_streams, u32::MAX),
                wal_reads_back: self.wal_read_back,
                founds_with_quorum: self.found_with_quorum,
                reuses_revisions: self.reuse_revisions,
                checks: self.checks.asked(),
                follower_commit: self.follower_commit,
                is_read_replica: self.read_replica,
                store: StoreLimits {
                    is_redb: self.state_redb,
                    is_keyless: self.arbiter,
                    ..StoreLimits::default()
                },
                ..Limits::default()
            },
        };
        self.bounds.set(&mut config)?;
        Ok(config)
    }

    fn check_kind(&self) -> Result<(), FlagError> {
        let refusal =
            |kind: MemberKind| kind.rules().force_refusal.filter(|_| self.force_new_cluster);
        let (flag, why) = match (self.arbiter, self.read_replica) {
            (true, true) => {
                ("arbiter", Some("an arbiter stores no keys, so it cannot be a --read-replica"))
            }
            (true, false) => ("arbiter", refusal(MemberKind::Arbiter)),
            (false, true) => ("read-replica", refusal(MemberKind::ReadReplica)),
            (false, false) => return Ok(()),
        };
        let Some(why) = why else { return Ok(()) };
        Err(FlagError { flag, value: "true".to_owned(), why: why.to_owned() })
    }

    /// Resolves `--listen-client-http-urls`, which must not share an address with `--listen-client-urls`.
    ///
    /// # Source
    /// etcd `embed/etcd.go`, `configureClientListeners`.
    fn http_addresses(&self, for_grpc: &[SocketAddr]) -> Result<Vec<SocketAddr>, FlagError> {
        let flag = "listen-client-http-urls";
        for url in &self.listen_client_http_urls {
            if for_grpc.contains(&address(flag, url)?) {
                let why = "this address is also in --listen-client-urls; use a different address, or omit this \
                           flag to serve both gRPC and HTTP there";
                return Err(FlagError { flag, value: url.clone(), why: why.to_owned() });
            }
        }
        addresses(flag, &self.listen_client_http_urls)
    }

    /// Returns the Unix sockets to listen on, each as its placeholder address and its URL.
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

    /// Returns the initial members as `NAME=URL,…`. Defaults to this member alone.
    pub(super) fn cluster(&self) -> String {
        self.initial_cluster.clone().unwrap_or_else(|| {
            let own = self.initial_advertise_peer_urls.iter();
            own.map(|url| format!("{}={url}", self.name)).collect::<Vec<_>>().join(",")
        })
    }

    /// Parses `--auto-compaction-retention`. A plain number means hours or revisions, depending on the mode.
    ///
    /// # Source
    /// etcd `embed/etcd.go`, `parseCompactionRetention`.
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
            // As in etcd, a duration is accepted here too, and its nanoseconds are used as the revision count.
            (CompactionMode::Revision, None) => {
                let why = "with --auto-compaction-mode revision, expected a number";
                let nanos = time(text).map_err(|_| wrong(why.to_owned()))?.as_nanos();
                Ok((nanos > 0).then(|| Retention::Revisions(nanos.try_into().unwrap_or(i64::MAX))))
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
            // As in etcd, a name is repeated for each of the member's URLs.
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
