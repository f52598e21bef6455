//! What a run may rely on in the server under test.

/// Declares [`Capabilities`], so that a new one is a single entry.
macro_rules! capabilities {
    ($($(#[$doc:meta])+ $name:ident,)+) => {
        /// What the server supports and promises beyond etcd's key-value, watch and lease APIs. The default is nothing.
        #[derive(Clone, Copy, Debug, Default)]
        pub struct Capabilities {
            $($(#[$doc])+ pub $name: bool,)+
        }

        impl Capabilities {
            /// The capabilities of Mettle's server when it is linked into the simulator.
            pub const BUILT_IN: Capabilities =
                Capabilities { has_peer_tls: false, is_shared: false, ..Capabilities { $($name: true,)+ } };
        }
    };
}

capabilities! {
    /// It reports its internal events through the hook. Otherwise the run polls its `Status`, and can miss a leader.
    reports_events,
    /// It applies all of the plan's settings, such as its limits, its retention and a short watch progress interval.
    takes_plan_settings,
    /// Its files can be opened by the [`Tools`](super::Tools), which restore and salvage them.
    has_linked_tools,
    /// It has `HashKV`, `Defragment` and `MoveLeader`.
    has_maintenance_api,
    /// It has Mettle's HTTP probes and metrics, and answers status queries as Mettle's manual says.
    has_monitoring,
    /// It takes calls through the JSON gateway and with gzip.
    has_gateway,
    /// It sees a client certificate for root on the harness's connections, which then need no token.
    has_root_certificate,
    /// Others use and operate it too, so its faults and settings are unknown.
    is_shared,
    /// Its peer URLs begin with `https`.
    has_peer_tls,
    /// It accepts and rejects exactly the requests that the checker does, over the whole domain of the API.
    handles_edge_cases,
    /// It has Mettle's gauges for what a client holds, and frees all of that when the client leaves.
    frees_client_resources,
    /// It behaves as Mettle's recovery tables say, also on spare machines.
    follows_recovery_tables,
    /// It serves the streams of Mettle's proxy and client library.
    serves_library_streams,
    /// An alarm also rejects the writes in a nested transaction. etcd checks only the top level.
    rejects_nested_writes,
    /// It responds to the cancellation of a watcher before any later request on that stream.
    orders_watch_cancels,
    /// It orders changes of permissions with writes, and its locks, elections and tokens match an exact model.
    has_exact_access_rules,
    /// `Proclaim` and `Resign` need only the key and the revision of a leader key. etcd also needs its lease.
    accepts_bare_leader_key,
    /// It has none of the known deviations of the release of etcd that its `Status` names.
    has_no_known_deviations,
    /// It survives a torn sector. etcd assumes that a sector is written atomically, as devices promise.
    survives_torn_sectors,
    /// It syncs every directory that it changes.
    syncs_directories,
    /// The leader promotes a learner that has caught up.
    promotes_learners,
    /// It accepts a membership change without waiting for five seconds of stable connections.
    reconfigures_at_once,
    /// A leader serves forwarded requests even if it does not listen on its listed peer URL.
    tolerates_stale_peer_url,
    /// It recovers every write that is in its files.
    recovers_stored_writes,
    /// It applies `--force-new-cluster` once. At each start with that flag, etcd drops the entries beyond its stored
    /// commit index, which may be acknowledged.
    forces_once,
    /// It rejects a token from a lost history, instead of waiting for the log index in it.
    rejects_stale_tokens,
    /// It detects an unfinished restore at startup.
    detects_unfinished_restore,
    /// Its members reject a peer with the same cluster id and another history.
    rejects_other_histories,
    /// It reports why it does not serve.
    explains_waits,
}
