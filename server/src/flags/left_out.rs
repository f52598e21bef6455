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
    /// What another value comes to.
    pub(super) otherwise: Otherwise,
}

/// What becomes of a flag that asks for something.
#[derive(Clone, Copy)]
pub(super) enum Otherwise {
    /// It is said why that has no meaning here, and the member starts.
    Warn(&'static str),
    /// The member would not do what was asked, and that could do harm.
    Refuse(&'static str),
}

use Otherwise::{Refuse, Warn};

const NO_OWN_CLIENT: Otherwise = Warn("a member does not connect to its own client URLs");
const NO_DISCOVERY: Otherwise = Refuse("discovery is not built yet; name all in --initial-cluster");
const NOT_DISCOVERED: Otherwise = Warn("only discovery uses it");
const NO_PROXY: Otherwise = Warn("there is no v2 proxy");
const NO_V2: Otherwise = Warn("the v2 API is not served");
const NO_TRACING: Otherwise = Warn("traces are not exported");
const NO_BOLT: Otherwise = Warn("the state is not stored in bbolt");
const NO_AUTH: Otherwise = Warn("users and passwords are not built yet");
const SILENT_PEERS: Otherwise =
    Warn("a peer that is silent for --election-timeout is connected to anew");
const LEASES_NOTED: Otherwise = Warn("what leases have left is always noted");
const IGNORED: Otherwise = Warn("etcd ignores this flag too");

const fn value(name: &'static str, harmless: &'static str, otherwise: Otherwise) -> LeftOut {
    LeftOut { name, is_switch: false, harmless, otherwise }
}

const fn switch(name: &'static str, harmless: &'static str, otherwise: Otherwise) -> LeftOut {
    LeftOut { name, is_switch: true, harmless, otherwise }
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
    switch("initial-election-tick-advance", "true", Warn("the first election is as any other")),
    value("max-snapshots", "5", Warn("there are no snapshot files to keep")),
    value("max-wals", "5", Warn("the log is cut by what followers still need")),
    value("cors", "*", Warn("pages of every site may read answers")),
    value("host-whitelist", "*", Warn("requests for every host are answered")),
    value("backend-bbolt-freelist-type", "map", NO_BOLT),
    value("backend-batch-interval", "", Warn("commits are batched by what waits")),
    value("backend-batch-limit", "0", Warn("commits are batched by what waits")),
    value("grpc-keepalive-min-time", "5s", Warn("clients may ask as often as they like")),
    value(
        "grpc-keepalive-interval",
        "2h0m0s",
        Warn("connections are kept alive by the server's own rule"),
    ),
    value(
        "grpc-keepalive-timeout",
        "20s",
        Warn("connections are kept alive by the server's own rule"),
    ),
    switch("socket-reuse-port", "false", Warn("ports are not shared")),
    switch("socket-reuse-address", "false", Warn("addresses are reused as the system does")),
    switch("memory-mlock", "false", Warn("memory is not locked")),
    value("snapshot-catchup-entries", "5000", Warn("the log keeps what followers still need")),
    value("raft-read-timeout", "5s", SILENT_PEERS),
    value("raft-write-timeout", "5s", SILENT_PEERS),
    // The cluster.
    value("discovery", "", NO_DISCOVERY),
    value("discovery-endpoints", "", NO_DISCOVERY),
    value("discovery-token", "", NO_DISCOVERY),
    value("discovery-srv", "", NO_DISCOVERY),
    value("discovery-srv-name", "", NO_DISCOVERY),
    // Without the flags above these ask for nothing. A password is not repeated in a warning.
    value("discovery-fallback", "proxy", NOT_DISCOVERED),
    value("discovery-proxy", "", NOT_DISCOVERED),
    value("discovery-dial-timeout", "", NOT_DISCOVERED),
    value("discovery-request-timeout", "", NOT_DISCOVERED),
    value("discovery-keepalive-time", "", NOT_DISCOVERED),
    value("discovery-keepalive-timeout", "", NOT_DISCOVERED),
    switch("discovery-insecure-transport", "true", NOT_DISCOVERED),
    switch("discovery-insecure-skip-tls-verify", "false", NOT_DISCOVERED),
    value("discovery-cert", "", NOT_DISCOVERED),
    value("discovery-key", "", NOT_DISCOVERED),
    value("discovery-cacert", "", NOT_DISCOVERED),
    value("discovery-user", "", NOT_DISCOVERED),
    value("discovery-password", "", NOT_DISCOVERED),
    switch(
        "set-member-localaddr",
        "false",
        Warn("the system chooses the address from which peers are called"),
    ),
    switch("enable-grpc-gateway", "true", Warn("JSON is always answered")),
    switch("pre-vote", "true", Warn("members always ask before they campaign")),
    value("compaction-batch-limit", "1000", Warn("set --bound-compaction-records instead")),
    value("compaction-sleep-interval", "10ms", Warn("compaction goes on between writes")),
    switch("enable-v2", "false", NO_V2),
    value("enable-v2v3", "", NO_V2),
    value("v2-deprecation", "not-yet", NO_V2),
    // Security.
    value("client-cert-file", "", NO_OWN_CLIENT),
    value("client-key-file", "", NO_OWN_CLIENT),
    switch(
        "peer-skip-client-san-verification",
        "true",
        Warn("addresses of peers are not held against names"),
    ),
    value("self-signed-cert-validity", "1", Warn("certificates that are made up do not run out")),
    value("auth-token", "simple", NO_AUTH),
    value("auth-token-ttl", "300", NO_AUTH),
    value("bcrypt-cost", "10", NO_AUTH),
    // What can be seen of the member.
    switch("enable-pprof", "false", Warn("profiles are taken with perf")),
    value("metrics", "basic", Warn("there is one set of metrics")),
    value("logger", "zap", Warn("there is one logger")),
    value("log-outputs", "default", Warn("the log goes to stderr")),
    value("log-package-levels", "", Warn("one level is for all")),
    switch("disable-log-sampling", "true", Warn("every line is logged")),
    switch("debug", "false", Warn("use --log-level debug")),
    switch("enable-log-rotation", "false", Warn("the log goes to stderr")),
    value("log-rotation-config-json", "", Warn("the log goes to stderr")),
    switch("enable-distributed-tracing", "false", NO_TRACING),
    value("distributed-tracing-address", "localhost:4317", NO_TRACING),
    value("distributed-tracing-service-name", "etcd", NO_TRACING),
    value("distributed-tracing-instance-id", "", NO_TRACING),
    value("distributed-tracing-sampling-rate", "0", NO_TRACING),
    value("warning-apply-duration", "100ms", Warn("what is slow to apply is counted in /metrics")),
    // Leases, and the rest.
    switch("enable-lease-checkpoint", "true", LEASES_NOTED),
    switch("enable-lease-checkpoint-persist", "true", LEASES_NOTED),
    switch(
        "txn-mode-write-with-shared-buffer",
        "true",
        Warn("readers share what is written anyway"),
    ),
    value(
        "bootstrap-defrag-threshold-megabytes",
        "0",
        Warn("Skipping defragmentation: the state gives space back by itself"),
    ),
    switch(
        "stop-grpc-service-on-defrag",
        "false",
        Warn("reads are answered while the state is defragmented"),
    ),
    value("downgrade-check-time", "5s", Warn("a downgrade ends only when it is cancelled")),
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

    /// Write the page anew with `UPDATE_EXPECT=1`.
    #[test]
    fn the_page_lists_every_flag_that_is_not_acted_on() {
        let mut page = "# What `mettled` does not do as etcd does\n\n\
            Written from `src/flags/left_out.rs` by a test.\n\n"
            .to_owned();
        page += &section::flags();
        page += "\n## Clients\n\n\
            The services `v3lockpb.Lock` and `v3electionpb.Election` are not built. `etcdctl lock` and `etcdctl elect` need none of them: they use keys and leases.\n\n\
            gRPC reflection (v1 and v1alpha) tells of this server's protos. Their fields have etcd's numbers and etcd's \
            names in JSON, but some are spelled otherwise: `id` for `ID`. `/metrics` does not count calls of reflection.\n\n\
            A call that uses gzip gets its answers with gzip, as from a server of grpc-go. An answer of more than 4 MiB \
            comes uncompressed, which gRPC allows for each message; RangeStream brings a long range in compressed \
            pieces. `/metrics` is not compressed.\n\n\
            `lease list` has the order of ids. The leader of an etcd begins with the lease that ends first; here a \
            member answers from its own state, which does not know the ends.\n\n\
            Client certificates of X.509 version 1 are refused, and those of an authority itself (`CA:TRUE`).\n\n\
            ## The JSON gateway\n\n\
            It has the paths of KV, Watch, Lease, Cluster and Maintenance. Locks and elections are not there, nor users and roles. The words for malformed JSON are others. A watch is a stream of JSON, and not a WebSocket.\n\n\
            ## Space\n\n\
            While the alarm NOSPACE is raised, etcd still takes a put inside a nested transaction. This server refuses it.\n\n\
            The quota counts the bytes in use. The state's file doubles when it grows: the disk needs twice the quota, and \
            `etcd_mvcc_db_total_size_in_use_in_bytes` is the metric to compare with it.\n\n\
            ## Corruption\n\n\
            A member that a check finds to differ from a quorum takes another member's state, and no alarm is raised. \
            The alarm CORRUPT is for a cluster in which no quorum agrees. With `--initial-corrupt-check` a member serves \
            while it is compared; etcd's waits. Of `--feature-gates`, `InitialCorruptCheck` and `CompactHashCheck` are \
            acted on, and each other gate is warned of.\n\n\
            ## Downgrade\n\n\
            The one target is 3.6. It names the storage of an earlier `mettled` ([the steps](README.md#another-version)), \
            not that of etcd 3.6: the way to etcd is a snapshot. A downgrade stays enabled until it is cancelled; etcd ends \
            it when all members run the target. Cancelling without a downgrade is refused, as in etcd 3.5; etcd 3.6 \
            answers OK. etcd 3.4 does not know the call.\n\n\
            ## Listeners\n\n\
            Every client URL serves gRPC and HTTP. With `--listen-client-http-urls`, etcd serves only HTTP there, and only gRPC \
            on the other client URLs.\n\n\
            Where clients or peers must show a certificate, no TLS session is resumed: each connection is held against the \
            list of revoked certificates. As in etcd, a revocation ends no open connection.\n\n\
            etcd holds the address of a peer against the names in its certificate, and this server does not. If one authority \
            signs for clients and for peers, set `--peer-cert-allowed-cn` or `--peer-cert-allowed-hostname`.\n\n\
            ## Hashes and snapshots\n\n\
            `Hash` and `HashKV` answer other numbers than etcd, which hashes the records of its bbolt file. Compare the \
            numbers among the members of one cluster.\n\n\
            As in etcd 3.6, `HashKV` at the revision of the last compaction answers what it did before that compaction, and \
            names the compaction before. etcd remembers ten compactions, and this server one; etcd 3.4.23 and 3.5.1 refuse \
            the question. A member forgets at a restart, with a snapshot, when `--state-redb` is defragmented, and \
            [beyond a bound](BOUNDS.md). So compare only numbers that come with the same `compact_revision`.\n\n\
            A snapshot is written from the state while it is sent, so its bytes, its length and its pieces are not etcd's. \
            As in etcd, it is a bbolt file, `remaining_bytes` counts down to 0, and the last piece is the SHA-256 of the \
            file. The pieces name a `version`, which etcd 3.4 and 3.5 leave empty.\n\n\
            ## Members\n\n\
            `member add`, `remove`, `promote` and `update` take one change at a time, and answer as etcd does. What differs:\n\n\
            - A member that has lost its disk may come back under its id; etcd refuses it. It does not vote until it has got \
            back what it lost (docs/decisions/0020 and 0022).\n\
            - As in etcd, members come and go only where enough voters have been connected to whoever is asked for 5 s. \
            Here the leader looks once more: a voter that does not answer it within two election timeouts counts as gone.\n\
            - `mettled` and etcd cannot be members of one cluster.\n\
            - A founder that first starts after the cluster has begun asks whether it has lost its disk. \
            In a cluster of three, both others have to answer once; etcd's founder begins without them.\n\
            - A learner serves every request; etcd's serves serializable reads alone.\n\
            - A learner stays a learner when `member update` moves it. etcd 3.4.23 and 3.5.1 list it as a voter from then on.\n\
            - `member update` refuses malformed URLs. etcd does not check them, and crashes on an empty list.\n\
            - A leader that is removed hands leadership over first.\n\
            - A member that joins (`--initial-cluster-state existing`) asks the others until one knows it. It needs the peer \
            URLs of one running member in `--initial-cluster`, and its own.\n\n\
            ## Disaster\n\n\
            A cluster that has lost the disks of a majority waits for them. If they are lost for good, start the member \
            whose log is the longest with `--force-new-cluster`, once: it goes on alone with everything in its log, where \
            etcd drops what it does not know to be committed. The others are removed, and come back as new members.\n\n\
            Save a snapshot now and then, and begin a new cluster with it where no disk is left:\n\n\
            ```\n\
            etcdctl snapshot save backup.db\n\
            mettled snapshot restore backup.db --name m1 --data-dir m1 --initial-cluster m1=http://10.0.0.1:2380,… \\\n  \
            --initial-cluster-token restored-2026-12-23\n\
            ```\n\n\
            Restore it once for each member, and start each with the same flags. With a new token no member of the old \
            cluster can take part by mistake: with the old one both clusters have the same ids. The file is etcd's own: one that etcd 3.4 \
            to 3.6 saved is read here, and `etcdctl snapshot restore` reads ours. Users and roles are not taken over.\n\n\
            ## Coming from etcd\n\n\
            Start `mettled` with the flags and the data directory of a single etcd that was stopped: it goes on with the \
            same keys, revisions and leases. It does so too where `etcdctl snapshot restore` has made the directory, which \
            is the way for several members. etcd's files stay in `member.etcd/`.\n";
        expect_test::expect_file!["../../COMPATIBILITY.md"].assert_eq(&page);
    }

    #[test]
    fn a_flag_stands_once() {
        let mut names: Vec<_> = LEFT_OUT.iter().map(|flag| flag.name).collect();
        names.sort_unstable();
        assert!(names.windows(2).all(|pair| pair[0] != pair[1]), "{names:?}");
    }
}
