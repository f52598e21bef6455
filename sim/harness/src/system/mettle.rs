//! The [`System`] for Mettle's server: derives its configuration from the plan, and classifies its exits.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use mettle_platform::{BoxFuture, Platform};
use mettle_scenarios::plan::Plan;
use mettle_scenarios::settings::LimitSettings;
use mettle_server::api::AccessConfig;
use mettle_server::auth::{AuthConfig, TokenKind};
use mettle_server::config::{Config, InitialMember, Retention};
use mettle_server::limits::{CorruptionChecks, Limits, StoreLimits, WatchLimits};
use mettle_server::mvcc::StoreError;
use mettle_server::node::Fatal;
use mettle_server::probe::NAMES;
use mettle_server::server;
use mettle_server::wal::WalError;

use super::signer::HashSigner;
use super::wal_scan::WalScan;
use super::{Cause, CommandLine, Ended, LogReader, MemberSpec, Process, System};
use crate::disk::FileClass;
use crate::host::{CLIENT_PORT, HTTP_PORT, Host, PEER_PORT, client_url};
use crate::member::Member;

/// The longest interval between lease checkpoints. The default of five minutes is longer than a run.
pub const NOTE_AFTER: Duration = Duration::from_secs(10);

/// The name of [`Mettle`] in reports.
pub const METTLE: &str = "mettle";

/// Mettle's own server.
#[derive(Clone, Copy, Debug, Default)]
pub struct Mettle;

/// Runs a server until `stop` completes. All callers share this one compiled copy of its future.
pub(crate) fn run_server(
    config: Config,
    access: AccessConfig,
    platform: Platform,
    stop: BoxFuture<'static, ()>,
) -> BoxFuture<'static, Result<(), Fatal>> {
    Box::pin(server::run_with_access(config, access, platform, stop, None))
}

impl System for Mettle {
    fn name(&self) -> String {
        METTLE.to_owned()
    }

    fn run(&self, seat: MemberSpec, platform: Platform, stop: BoxFuture<'static, ()>) -> Process {
        let flags = CommandLine::of(&seat);
        self.run_with_flags(seat, flags, platform, stop)
    }

    fn run_with_flags(
        &self,
        seat: MemberSpec,
        flags: CommandLine,
        mut platform: Platform,
        stop: BoxFuture<'static, ()>,
    ) -> Process {
        let tuned = config(&seat.plan, seat.member, seat.life);
        let mut config = flags.config(seat.member, seat.life, tuned);
        crate::limits::lower(&seat.plan, &mut config);
        if seat.plan.members == 1 {
            // Without a peer listener, a single member does not wait for peers, so short plans keep their timing.
            config.listen_peer.clear();
        }
        if let Some(bytes) = seat.quota_bytes {
            config.quota_backend_bytes = bytes;
        }
        if seat.is_downgraded {
            config.limits.wal_spare_segments = 0;
        }
        let access = AccessConfig { auth: auth(&seat.plan.limits), ..AccessConfig::default() };
        if seat.plan.traffic.access {
            let shares_port = config.listen_client_http.is_empty();
            platform.net = super::certificate::with_root_certificates(platform.net, shares_port);
        }
        Box::pin(async move { run_server(config, access, platform, stop).await.map_err(ended) })
    }

    fn id(&self, seat: &MemberSpec) -> u64 {
        let identity = config(&seat.plan, seat.member, seat.life).identity();
        identity.expect("a plan's cluster configuration is valid").member_id
    }

    fn probes(&self) -> &'static [&'static str] {
        NAMES
    }

    fn log_reader(&self) -> Option<LogReader> {
        Some(|| Box::<WalScan>::default())
    }

    fn has_hashes(&self) -> bool {
        true
    }
}

fn ended(fatal: Fatal) -> Ended {
    Ended { reason: fatal.to_string(), cause: cause(&fatal), for_good: fatal.is_corruption() }
}

