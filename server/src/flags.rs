//! Declares etcd's flags, their environment names, and the values that a flag may have.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::BoolishValueParser;
use clap::{ArgAction, Parser, ValueEnum};

mod addresses;
mod bounds;
mod checks;
mod command_line;
mod config_file;
mod configuration;
#[cfg(not(madsim))]
pub(crate) mod discovery;
mod go_time;
mod left_out;
mod own_urls;
mod secrets;
#[cfg(not(madsim))]
mod security;

#[cfg(not(madsim))]
pub(crate) use command_line::takes_value;
pub use command_line::{StartError, Started, read};
use go_time::time;

/// Entries applied before the log is cut, unless a flag says otherwise; etcd 3.6 has the same.
const SNAPSHOT_COUNT: u64 = 10_000;

/// What `--version` says; scripts look for the second line.
const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), "\netcd Version: ", etcd_version!());

/// The end of `--help`. `main` takes these words before the flags are read, so clap does not know them.
const COMMANDS: &str = "\
Commands (`mettled snapshot` says more):
  mettled snapshot save FILE --data-dir DIR          Save the state of a member that does not run
  mettled snapshot save FILE … --salvage             Save what is intact of a damaged member
  mettled snapshot restore FILE [OPTIONS]            Make a data directory of a snapshot
  mettled snapshot status FILE                       Say what a snapshot holds
  mettled export FILE --format etcd --data-dir DIR   The same as `snapshot save`";

