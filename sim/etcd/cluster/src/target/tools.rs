//! The parts of Mettle's server that a run calls directly: its offline tools, its proxy, and members on spare machines.

use std::ops::Range;
use std::panic::PanicHookInfo;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mettle_checker::history::Blob;
use mettle_client::{CacheOptions, Client};
use mettle_observe::model::Flags;
use mettle_observe::spec::RunSpec;
use mettle_platform::{BoxFuture, Clock, Listener, Platform};
use mettle_world::member::Member;

/// Key, value, and `[create_revision, mod_revision, version, lease]`.
pub type StoredKey = (Blob, Blob, [i64; 4]);

/// The keys and values of a bucket of a bbolt file.
pub type Bucket = Vec<(Vec<u8>, Vec<u8>)>;

/// The code of Mettle's server. The futures are boxed, so that none of it is compiled into this crate.
pub trait Tools: Send + Sync + 'static {
    /// Returns the names of the server's probes.
    fn probes(&self) -> &'static [&'static str];

    /// Parses a snapshot file. Returns its revision and its live keys in key order.
    fn read_snapshot(&self, file: Vec<u8>) -> Result<(i64, Vec<StoredKey>), String>;

    /// Returns the keys and values of each of these buckets of a bbolt file. `read` returns the file's bytes in a range.
    fn read_buckets(
        &self,
        read: &dyn Fn(Range<u64>) -> Vec<u8>,
        names: &[&str],
    ) -> Result<Vec<Bucket>, String>;

    /// Runs `mettled snapshot save` on the data directory of a stopped member. Returns `None` if it refuses.
    fn save(&self, settings: &Settings, platform: &Platform) -> BoxFuture<'static, Option<Backup>>;

    /// Like [`Tools::save`], with `--salvage`.
    fn salvage(
        &self,
        settings: &Settings,
        platform: &Platform,
    ) -> BoxFuture<'static, Option<Salvage>>;

    /// Runs `mettled snapshot restore`.
    fn restore(
        &self,
        settings: &Settings,
        platform: &Platform,
        file: &[u8],
        options: RestoreOptions,
    ) -> BoxFuture<'static, Result<(), String>>;

    /// Runs a member outside the run's cluster until `stop` completes. An error is the reason for its exit.
    fn serve(
        &self,
        settings: &Settings,
        platform: Platform,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, Result<(), String>>;

    /// Runs `mettled proxy`.
    fn serve_proxy(&self, proxy: LinkedProxy) -> BoxFuture<'static, ()>;

    /// Returns the part of a member's file that recovery or salvage may use.
    fn usable_bytes<'a>(&self, path: &str, bytes: &'a [u8]) -> &'a [u8];

    /// Returns a `members` file as the releases wrote it that did not store the ids in it.
    fn members_file_without_ids(&self, file: &[u8]) -> Vec<u8> {
        file.to_vec()
    }

    /// Returns whether a WAL segment has the format of a recycled one, which the previous version cannot read.
    fn is_recycled_segment(&self, bytes: &[u8]) -> bool;

    /// Plays the case of the Raft core that `seed` draws, and adds to the cases that each check has `examined`. Returns
    /// the violated check and its message, if there is one.
    #[cfg(madsim)]
    fn test_core(
        &self,
        seed: u64,
        examined: &mut std::collections::BTreeMap<&'static str, u64>,
    ) -> Option<(&'static str, String)>;

    /// Returns whether the server catches this panic, so that it does not end the run.
    fn catches(&self, panic: &PanicHookInfo<'_>) -> bool;
}

/// Selects the configuration of a tool, or of a member on a spare machine. The limits come from the plan.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The plan of the run.
    pub spec: Arc<RunSpec>,
    /// The machine.
    pub member: Member,
    /// The cluster that it belongs to.
    pub placement: Placement,
}

/// The cluster that a machine belongs to.
#[derive(Clone, Debug)]
pub enum Placement {
    /// The run's cluster, as it was first configured.
    Planned,
    /// The cluster that these flags name.
    Flags(Flags),
    /// A cluster of this member alone.
    Alone,
    /// The cluster of a recovery drill.
    Drill(Flags, DrillSettings),
}

/// The settings that a drill chooses for one boot of a member.
#[derive(Clone, Copy, Debug)]
pub struct DrillSettings {
    /// The number of boots in the drill so far, which selects the plan's limits.
    pub boot: u64,
    /// The election timeout.
    pub election: Duration,
    /// The interval between lease checkpoints.
    pub lease_checkpoint: Duration,
    /// `--max-learners`.
    pub learners_max: u32,
    /// `--strict-reconfig-check`.
    pub is_strict: bool,
    /// `--found-with-quorum`.
    pub founds_with_quorum: bool,
    /// Whether it stores no keys.
    pub is_arbiter: bool,
    /// Whether it is a read replica.
    pub is_replica: bool,
}

/// A snapshot of a data directory.
pub struct Backup {
    /// The snapshot file.
    pub file: Vec<u8>,
    /// The number of writes in the WAL that the file omits.
    pub writes_left: usize,
}

/// What salvage recovered from a data directory.
pub struct Salvage {
    /// The snapshot file, or why it could not be written.
    pub file: Result<Vec<u8>, String>,
    /// The number of writes in the WAL that the file omits.
    pub writes_left: usize,
    /// Whether the command warned of lost data.
    pub reports_loss: bool,
}

/// The options of a restore.
#[derive(Clone, Copy, Debug, Default)]
pub struct RestoreOptions {
    /// `--bump-revision` with `--mark-compacted`, unless it is 0.
    pub bump: i64,
    /// `--drop-auth`.
    pub drops_auth: bool,
}

/// Everything that the linked proxy runs on.
pub struct LinkedProxy {
    /// Its flags.
    pub options: ProxyOptions,
    /// Its connection to the cluster.
    pub client: Client,
    /// Its host's clock.
    pub clock: Arc<dyn Clock>,
    /// The socket on which it serves.
    pub listener: Box<dyn Listener>,
}

/// The flags of `mettled proxy`.
#[derive(Clone)]
pub struct ProxyOptions {
    /// A prefix that is added to every key of a request, and removed from every key of a response.
    pub namespace: Bytes,
    /// The prefix, within the namespace, of the keys to cache.
    pub cache_prefix: Bytes,
    /// The cache's limits and timeouts.
    pub cache: CacheOptions,
    /// The URL that `MemberList` returns instead of the cluster's members.
    pub advertise_client_url: Option<String>,
    /// Whether the proxy presents a client certificate, whose user the callers must not inherit.
    pub has_certificate: bool,
    /// Maximum size of a request, in bytes.
    pub request_bytes: usize,
    /// Interval between progress notifications to idle watchers that request them.
    pub progress_interval: Duration,
    /// `--bound-answers-bytes` and `--max-recv-bytes`, unless they have their defaults.
    pub response_limits: Option<(usize, usize)>,
}

impl ProxyOptions {
    /// Returns the default flags, but for these two.
    #[cfg(madsim)]
    pub(crate) fn new(cache: CacheOptions, progress_interval: Duration) -> ProxyOptions {
        ProxyOptions {
            namespace: Bytes::new(),
            cache_prefix: Bytes::new(),
            cache,
            advertise_client_url: None,
            has_certificate: false,
            request_bytes: mettle_checker::ClusterSettings::default().max_request_bytes as usize,
            progress_interval,
            response_limits: None,
        }
    }
}
