//! The etcd flags that this server accepts but ignores, each with the reason.
//!
//! # Source
//! `etcd --help` of 3.4, and `AddFlags` in `embed/config.go` of 3.6 and 3.7 for newer flags. etcd 3.6 dropped the
//! `experimental-` prefix from many names; both forms are accepted.

#[cfg(test)]
mod section;

/// An etcd flag that is accepted but has no effect.
pub(super) struct IgnoredFlag {
    pub(super) name: &'static str,
    /// Whether the flag is boolean, and so takes no separate value.
    pub(super) is_switch: bool,
    /// The value that is accepted without a warning, normally etcd's default.
    pub(super) harmless: &'static str,
    /// The warning logged for any other value. The member starts regardless.
    pub(super) why: &'static str,
}

const NO_OWN_CLIENT: &str = "a member does not connect to its own client URLs";
const DISCOVERY_POLLS: &str =
    "the service is polled at least every 2 s, with a timeout of --discovery-request-timeout";
const NO_PROXY: &str = "the v2 proxy is not supported";
const NO_V2: &str = "the v2 API is not supported";
const NO_TRACING: &str = "distributed tracing is not supported";
const NO_BOLT: &str = "the storage backend is not bbolt";
const SILENT_PEERS: &str = "a peer connection is reopened after --election-timeout without traffic";
const LEASES_CHECKPOINTED: &str = "remaining lease TTLs are always checkpointed";
const IGNORED: &str = "etcd ignores this flag too";

const fn value(name: &'static str, harmless: &'static str, why: &'static str) -> IgnoredFlag {
    IgnoredFlag { name, is_switch: false, harmless, why }
}

const fn switch(name: &'static str, harmless: &'static str, why: &'static str) -> IgnoredFlag {
    IgnoredFlag { name, is_switch: true, harmless, why }
}

/// Flags that etcd 3.5 accepts with a deprecation warning, and 3.6 rejects.
pub(super) const DEPRECATED: [&str; 8] = [
    "enable-v2",
    "experimental-enable-v2v3",
    "proxy",
    "proxy-failure-wait",
    "proxy-refresh-interval",
    "proxy-dial-timeout",
    "proxy-write-timeout",
    "proxy-read-timeout",
];

