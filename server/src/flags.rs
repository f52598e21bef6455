//! The command-line flags of `mettled`, with their environment variables and accepted values.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::BoolishValueParser;
use clap::{ArgAction, Parser, ValueEnum};

mod access;
mod addresses;
mod advertised_urls;
mod bounds;
mod command_line;
mod config_file;
mod configuration;
mod corruption_checks;
#[cfg(not(madsim))]
pub(crate) mod discovery;
mod go_duration;
mod ignored;
#[cfg(not(madsim))]
mod log_rotation;
mod secrets;
#[cfg(not(madsim))]
mod security;

pub use bounds::visit_bounds;
#[cfg(not(madsim))]
pub(crate) use command_line::takes_value;
pub use command_line::{ParsedFlags, StartError, read};
pub(crate) use go_duration::time;
#[cfg(not(madsim))]
pub(crate) use log_rotation::Rotation;
#[cfg(not(madsim))]
pub(crate) use security::tls_policy;

/// The default of `--snapshot-count`, as in etcd 3.6.
const SNAPSHOT_COUNT: u64 = 10_000;

/// The output of `--version`. Scripts written for etcd parse the second line.
const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), "\netcd Version: ", etcd_version!());

/// The footer of `--help`. Written out because `main` dispatches these subcommands before clap parses the flags.
const COMMANDS: &str = "\
Commands (run `mettled snapshot` or `mettled proxy --help` for details):
  mettled proxy --endpoints URL,…                    Run a caching gRPC proxy
  mettled snapshot save FILE --data-dir DIR          Save a snapshot of a stopped member
  mettled snapshot save FILE … --salvage             Save the intact data of a corrupt member
  mettled snapshot restore FILE [OPTIONS]            Create a data directory from a snapshot
  mettled snapshot status FILE                       Print a summary of a snapshot
  mettled export FILE --format etcd --data-dir DIR   Alias of `snapshot save`";