/// Classifies a fatal error by the kind of disk fault that can cause it.
fn cause(fatal: &Fatal) -> Cause {
    match fatal {
        // The WAL also fsyncs its parent directory, which belongs to another file class.
        Fatal::Wal(WalError::Io { path, .. }) => Cause::Error(FileClass::of(&format!("{path}/"))),
        Fatal::Wal(WalError::Poisoned) => Cause::Error(FileClass::Wal),
        Fatal::Wal(WalError::Corrupt { .. } | WalError::WrongVersion { .. }) => {
            Cause::Damaged(FileClass::Wal)
        }
        Fatal::Store(
            StoreError::Identity { .. } | StoreError::OfArbiter | StoreError::OfDataMember,
        )
        | Fatal::StateBehindLog { .. } => Cause::Lost(FileClass::State),
        Fatal::Store(error) if error.is_corruption() => Cause::Damaged(FileClass::State),
        Fatal::Store(_) => Cause::Error(FileClass::State),
        Fatal::Differs { .. } | Fatal::StateLost { .. } => Cause::Damaged(FileClass::State),
        Fatal::BeyondHelp(fatal) | Fatal::StartsAnew(fatal) => cause(fatal),
        Fatal::Io { .. } => Cause::Error(FileClass::Any),
        Fatal::Wal(WalError::WrongIdentity { .. })
        | Fatal::LogBehindState { .. }
        | Fatal::DiskLost { .. }
        | Fatal::LogLost
        | Fatal::LogOfAnotherLife { .. }
        | Fatal::Disowned { .. }
        | Fatal::Replaced { .. }
        | Fatal::Forked
        | Fatal::Superseded { .. }
        | Fatal::Removed { .. }
        | Fatal::Broken(_) => Cause::Lost(FileClass::Wal),
        Fatal::NotStopped(_) => Cause::Hung,
        Fatal::Config(_)
        | Fatal::NotForced(_)
        | Fatal::NotAMember { .. }
        | Fatal::TaskLost { .. } => Cause::Own,
    }
}

/// Returns the configuration of member `number` for its boot number `life`, counted from 1.
pub fn config(plan: &Plan, number: Member, life: u64) -> Config {
    let drawn = plan.limits.in_life(life);
    let addr = |number: Member, port| SocketAddr::new(Host::Member(number).ip(), port);
    let is_read_replica = plan.is_replica(number.into());
    let mut limits = Limits { is_read_replica, ..limits(&drawn) };
    // Shorten the wait before membership changes are allowed, because a run lasts only about a minute.
    limits.healthy_after = Duration::from_millis(plan.cluster.election_ms);
    limits.store.is_keyless = plan.arbiter() == Some(number.into());
    let initial_cluster = Member::all(if is_read_replica { plan.members } else { plan.voters() })
        .map(|number| {
            let peer_addr = addr(number, PEER_PORT);
            let peer_urls = vec![format!("http://{peer_addr}")];
            InitialMember { name: format!("{number}"), peer_urls, peer_addr }
        })
        .collect();
    Config {
        name: format!("{number}"),
        listen_client: vec![addr(number, CLIENT_PORT)],
        listen_client_http: Vec::from_iter(
            (plan.limits.http_apart == 1).then(|| addr(number, HTTP_PORT)),
        ),
        listen_peer: vec![addr(number, PEER_PORT)],
        listen_metrics: vec![],
        advertise_client_urls: vec![client_url(number, life)],
        initial_cluster,
        joins: false,
        stands_alone: false,
        is_strict: true,
        learners_max: 1 + plan.members - plan.voters(),
        promotes_learners: true,
        initial_cluster_token: "mettle-sim".to_owned(),
        heartbeat_interval: Duration::from_millis(plan.cluster.heartbeat_ms),
        election_timeout: Duration::from_millis(plan.cluster.election_ms),
        snapshot_count: plan.cluster.snapshot_count,
        snapshot_catchup_entries: plan.cluster.catch_up_entries,
        quota_backend_bytes: 0,
        max_request_bytes: 1_572_864,
        max_txn_ops: 128,
        watch_progress_interval: Duration::from_secs(1),
        slow_call: Duration::from_millis(300),
        retention: (plan.cluster.retention_s > 0)
            .then(|| Retention::Time(Duration::from_secs(plan.cluster.retention_s))),
        wal_segment_bytes: drawn.wal_segment_bytes,
        limits,
    }
}

fn auth(drawn: &LimitSettings) -> AuthConfig {
    let is_signed = drawn.signed_tokens == 1;
    AuthConfig {
        tokens: if is_signed { TokenKind::Signed(Arc::new(HashSigner)) } else { TokenKind::Simple },
        token_ttl: Duration::from_secs(drawn.token_ttl_s),
        // The lowest cost, because hashing takes real time.
        bcrypt_cost: 4,
        trusts_common_name: true,
    }
}

