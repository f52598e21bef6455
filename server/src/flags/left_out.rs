//! The flags of etcd that this server takes and does not act on, each with the reason.
//!
//! # Source
//! `etcd --help` of 3.4; `embed/config.go`, `AddFlags`, of 3.6 and 3.7 for what came later. In 3.6 many names lost the prefix
//! `experimental-`; both spellings are known.

#[cfg(test)]
mod section;

/// A flag that is not acted on.
pub(super) struct LeftOut {
    pub(super) name: &'static str,
    /// Whether the flag stands alone, as Go's boolean flags do.
    pub(super) is_switch: bool,
    /// With this value nothing is asked that the server does not do anyway.
    pub(super) harmless: &'static str,
    /// Why another value has no meaning here. The member warns, and starts.
    pub(super) why: &'static str,
}

const NO_OWN_CLIENT: &str = "a member does not connect to its own client URLs";
const NEVER_SILENT: &str =
    "the service is asked every 2 s, and has --discovery-request-timeout to answer";
const NO_PROXY: &str = "there is no v2 proxy";
const NO_V2: &str = "the v2 API is not served";
const NO_TRACING: &str = "traces are not exported";
const NO_BOLT: &str = "the state is not stored in bbolt";
const NO_AUTH: &str = "users and passwords are not built yet";
const SILENT_PEERS: &str = "a peer that is silent for --election-timeout is connected to anew";
const LEASES_NOTED: &str = "what leases have left is always noted";
const IGNORED: &str = "etcd ignores this flag too";

const fn value(name: &'static str, harmless: &'static str, why: &'static str) -> LeftOut {
    LeftOut { name, is_switch: false, harmless, why }
}

const fn switch(name: &'static str, harmless: &'static str, why: &'static str) -> LeftOut {
    LeftOut { name, is_switch: true, harmless, why }
}

/// Flags that etcd 3.5 still takes, with a warning, and 3.6 does not.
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

/// All of them, by what they are about. Names stand without `experimental-`.
pub(super) const LEFT_OUT: &[LeftOut] = &[
    // The member.
    switch("initial-election-tick-advance", "true", "the first election is as any other"),
    value("max-snapshots", "5", "there are no snapshot files to keep"),
    value("max-wals", "5", "the log is cut by what followers still need"),
    value("cors", "*", "pages of every site may read answers"),
    value("host-whitelist", "*", "requests for every host are answered"),
    value("backend-bbolt-freelist-type", "map", NO_BOLT),
    value("backend-batch-interval", "", "commits are batched by what waits"),
    value("backend-batch-limit", "0", "commits are batched by what waits"),
    value("grpc-keepalive-min-time", "5s", "clients may ask as often as they like"),
    value(
        "grpc-keepalive-interval",
        "2h0m0s",
        "connections are kept alive by the server's own rule",
    ),
    value("grpc-keepalive-timeout", "20s", "connections are kept alive by the server's own rule"),
    switch("socket-reuse-port", "false", "ports are not shared"),
    switch("socket-reuse-address", "false", "addresses are reused as the system does"),
    switch("memory-mlock", "false", "memory is not locked"),
    value("snapshot-catchup-entries", "5000", "the log keeps what followers still need"),
    value("raft-read-timeout", "5s", SILENT_PEERS),
    value("raft-write-timeout", "5s", SILENT_PEERS),
    // The cluster.
    value("discovery-fallback", "exit", "there is no v2 proxy: a full cluster ends the start"),
    value("discovery-proxy", "", "the discovery service is asked directly"),
    value("discovery-keepalive-time", "2s", NEVER_SILENT),
    value("discovery-keepalive-timeout", "6s", NEVER_SILENT),
    switch(
        "set-member-localaddr",
        "false",
        "the system chooses the address from which peers are called",
    ),
    switch("enable-grpc-gateway", "true", "JSON is always answered"),
    switch("pre-vote", "true", "members always ask before they campaign"),
    value("compaction-batch-limit", "1000", "set --bound-compaction-records instead"),
    value("compaction-sleep-interval", "10ms", "compaction goes on between writes"),
    switch("enable-v2", "false", NO_V2),
    value("enable-v2v3", "", NO_V2),
    value("v2-deprecation", "not-yet", NO_V2),
    // Security.
    value("client-cert-file", "", NO_OWN_CLIENT),
    value("client-key-file", "", NO_OWN_CLIENT),
    value("self-signed-cert-validity", "1", "certificates that are made up do not run out"),
    value("auth-token", "simple", NO_AUTH),
    value("auth-token-ttl", "300", NO_AUTH),
    value("bcrypt-cost", "10", NO_AUTH),
    // What can be seen of the member.
    switch("enable-pprof", "false", "profiles are taken with perf"),
    value("metrics", "basic", "there is one set of metrics"),
    value("logger", "zap", "there is one logger"),
    value("log-outputs", "default", "the log goes to stderr"),
    value("log-package-levels", "", "one level is for all"),
    switch("disable-log-sampling", "true", "every line is logged"),
    switch("debug", "false", "use --log-level debug"),
    switch("enable-log-rotation", "false", "the log goes to stderr"),
    value("log-rotation-config-json", "", "the log goes to stderr"),
    switch("enable-distributed-tracing", "false", NO_TRACING),
    value("distributed-tracing-address", "localhost:4317", NO_TRACING),
    value("distributed-tracing-service-name", "etcd", NO_TRACING),
    value("distributed-tracing-instance-id", "", NO_TRACING),
    value("distributed-tracing-sampling-rate", "0", NO_TRACING),
    value("warning-apply-duration", "100ms", "what is slow to apply is counted in /metrics"),
    // Leases, and the rest.
    switch("enable-lease-checkpoint", "true", LEASES_NOTED),
    switch("enable-lease-checkpoint-persist", "true", LEASES_NOTED),
    switch("txn-mode-write-with-shared-buffer", "true", "readers share what is written anyway"),
    value(
        "bootstrap-defrag-threshold-megabytes",
        "0",
        "Skipping defragmentation: the state gives space back by itself",
    ),
    switch(
        "stop-grpc-service-on-defrag",
        "false",
        "reads are answered while the state is defragmented",
    ),
    value("downgrade-check-time", "5s", "a downgrade ends only when it is cancelled"),
    value("proxy", "off", NO_PROXY),
    value("proxy-failure-wait", "5000", NO_PROXY),
    value("proxy-refresh-interval", "30000", NO_PROXY),
    value("proxy-dial-timeout", "1000", NO_PROXY),
    value("proxy-write-timeout", "5000", NO_PROXY),
    value("proxy-read-timeout", "0", NO_PROXY),
    // Of etcd 0.4 and of Go's tests. The help of etcd does not name them.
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

    /// Write the section anew with `UPDATE_EXPECT=1`.
    #[test]
    fn the_page_lists_every_flag_that_is_not_acted_on() {
        let page = concat!(env!("CARGO_MANIFEST_DIR"), "/COMPATIBILITY.md");
        let page = std::fs::read_to_string(page).unwrap();
        let (head, rest) = page.split_once("## Flags").unwrap();
        let others = &rest[rest.find("\n## ").unwrap()..];
        let page = [head, &section::flags(), others].concat();
        expect_test::expect_file!["../../COMPATIBILITY.md"].assert_eq(&page);
    }

    #[test]
    fn a_flag_stands_once() {
        let mut names: Vec<_> = LEFT_OUT.iter().map(|flag| flag.name).collect();
        names.sort_unstable();
        assert!(names.windows(2).all(|pair| pair[0] != pair[1]), "{names:?}");
    }
}