/// An etcd-compatible key-value server.
#[derive(Clone, Debug, Parser)]
#[command(name = "mettled", version = VERSION, max_term_width = 100, after_help = COMMANDS)]
pub struct Flags {
    /// File with the flags in YAML; nothing else counts then
    #[arg(long, env = "ETCD_CONFIG_FILE", value_name = "FILE")]
    config_file: Option<PathBuf>,
    /// Name of this member; must be in --initial-cluster
    #[arg(long, env = "ETCD_NAME", default_value = "default")]
    name: String,
    /// Folder of this member's log and state [default: NAME.etcd]
    #[arg(long, env = "ETCD_DATA_DIR", value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Folder of the log, on a disk of its own [default: wal/ in the data directory]
    #[arg(long, env = "ETCD_WAL_DIR", value_name = "DIR")]
    pub wal_dir: Option<PathBuf>,
    /// Where clients connect to
    #[arg(long, env = "ETCD_LISTEN_CLIENT_URLS", value_delimiter = ',', value_name = "URL,…")]
    #[arg(default_value = "http://localhost:2379")]
    listen_client_urls: Vec<String>,
    /// Where JSON, health and metrics are served; --listen-client-urls then serve gRPC alone
    #[arg(long, env = "ETCD_LISTEN_CLIENT_HTTP_URLS", value_delimiter = ',', value_name = "URLS")]
    listen_client_http_urls: Vec<String>,
    /// Streams that a client has at once on one connection, and requests of JSON at once on one address; 0 for any
    #[arg(long, env = "ETCD_MAX_CONCURRENT_STREAMS", default_value_t = u32::MAX, value_name = "COUNT")]
    #[arg(hide_default_value = true)]
    max_concurrent_streams: u32,
    /// What clients are told to connect to [default: the listen URLs]
    #[arg(long, env = "ETCD_ADVERTISE_CLIENT_URLS", value_delimiter = ',', value_name = "URL,…")]
    advertise_client_urls: Vec<String>,
    /// Where peers connect to
    #[arg(long, env = "ETCD_LISTEN_PEER_URLS", value_delimiter = ',', value_name = "URL,…")]
    #[arg(default_value = "http://localhost:2380")]
    listen_peer_urls: Vec<String>,
    /// What peers are told to connect to
    #[arg(long, env = "ETCD_INITIAL_ADVERTISE_PEER_URLS", value_delimiter = ',')]
    #[arg(value_name = "URL,…", default_value = crate::config::UNSAID)]
    initial_advertise_peer_urls: Vec<String>,
    /// All members at the start [default: NAME=its peer URLs]
    #[arg(long, env = "ETCD_INITIAL_CLUSTER", value_name = "NAME=URL,…")]
    initial_cluster: Option<String>,
    /// Whether the cluster is started for the first time
    #[arg(long, env = "ETCD_INITIAL_CLUSTER_STATE", value_enum, default_value = "new")]
    initial_cluster_state: ClusterState,
    /// Keeps clusters with the same URLs apart
    #[arg(long, env = "ETCD_INITIAL_CLUSTER_TOKEN", default_value = "etcd-cluster")]
    initial_cluster_token: String,
    #[cfg(not(madsim))]
    #[command(flatten)]
    discovery: discovery::DiscoveryFlags,
    /// Go on alone with what this member has, when the others are lost for good; for one start
    #[arg(long, env = "ETCD_FORCE_NEW_CLUSTER", action = ArgAction::Set, default_value = "false")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    force_new_cluster: bool,
    /// Refuse a change of members that a quorum might not survive
    #[arg(long, env = "ETCD_STRICT_RECONFIG_CHECK", action = ArgAction::Set, default_value = "true")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    strict_reconfig_check: bool,
    /// Most members that receive without voting
    #[arg(long, env = "ETCD_MAX_LEARNERS", default_value_t = 1, value_name = "COUNT")]
    max_learners: u32,
    /// Have a learner vote once it has caught up (not in etcd)
    #[arg(long, env = "ETCD_PROMOTE_LEARNERS", action = ArgAction::Set, default_value = "false")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    promote_learners: bool,
    /// Keep a new state in redb, a B-tree, instead of in segments (not in etcd)
    #[arg(long, env = "ETCD_STATE_REDB", action = ArgAction::Set, default_value = "false")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    state_redb: bool,
    /// Milliseconds between a leader's heartbeats
    #[arg(long, env = "ETCD_HEARTBEAT_INTERVAL", default_value_t = 100, value_name = "MS")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=60_000))]
    heartbeat_interval: u64,
    /// Milliseconds without a leader before an election
    #[arg(long, env = "ETCD_ELECTION_TIMEOUT", default_value_t = 1000, value_name = "MS")]
    #[arg(value_parser = clap::value_parser!(u64).range(5..=50_000))]
    election_timeout: u64,
    /// Entries applied before the log is cut; 0 for 10000
    #[arg(long, env = "ETCD_SNAPSHOT_COUNT", default_value_t = SNAPSHOT_COUNT, value_name = "ENTRIES")]
    snapshot_count: u64,
    /// Size of the state above which writes are refused; 0 for 2 GiB, -1 for none
    #[arg(long, env = "ETCD_QUOTA_BACKEND_BYTES", default_value_t = 0, value_name = "BYTES")]
    quota_backend_bytes: i64,
    /// Largest request taken from a client
    #[arg(long, env = "ETCD_MAX_REQUEST_BYTES", default_value_t = 1_572_864, value_name = "BYTES")]
    max_request_bytes: usize,
    /// Most operations in one transaction
    #[arg(long, env = "ETCD_MAX_TXN_OPS", default_value_t = 128, value_name = "COUNT")]
    max_txn_ops: usize,
    /// Time without events after which a watcher that wants it is told how far it is; 0 for 10m
    #[arg(long, env = "ETCD_WATCH_PROGRESS_NOTIFY_INTERVAL", default_value = "10m")]
    #[arg(value_parser = time, value_name = "TIME")]
    watch_progress_notify_interval: Duration,
    /// What --auto-compaction-retention counts
    #[arg(long, env = "ETCD_AUTO_COMPACTION_MODE", value_enum, default_value = "periodic")]
    auto_compaction_mode: CompactionMode,
    /// History that is kept: hours or a time such as 30m, or so many revisions; 0 for all
    #[arg(long, env = "ETCD_AUTO_COMPACTION_RETENTION", default_value = "0", value_name = "TIME")]
    auto_compaction_retention: String,
    /// Read every write of the log back from the disk before it counts, for disks that lose writes (not in etcd)
    #[arg(long, env = "ETCD_WAL_READ_BACK", action = ArgAction::Set, default_value = "false")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    wal_read_back: bool,
    /// Do not make anything durable: a power cut damages log and state; for tests
    #[arg(long, env = "ETCD_UNSAFE_NO_FSYNC", action = ArgAction::Set, default_value = "false")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    pub unsafe_no_fsync: bool,
    /// Systemd is told that the member has started after this time, also when no quorum answers yet
    #[arg(long, env = "ETCD_WAIT_CLUSTER_READY_TIMEOUT", default_value = "5s")]
    #[arg(value_parser = time, value_name = "TIME")]
    pub wait_cluster_ready_timeout: Duration,
    /// Calls that take longer are logged, but for those that are streams; 0 for 300ms
    #[arg(long, env = "ETCD_WARNING_UNARY_REQUEST_DURATION", default_value = "300ms")]
    #[arg(value_parser = time, value_name = "TIME")]
    warning_unary_request_duration: Duration,
    /// More addresses for /health and /metrics, which every client URL serves too
    #[arg(long, env = "ETCD_LISTEN_METRICS_URLS", value_delimiter = ',', value_name = "URLS")]
    listen_metrics_urls: Vec<String>,
    #[command(flatten)]
    checks: checks::CheckFlags,
    #[cfg(not(madsim))]
    #[command(flatten)]
    security: security::SecurityFlags,
    /// How much to log
    #[arg(long, env = "ETCD_LOG_LEVEL", value_enum, ignore_case = true, default_value = "info")]
    pub log_level: LogLevel,
    /// How to log: json for machines, console for people
    #[arg(long, env = "ETCD_LOG_FORMAT", value_enum, default_value = "json")]
    pub log_format: LogFormat,
    #[command(flatten)]
    bounds: bounds::Bounds,
}

/// `--initial-cluster-state`
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum ClusterState {
    /// Started for the first time, or again from its own data.
    New,
    /// Joins a running cluster.
    Existing,
}

/// `--auto-compaction-mode`
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum CompactionMode {
    /// Time.
    #[value(alias = "")]
    Periodic,
    /// Revisions.
    Revision,
}

/// `--log-level`, in etcd's words.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogLevel {
    /// Everything.
    Debug,
    /// What an operator wants to know.
    Info,
    /// What may be wrong.
    Warn,
    /// What is wrong.
    Error,
    /// Taken for etcd's sake; the same as error.
    Panic,
    /// Taken for etcd's sake; the same as error.
    Fatal,
}

/// `--log-format`
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// One JSON object a line.
    Json,
    /// For people.
    Console,
}

/// A flag whose value cannot be used: which, the value, and what to do.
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

    /// etcd 3.4.23 logs these ids when it starts without flags.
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
    fn a_peer_may_have_a_name_that_nobody_knows_yet() {
        let cluster = "default=http://a.invalid:2380,b=http://b.invalid:2380,c=http://10.0.0.3:1";
        let config = flags(&["--initial-cluster", cluster]).config().unwrap();
        config.validate().unwrap();
        let [a, b, c] = &config.initial_cluster[..] else { panic!("three members") };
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
