//! Derives a member's configuration from the plan and from its flags.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use mettle_cluster::target::limits::of_requests;
use mettle_observe::model::Flags;
use mettle_observe::spec::RunSpec;
use mettle_scenarios::plan::Plan;
use mettle_scenarios::settings::LimitSettings;
use mettle_server::auth::{AuthConfig, TokenKind};
use mettle_server::config::{Config, InitialMember, Retention};
use mettle_server::flags::{self, visit_bounds};
use mettle_server::limits::{CorruptionChecks, Limits, StoreLimits, WatchLimits};
use mettle_world::host::{CLIENT_PORT, HTTP_PORT, Host, PEER_PORT, client_url};
use mettle_world::member::Member;

use super::signer::HashSigner;

/// Parses the flags as `mettled` does. Timing and limits come from `tuned`, because some of them have no flag.
pub(crate) fn parse_flags(flags: &Flags, member: Member, start: u64, tuned: Config) -> Config {
    let started = flags::read(flags.args(member, start), []).expect("the flags are valid");
    let parsed = started.flags.config().expect("the flags are valid");
    Config {
        name: parsed.name,
        listen_client: parsed.listen_client,
        listen_peer: parsed.listen_peer,
        advertise_client_urls: parsed.advertise_client_urls,
        initial_cluster: parsed.initial_cluster,
        initial_cluster_token: parsed.initial_cluster_token,
        joins: parsed.joins,
        stands_alone: parsed.stands_alone,
        ..tuned
    }
}

/// Returns the configuration of member `number` for its boot number `boot`, counted from 1.
pub fn config(plan: &Plan, number: Member, boot: u64) -> Config {
    let drawn = plan.limits.in_life(boot);
    let addr = |number: Member, port| SocketAddr::new(Host::Member(number).ip(), port);
    let is_read_replica = plan.is_replica(number.into());
    let mut limits = Limits { is_read_replica, ..limits(&drawn) };
    // Shorten the wait before membership changes are allowed, because a run lasts only about a minute.
    limits.healthy_after = Duration::from_millis(plan.cluster.election_ms);
    // An only founder would spend much of a short run listening for callers.
    limits.founds_with_quorum = plan.voters() == 1;
    limits.has_atomic_sectors = plan.disk.unsynced.torn_permille == 0;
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
        advertise_client_urls: vec![client_url(number, boot)],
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

pub(crate) fn auth(drawn: &LimitSettings) -> AuthConfig {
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

/// Applies the run's lowered limits to a member's configuration.
pub(crate) fn lower_limits(spec: &RunSpec, config: &mut Config) {
    visit_bounds(&mut config.limits, |flag, accepted, field| {
        if let Some(value) = spec.lowered(flag) {
            *field = value.clamp(*accepted.start(), *accepted.end());
        }
    });
    let requests = of_requests(spec);
    config.max_txn_ops = requests.max_txn_ops;
    config.max_request_bytes = requests.max_request_bytes as usize;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::test_plan;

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
    fn spare_segments_default_in_a_scenario_and_are_zero_if_a_plan_omits_them() {
        let defaults = limits(&test_plan("").limits);
        assert_eq!(defaults.wal_spare_segments, Limits::default().wal_spare_segments);
        assert_eq!(limits(&serde_json::from_str("{}").unwrap()).wal_spare_segments, 0);
    }

    #[test]
    fn a_restart_may_bring_other_limits() {
        let turns = |alternate: u32| {
            let plan = test_plan(&format!("[limits]\nturn_events = 8\nalternate = {alternate}"));
            [1, 2, 3].map(|boot| config(&plan, Member::first(), boot).limits.turn_events)
        };
        assert_eq!((turns(0), turns(1)), ([8, 8, 8], [8, 64, 8]));
    }
}