/// An etcd-compatible key-value server.
#[derive(Clone, Debug, Parser)]
#[command(name = "mettled", version = VERSION, max_term_width = 100, after_help = COMMANDS)]
pub struct Flags {
    /// Path to a YAML configuration file; if set, other flags and environment variables are ignored
    #[arg(long, env = "ETCD_CONFIG_FILE", value_name = "FILE")]
    config_file: Option<PathBuf>,
    /// Name of this member; must appear in --initial-cluster
    #[arg(long, env = "ETCD_NAME", default_value = "default")]
    name: String,
    /// Path to the data directory [default: NAME.etcd]
    #[arg(long, env = "ETCD_DATA_DIR", value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Path to a dedicated WAL directory [default: wal/ in the data directory]
    #[arg(long, env = "ETCD_WAL_DIR", value_name = "DIR")]
    pub wal_dir: Option<PathBuf>,
    /// URLs to listen on for client traffic
    #[arg(long, env = "ETCD_LISTEN_CLIENT_URLS", value_delimiter = ',', value_name = "URL,…")]
    #[arg(default_value = "http://localhost:2379")]
    listen_client_urls: Vec<String>,
    /// URLs to listen on for JSON, health and metrics requests; if set, --listen-client-urls serve only gRPC
    #[arg(long, env = "ETCD_LISTEN_CLIENT_HTTP_URLS", value_delimiter = ',', value_name = "URLS")]
    listen_client_http_urls: Vec<String>,
    /// Maximum concurrent streams per client connection, and concurrent JSON requests per address; 0 means unlimited
    #[arg(long, env = "ETCD_MAX_CONCURRENT_STREAMS", default_value_t = u32::MAX, value_name = "COUNT")]
    #[arg(hide_default_value = true)]
    max_concurrent_streams: u32,
    /// Client URLs to advertise to clients and the cluster [default: --listen-client-urls]
    #[arg(long, env = "ETCD_ADVERTISE_CLIENT_URLS", value_delimiter = ',', value_name = "URL,…")]
    advertise_client_urls: Vec<String>,
    /// URLs to listen on for peer traffic
    #[arg(long, env = "ETCD_LISTEN_PEER_URLS", value_delimiter = ',', value_name = "URL,…")]
    #[arg(default_value = "http://localhost:2380")]
    listen_peer_urls: Vec<String>,
    /// Peer URLs to advertise to the rest of the cluster
    #[arg(long, env = "ETCD_INITIAL_ADVERTISE_PEER_URLS", value_delimiter = ',')]
    #[arg(value_name = "URL,…", default_value = mettle_core::config::UNSAID)]
    initial_advertise_peer_urls: Vec<String>,
    /// Initial members of the cluster, for bootstrapping [default: this member alone]
    #[arg(long, env = "ETCD_INITIAL_CLUSTER", value_name = "NAME=URL,…")]
    initial_cluster: Option<String>,
    /// Whether to bootstrap a new cluster or join an existing one
    #[arg(long, env = "ETCD_INITIAL_CLUSTER_STATE", value_enum, default_value = "new")]
    initial_cluster_state: ClusterState,
    /// Token that distinguishes this cluster from others bootstrapped with the same URLs
    #[arg(long, env = "ETCD_INITIAL_CLUSTER_TOKEN", default_value = "etcd-cluster")]
    initial_cluster_token: String,
    #[cfg(not(madsim))]
    #[command(flatten)]
    discovery: discovery::DiscoveryFlags,
    /// Form a one-member cluster from this member's data after permanent loss of quorum; acts only once
    #[arg(long, env = "ETCD_FORCE_NEW_CLUSTER", action = ArgAction::Set, default_value = "false")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    force_new_cluster: bool,
    /// Reject membership changes that could cause loss of quorum
    #[arg(long, env = "ETCD_STRICT_RECONFIG_CHECK", action = ArgAction::Set, default_value = "true")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    strict_reconfig_check: bool,
    /// Maximum number of learners (non-voting members) in the cluster
    #[arg(long, env = "ETCD_MAX_LEARNERS", default_value_t = 1, value_name = "COUNT")]
    max_learners: u32,
    /// Promote a learner automatically once it has caught up (not in etcd)
    #[arg(long, env = "ETCD_PROMOTE_LEARNERS", action = ArgAction::Set, default_value = "false")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    promote_learners: bool,
    /// Vote and keep the log, but store no keys and serve no clients (not in etcd)
    #[arg(long, env = "ETCD_ARBITER", action = ArgAction::Set, default_value = "false")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    arbiter: bool,
    /// Stay a learner that serves reads and watches, and is never promoted (not in etcd)
    #[arg(long, env = "ETCD_READ_REPLICA", action = ArgAction::Set, default_value = "false")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    read_replica: bool,
    /// As the leader of three voters, let a follower commit what is durable on both (not in etcd)
    #[arg(long, env = "ETCD_FOLLOWER_COMMIT", action = ArgAction::Set, default_value = "true")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    follower_commit: bool,
    /// Use the redb B-tree backend instead of the segment backend when creating the state file (not in etcd)
    #[arg(long, env = "ETCD_STATE_REDB", action = ArgAction::Set, default_value = "false")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    state_redb: bool,
    /// Interval between the leader's heartbeats, in milliseconds
    #[arg(long, env = "ETCD_HEARTBEAT_INTERVAL", default_value_t = 100, value_name = "MS")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=60_000))]
    heartbeat_interval: u64,
    /// Time without contact from a leader before an election starts, in milliseconds
    #[arg(long, env = "ETCD_ELECTION_TIMEOUT", default_value_t = 1000, value_name = "MS")]
    #[arg(value_parser = clap::value_parser!(u64).range(5..=50_000))]
    election_timeout: u64,
    /// Number of applied entries between Raft log compactions; 0 means 10000
    #[arg(long, env = "ETCD_SNAPSHOT_COUNT", default_value_t = SNAPSHOT_COUNT, value_name = "ENTRIES")]
    snapshot_count: u64,
    /// Store size above which writes are rejected; 0 means 2 GiB, -1 disables the quota
    #[arg(long, env = "ETCD_QUOTA_BACKEND_BYTES", default_value_t = 0, value_name = "BYTES")]
    quota_backend_bytes: i64,
    /// Maximum size of a client request
    #[arg(long, env = "ETCD_MAX_REQUEST_BYTES", default_value_t = 1_572_864, value_name = "BYTES")]
    max_request_bytes: usize,
    /// Maximum number of operations in a transaction
    #[arg(long, env = "ETCD_MAX_TXN_OPS", default_value_t = 128, value_name = "COUNT")]
    max_txn_ops: usize,
    /// Interval between progress notifications to idle watchers that request them; 0 means 10m
    #[arg(long, env = "ETCD_WATCH_PROGRESS_NOTIFY_INTERVAL", default_value = "10m")]
    #[arg(value_parser = time, value_name = "TIME")]
    watch_progress_notify_interval: Duration,
    /// How to interpret --auto-compaction-retention
    #[arg(long, env = "ETCD_AUTO_COMPACTION_MODE", value_enum, default_value = "periodic")]
    auto_compaction_mode: CompactionMode,
    /// History to retain: hours or a duration such as 30m (periodic), or a revision count; 0 disables auto compaction
    #[arg(long, env = "ETCD_AUTO_COMPACTION_RETENTION", default_value = "0", value_name = "TIME")]
    auto_compaction_retention: String,
    /// Verify each WAL write by reading it back before acknowledging it (not in etcd)
    #[arg(long, env = "ETCD_WAL_READ_BACK", action = ArgAction::Set, default_value = "true")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    wal_read_back: bool,
    /// Found a cluster, or start a restored one, once a quorum of its members has answered instead of all (not in etcd)
    #[arg(long, env = "ETCD_FOUND_WITH_QUORUM", action = ArgAction::Set, default_value = "false")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    found_with_quorum: bool,
    /// Keep revisions consecutive after a restore or --force-new-cluster, although clients may have seen them (not in etcd)
    #[arg(long, env = "ETCD_REUSE_REVISIONS", action = ArgAction::Set, default_value = "false")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    reuse_revisions: bool,
    /// Disable fsync, for tests only; a power failure can corrupt the WAL and the state
    #[arg(long, env = "ETCD_UNSAFE_NO_FSYNC", action = ArgAction::Set, default_value = "false")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    pub unsafe_no_fsync: bool,
    /// Maximum time to wait for a quorum before notifying systemd that the member is ready
    #[arg(long, env = "ETCD_WAIT_CLUSTER_READY_TIMEOUT", default_value = "5s")]
    #[arg(value_parser = time, value_name = "TIME")]
    pub wait_cluster_ready_timeout: Duration,
    /// Log a warning for unary requests that take longer than this; 0 means 300ms
    #[arg(long, env = "ETCD_WARNING_UNARY_REQUEST_DURATION", default_value = "300ms")]
    #[arg(value_parser = time, value_name = "TIME")]
    warning_unary_request_duration: Duration,
    /// Additional URLs to listen on for /health and /metrics, which the client URLs also serve
    #[arg(long, env = "ETCD_LISTEN_METRICS_URLS", value_delimiter = ',', value_name = "URLS")]
    listen_metrics_urls: Vec<String>,
    #[command(flatten)]
    checks: corruption_checks::CheckFlags,
    #[cfg(not(madsim))]
    #[command(flatten)]
    security: security::SecurityFlags,
    #[command(flatten)]
    access: access::AccessFlags,

