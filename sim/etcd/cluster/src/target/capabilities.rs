//! What a run may rely on in the server under test, and what it leaves unchecked otherwise.
//!
//! A capability is a feature or a promise. A bug is no missing capability: it is an [excuse](mettle_excuses::table) for
//! the releases that have it, or a known failure.

/// Declares [`Capabilities`], so that a new one is a single entry. The text says what is not checked without it.
macro_rules! capabilities {
    (
        features { $($(#[$doc:meta])+ $name:ident: $gap:literal,)+ }
        circumstances { $($(#[$other_doc:meta])+ $other:ident: $built_in:literal,)+ }
    ) => {
        /// What the server supports and promises beyond etcd's key-value, watch and lease APIs. The default is nothing.
        #[derive(Clone, Copy, Debug, Default)]
        pub struct Capabilities {
            $($(#[$doc])+ pub $name: bool,)+
            $($(#[$other_doc])+ pub $other: bool,)+
        }

        impl Capabilities {
            /// The capabilities of Mettle's server when it is linked into the simulator.
            pub const BUILT_IN: Capabilities =
                Capabilities { $($name: true,)+ $($other: $built_in,)+ };

            /// Returns what a run does not check, because the server lacks a feature or the run cannot observe it.
            pub fn gaps(self) -> impl Iterator<Item = &'static str> {
                [$((self.$name, $gap),)+].into_iter().filter(|(has, _)| !has).map(|(_, gap)| gap)
            }
        }
    };
}

capabilities! {
    features {
        /// It reports its internal events through the hook. Otherwise the run polls its `Status`, and can miss a leader.
        reports_events: "Raft's messages, leaks, and races at a member's internal events, which it does not report",
        /// It survives a torn sector. etcd assumes that a sector is written atomically, as devices promise.
        survives_torn_sectors: "torn sectors, unless `unrestricted`",
        /// It syncs every directory that it changes.
        syncs_directories: "names that a power loss takes from unsynced directories, unless --file-system is posix or unordered",
        /// It takes calls through the JSON gateway and with gzip.
        has_gateway: "the JSON gateway and gzip",
        /// It applies all of the plan's settings, such as its limits, its retention and a short watch progress interval.
        takes_plan_settings: "automatic compaction, periodic progress notifications and Mettle's own limits",
        /// It has `HashKV`, `Defragment` and `MoveLeader`.
        has_maintenance_api: "hashes, defragmentation and leadership transfers",
        /// It has Mettle's HTTP probes and metrics, and answers status queries as Mettle's manual says.
        has_monitoring: "health probes, metrics and status queries",
        /// It accepts and rejects exactly the requests that the checker does, over the whole domain of the API.
        handles_edge_cases: "the edge cases of requests",
        /// It orders changes of permissions with writes, and its locks, elections and tokens match an exact model.
        has_exact_access_rules: "the exact results of calls on users, tokens and locks; permissions on open streams",
        /// It sees a client certificate for root on the harness's connections, which then need no token.
        has_root_certificate: "client certificates",
        /// `Proclaim` and `Resign` need only the key and the revision of a leader key. etcd also needs its lease.
        accepts_bare_leader_key: "`Proclaim` and `Resign` without the leader's name and lease",
        /// It serves the streams of Mettle's proxy and client library.
        serves_library_streams: "the streams of Mettle's proxy and client library",
        /// It has Mettle's gauges for what a client holds, and frees all of that when the client leaves.
        frees_client_resources: "that a member frees what a client has left behind",
        /// Its files can be opened by the [`Tools`](super::Tools), which restore and salvage them.
        has_linked_tools: "offline backups and salvage",
        /// It behaves as Mettle's recovery tables say, also on spare machines.
        follows_recovery_tables: "recovery drills, and a second cluster on the same network",
        /// The leader promotes a learner that has caught up.
        promotes_learners: "that a leader promotes a learner by itself",
        /// It accepts a membership change without waiting for five seconds of stable connections.
        reconfigures_at_once: "membership changes within five seconds of a new connection",
        /// A leader serves forwarded requests even if it does not listen on its listed peer URL.
        tolerates_stale_peer_url: "a member that does not listen on its listed peer URL",
        /// It joins with any `--initial-cluster` that names a current member. etcd exits unless the list is exact.
        joins_with_stale_list: "a new member whose --initial-cluster is out of date",
        /// It recovers every write that is in its files, and the run can tell which those are.
        recovers_stored_writes: "that a recovery keeps every write that some disk holds",
        /// It applies `--force-new-cluster` once. At each start with that flag, etcd drops the entries beyond its stored
        /// commit index, which may be acknowledged.
        forces_once: "restarts that keep --force-new-cluster",
        /// It detects an unfinished restore at startup.
        detects_unfinished_restore: "a start after an unfinished restore",
        /// Its members reject a peer with the same cluster id and another history.
        rejects_other_histories: "a peer with the cluster's id and another history",
        /// It catches up with its cluster after a start, and before a backup.
        catches_up_first: "that a restarted member, and a backup, have every acknowledged write",
        /// It reports why it does not serve.
        explains_waits: "that a member which does not serve says why",
    }
    circumstances {
        /// Others use and operate it too, so its faults and settings are unknown.
        is_shared: false,
        /// Its peer URLs begin with `https`.
        has_peer_tls: false,
        /// It has none of the known deviations of the release of etcd that its `Status` names.
        has_no_known_deviations: true,
    }
}

impl Capabilities {
    /// The capabilities of `mettled` as an executable: all that a run can observe from outside the process.
    pub const METTLED: Capabilities = Capabilities {
        reports_events: false,
        takes_plan_settings: false,
        has_root_certificate: false,
        frees_client_resources: false,
        has_linked_tools: false,
        follows_recovery_tables: false,
        reconfigures_at_once: false,
        recovers_stored_writes: false,
        explains_waits: false,
        ..Capabilities::BUILT_IN
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_feature_is_a_gap() {
        assert_eq!(Capabilities::BUILT_IN.gaps().count(), 0);
        let without_gateway = Capabilities { has_gateway: false, ..Capabilities::BUILT_IN };
        assert_eq!(without_gateway.gaps().collect::<Vec<_>>(), ["the JSON gateway and gzip"]);
    }
}