fn limits(drawn: &LimitSettings) -> Limits {
    let count = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
    let has_checks = drawn.corruption_checks == 1;
    Limits {
        append_bytes: count(drawn.append_bytes),
        inflight_appends: count(drawn.inflight_appends),
        inbox_events: count(drawn.inbox_events),
        turn_events: count(drawn.turn_events),
        waiting_proposals: count(drawn.waiting_proposals),
        unapplied_bytes: count(drawn.unapplied_bytes),
        outbox_messages: count(drawn.outbox_messages),
        outbox_bytes: count(drawn.outbox_bytes),
        slow_client_seconds: count(drawn.slow_client_s),
        // Keep the ballast file (reserved disk space) small, because corrupting it tests nothing.
        ballast_bytes: 128 << 10,
        wal_batch_bytes: count(drawn.wal_batch_bytes),
        wal_buffer_bytes: count(drawn.wal_buffer_bytes),
        wal_spare_segments: count(drawn.wal_spare_segments),
        follower_commit: drawn.follower_commit == 1,
        wal_reads_back: drawn.wal_read_back == 1,
        scrub_after: Duration::from_secs(drawn.scrub_s),
        // Keep this short, so that a member that returns after a longer absence needs a snapshot.
        absence_max: Duration::from_secs(2),
        note_after: Duration::from_secs(drawn.lease_checkpoint_s),
        checks: CorruptionChecks {
            at_start: has_checks,
            every: has_checks.then_some(Duration::from_secs(3)),
            after_compaction: has_checks.then_some(Duration::from_secs(1)),
        },
        store: StoreLimits {
            compaction_step_records: count(drawn.compaction_step),
            snapshot_chunk_bytes: count(drawn.chunk_bytes),
            values_bytes: count(drawn.values_bytes),
            unstored_bytes: count(drawn.unstored_bytes),
            // A quarter of the write-back buffer, as in production, but large enough for a few records.
            segment_bytes: count(drawn.unstored_bytes / 4).max(1 << 10),
            is_redb: drawn.redb == 1,
            ..StoreLimits::USUAL
        },
        watch: WatchLimits {
            outbox_responses: count(drawn.stream_responses),
            waiting_bytes: count(drawn.streams_bytes),
            fragment_bytes: count(drawn.response_bytes),
            response_bytes: count(drawn.response_bytes),
            scan_changes: count(drawn.scan_changes),
            sync_watchers: count(drawn.sync_watchers),
            recent_bytes: count(drawn.recent_bytes),
            ..WatchLimits::default()
        },
        ..Limits::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::MOVED_PEER_PORT;
    use crate::system::test_plan;

    #[test]
    fn members_find_each_other_and_clients_find_them() {
        let plan = test_plan("members = 3");
        let configs: Vec<Config> = Member::all(3).map(|member| config(&plan, member, 1)).collect();
        for (member, config) in Member::all(3).zip(&configs) {
            assert_eq!(config.name, member.to_string());
            assert_eq!(config.initial_cluster.len(), 3);
            let own = &config.initial_cluster[member.index()];
            assert_eq!((&own.name, &[own.peer_addr][..]), (&config.name, &config.listen_peer[..]));
            let client = SocketAddr::new(Host::Member(member).ip(), CLIENT_PORT);
            assert_eq!(config.listen_client, [client]);
            let same = config.initial_cluster.iter().map(|peer| peer.peer_addr);
            assert!(same.eq(configs[0].initial_cluster.iter().map(|peer| peer.peer_addr)));
        }
    }

    #[test]
    fn moving_a_member_changes_only_its_own_peer_address() {
        let (plan, member) = (Arc::new(test_plan("members = 3")), Member::new(2));
        let tuned = config(&plan, member, 1);
        let seat = MemberSpec {
            member,
            plan,
            joins: false,
            has_moved: true,
            is_downgraded: false,
            quota_bytes: None,
            life: 1,
        };
        let config = CommandLine::of(&seat).config(member, 1, tuned);
        let ports = config.initial_cluster.iter().map(|member| member.peer_addr.port());
        assert_eq!(ports.collect::<Vec<_>>(), [PEER_PORT, MOVED_PEER_PORT, PEER_PORT]);
        assert_eq!(config.listen_peer, [config.initial_cluster[1].peer_addr]);
        assert_eq!(config.own_peer_urls(), [crate::host::moved_peer_url(Member::new(2))]);
    }

    #[test]
    fn spare_segments_default_in_a_scenario_and_are_zero_if_a_plan_omits_them() {
        let defaults = limits(&test_plan("").limits);
        assert_eq!(defaults.wal_spare_segments, Limits::default().wal_spare_segments);
        assert_eq!(limits(&serde_json::from_str("{}").unwrap()).wal_spare_segments, 0);
    }

    #[test]
    fn a_restart_may_bring_other_limits() {
        let turns = |alternate: u32| {
            let plan = test_plan(&format!("[limits]\nturn_events = 8\nalternate = {alternate}"));
            [1, 2, 3].map(|life| config(&plan, Member::first(), life).limits.turn_events)
        };
        assert_eq!((turns(0), turns(1)), ([8, 8, 8], [8, 64, 8]));
    }

    #[test]
    fn an_error_of_the_log_belongs_to_the_files_that_it_names() {
        let of = |path: &str| {
            let source = std::io::Error::other("no");
            cause(&Fatal::Wal(WalError::Io { action: "sync", path: path.to_owned(), source }))
        };
        assert_eq!(of("wal"), Cause::Error(FileClass::Wal));
        assert_eq!(of("wal/0000000000000001.wal"), Cause::Error(FileClass::Wal));
        assert_eq!(of("the data directory"), Cause::Error(FileClass::State));
    }
}