    /// Destinations of the log: stderr, stdout, or files to append to
    #[arg(long, env = "ETCD_LOG_OUTPUTS", value_delimiter = ',', default_value = "stderr")]
    #[arg(value_name = "OUTPUT,…")]
    pub log_outputs: Vec<String>,

    /// Minimum severity of log messages
    #[arg(long, env = "ETCD_LOG_LEVEL", value_enum, ignore_case = true, default_value = "info")]
    pub log_level: LogLevel,
    /// Format of log messages
    #[arg(long, env = "ETCD_LOG_FORMAT", value_enum, default_value = "json")]
    pub log_format: LogFormat,
    #[cfg(not(madsim))]
    #[command(flatten)]
    pub(crate) log_rotation: log_rotation::RotationFlags,
    #[command(flatten)]
    bounds: bounds::Bounds,
}

/// The values of `--initial-cluster-state`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum ClusterState {
    /// Bootstrap a new cluster, or restart from the data directory.
    New,
    /// Join a running cluster.
    Existing,
}

/// The values of `--auto-compaction-mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum CompactionMode {
    /// Retain history for a period of time.
    #[value(alias = "")]
    Periodic,
    /// Retain a number of revisions.
    Revision,
}

/// The values of `--log-level`, with etcd's names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogLevel {
    /// All messages.
    Debug,
    /// Operational messages, warnings and errors.
    Info,
    /// Warnings and errors.
    Warn,
    /// Errors only.
    Error,
    /// Same as error; accepted for compatibility with etcd.
    Panic,
    /// Same as error; accepted for compatibility with etcd.
    Fatal,
}