/// All ignored flags, grouped by topic. Names omit the `experimental-` prefix.
pub(super) const IGNORED_FLAGS: &[IgnoredFlag] = &[
    // Member.
    switch("initial-election-tick-advance", "true", "the first election uses the normal timeout"),
    value("max-snapshots", "5", "the server keeps no snapshot files"),
    value("max-wals", "5", "WAL segments are kept as long as followers need them"),
    value("backend-bbolt-freelist-type", "map", NO_BOLT),
    value("backend-batch-interval", "", "commits are batched automatically, by load"),
    value("backend-batch-limit", "0", "commits are batched automatically, by load"),
    value("grpc-keepalive-min-time", "5s", "client pings are not rate-limited"),
    value("grpc-keepalive-interval", "2h0m0s", "the server's keepalive settings are fixed"),
    value("grpc-keepalive-timeout", "20s", "the server's keepalive settings are fixed"),
    switch("socket-reuse-port", "false", "port sharing is not supported"),
    switch("socket-reuse-address", "false", "address reuse is not configurable"),
    switch("memory-mlock", "false", "memory locking is not supported"),
    value(
        "snapshot-catchup-entries",
        "5000",
        "log entries are kept as long as followers need them",
    ),
    value("raft-read-timeout", "5s", SILENT_PEERS),
    value("raft-write-timeout", "5s", SILENT_PEERS),
    // Clustering.
    value(
        "discovery-fallback",
        "exit",
        "the v2 proxy is not supported; startup fails if the cluster is full",
    ),
    value("discovery-proxy", "", "the discovery service is always contacted directly"),
    value("discovery-keepalive-time", "2s", DISCOVERY_POLLS),
    value("discovery-keepalive-timeout", "6s", DISCOVERY_POLLS),
    switch(
        "set-member-localaddr",
        "false",
        "the operating system chooses the source address of peer connections",
    ),
    switch("pre-vote", "true", "pre-vote is always enabled"),
    value("compaction-batch-limit", "1000", "set --bound-compaction-records instead"),
    value(
        "compaction-sleep-interval",
        "10ms",
        "compaction steps are interleaved with writes automatically",
    ),
    switch("enable-v2", "false", NO_V2),
    value("enable-v2v3", "", NO_V2),
    value("v2-deprecation", "not-yet", NO_V2),
    // Security.
    value("client-cert-file", "", NO_OWN_CLIENT),
    value("client-key-file", "", NO_OWN_CLIENT),
    value("self-signed-cert-validity", "1", "self-signed certificates do not expire"),
    // Logging, metrics and tracing.
    switch("enable-pprof", "false", "pprof is not supported; profile with perf"),
    value("metrics", "basic", "the set of metrics is not configurable"),
    value("logger", "zap", "the logger is not configurable"),
    value("log-package-levels", "", "--log-level applies to all modules"),
    switch("disable-log-sampling", "true", "logs are never sampled"),
    switch("debug", "false", "use --log-level debug"),
    switch("enable-distributed-tracing", "false", NO_TRACING),
    value("distributed-tracing-address", "localhost:4317", NO_TRACING),
    value("distributed-tracing-service-name", "etcd", NO_TRACING),
    value("distributed-tracing-instance-id", "", NO_TRACING),
    value("distributed-tracing-sampling-rate", "0", NO_TRACING),
    value("warning-apply-duration", "100ms", "slow applies are reported in /metrics"),
    // Leases, maintenance and the v2 proxy.
    switch("enable-lease-checkpoint", "true", LEASES_CHECKPOINTED),
    switch("enable-lease-checkpoint-persist", "true", LEASES_CHECKPOINTED),
    switch("txn-mode-write-with-shared-buffer", "true", "readers always share the written data"),
    value(
        "bootstrap-defrag-threshold-megabytes",
        "0",
        "Skipping defragmentation: the store reclaims free space automatically",
    ),
    switch("stop-grpc-service-on-defrag", "false", "reads are served during defragmentation"),
    value("downgrade-check-time", "5s", "a downgrade ends only when it is cancelled"),
    value("proxy", "off", NO_PROXY),
    value("proxy-failure-wait", "5000", NO_PROXY),
    value("proxy-refresh-interval", "30000", NO_PROXY),
    value("proxy-dial-timeout", "1000", NO_PROXY),
    value("proxy-write-timeout", "5000", NO_PROXY),
    value("proxy-read-timeout", "0", NO_PROXY),
    // Hidden flags from etcd 0.4 and Go's test runner, which `etcd --help` does not list.
    switch("cluster-active-size", "", IGNORED),
    switch("cluster-remove-delay", "", IGNORED),
    switch("cluster-sync-interval", "", IGNORED),
    switch("config", "", IGNORED),
    switch("force", "", IGNORED),
    switch("max-result-buffer", "", IGNORED),
    switch("max-retry-attempts", "", IGNORED),
    switch("peer-election-timeout", "", IGNORED),
    switch("peer-heartbeat-interval", "", IGNORED),
    switch("retry-interval", "", IGNORED),
    switch("snapshot", "", IGNORED),
    switch("test.coverprofile", "", IGNORED),
    switch("test.outputdir", "", IGNORED),
    switch("v", "", IGNORED),
    switch("vv", "", IGNORED),
];

#[cfg(test)]
mod tests {
    use super::*;

    /// Run with `UPDATE_EXPECT=1` to regenerate the section.
    #[test]
    fn the_page_lists_every_flag_that_is_not_acted_on() {
        let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/mettled/compatibility.md");
        let page = std::fs::read_to_string(page).unwrap();
        let (head, rest) = page.split_once("## Flags").unwrap();
        let others = &rest[rest.find("\n## ").unwrap()..];
        let page = [head, &section::flags(), others].concat();
        expect_test::expect_file!["../../../docs/mettled/compatibility.md"].assert_eq(&page);
    }

    #[test]
    fn ignored_flags_are_unique() {
        let mut names: Vec<_> = IGNORED_FLAGS.iter().map(|flag| flag.name).collect();
        names.sort_unstable();
        assert!(names.windows(2).all(|pair| pair[0] != pair[1]), "{names:?}");
    }
}