/// The values of `--log-format`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// One JSON object per line.
    Json,
    /// Human-readable text.
    Console,
}

/// An invalid flag value. The message gives the flag, the value and the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("--{flag} {value:?}: {why}")]
pub struct FlagError {
    flag: &'static str,
    value: String,
    why: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flags(args: &[&str]) -> Flags {
        Flags::try_parse_from(std::iter::once(&"mettled").chain(args)).expect("valid flags")
    }

    /// The expected ids are those that etcd 3.4.23 logs when started without flags.
    #[test]
    fn ids_are_derived_as_in_etcd() {
        let identity = flags(&[]).config().unwrap().identity().unwrap();
        assert_eq!(identity.member_id, 0x8e9e_05c5_2164_694d);
        assert_eq!(identity.cluster_id, 0xcdf8_1819_4e3a_8c32);
    }

    #[test]
    fn a_single_member_needs_no_flags_but_urls() {
        let config = flags(&["--listen-client-urls", "http://127.0.0.1:1"]).config().unwrap();
        assert_eq!(config.initial_cluster[0].name, "default");
        assert_eq!(config.advertise_client_urls, ["http://127.0.0.1:1"]);
        config.validate().unwrap();
    }

    #[test]
    fn a_peer_name_need_not_resolve_yet() {
        let cluster = "default=http://a.invalid:2380,b=http://b.invalid:2380,c=http://10.0.0.3:1";
        let config = flags(&["--initial-cluster", cluster]).config().unwrap();
        config.validate().unwrap();
        let [a, b, c] = &config.initial_cluster[..] else { panic!("expected three members") };
        assert_eq!((a.peer_addr.port(), c.peer_addr.to_string().as_str()), (2380, "10.0.0.3:1"));
        assert_ne!(a.peer_addr, b.peer_addr);
        for wrong in ["default=http://a", "default=http://:1", "default=a:1"] {
            assert!(flags(&["--initial-cluster", wrong]).config().is_err(), "{wrong}");
        }
    }

    #[test]
    fn times_are_written_as_go_writes_them() {
        let read = |text| time(text).map(|time| time.as_millis());
        assert_eq!(read("1m30s"), Ok(90_000));
        assert_eq!(read("10m0s"), Ok(600_000));
        assert_eq!(read("500ms"), Ok(500));
        assert_eq!(read("1.5h"), Ok(5_400_000));
        assert_eq!((read("0s"), read("0")), (Ok(0), Ok(0)));
        for wrong in ["", "5", "s", "1d", "99999999999999999999s"] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn zero_entries_are_the_default() {
        assert_eq!(flags(&["--snapshot-count", "0"]).config().unwrap().snapshot_count, 10_000);
    }

    #[test]
    fn errors_name_flag_value_and_remedy() {
        let text = |args: &[&str]| flags(args).config().unwrap_err().to_string();
        assert_eq!(
            text(&["--initial-cluster", "m1"]),
            r#"--initial-cluster "m1": expected NAME=URL, as in m1=http://10.0.0.1:2380"#
        );
        assert_eq!(
            text(&["--listen-client-urls", "127.0.0.1:2379"]),
            r#"--listen-client-urls "127.0.0.1:2379": expected a URL such as http://127.0.0.1:2379"#
        );
    }

    #[test]
    fn a_name_outside_the_cluster_is_refused() {
        let config = flags(&["--name", "x", "--initial-cluster", "m1=http://127.0.0.1:1"]);
        let error = config.config().unwrap().identity().unwrap_err();
        assert!(error.to_string().contains(r#""x" is not in --initial-cluster (m1)"#), "{error}");
    }
}
