//! The excuses of the checks of a history, and the known deviations of etcd.

use crate::scope::Release;

excuses! {
    /// The member serves keys-only ranges from its index, which has no leases
    /// ([etcd #22209](https://github.com/etcd-io/etcd/issues/22209)). Each such response with a key without a lease is a use.
    KEYS_ONLY_LEASE: "keys_only_lease", Own, During, ["keys-only range without the lease"],
    releases [Release(3, 7, 0)..Release::UNFIXED],
    test "checker/src/context/tests.rs" only_a_member_that_runs_etcd_3_7_may_omit_a_lease;

    /// etcd renews a lease without a quorum ([etcd #13915](https://github.com/etcd-io/etcd/issues/13915)). Such a renewal
    /// counts as of unknown outcome.
    STALE_RENEWAL: "stale_renewal", Any, During, ["renewal in a term that had ended"],
    releases [Release(3, 0, 0)..Release::UNFIXED],
    test "sim/etcd/cluster/src/target/executable/stale_renewals.rs" only_a_renewal_after_a_higher_term_of_its_epoch_is_unknown;

    /// etcd ends a denied `Observe` stream with OK, so only a message proves that the stream was allowed.
    SILENT_DENIAL: "silent_denial", Any, During, ["Observe stream without a message"],
    releases [Release(3, 0, 0)..Release::UNFIXED],
    test "sim/etcd/cluster/src/excuse/tests.rs" a_deviation_needs_a_release_that_has_it;

    /// etcd's quota counts only the top level of a transaction, so NOSPACE does not refuse a put in a nested one
    /// ([etcd #22139](https://github.com/etcd-io/etcd/pull/22139)).
    NESTED_PUT: "nested_put", Any, During, ["nested put under NOSPACE"],
    releases [
        Release(3, 0, 0)..Release(3, 5, 33),
        Release(3, 6, 0)..Release(3, 6, 14),
        Release(3, 7, 0)..Release(3, 7, 1),
    ],
    test "sim/etcd/cluster/src/admin_model/tests.rs" only_a_nested_put_may_pass_nospace;

    /// etcd waits for the log index in a token from a history that a restore has discarded, instead of rejecting it. The
    /// clients log in again.
    STALE_TOKEN: "stale_token", Any, During, ["token of a lost history"],
    releases [Release(3, 0, 0)..Release::UNFIXED],
    test "sim/etcd/cluster/src/excuse/tests.rs" a_deviation_needs_a_release_that_has_it;

    /// etcd does not sync the names of its first files. Unless the file system is `journalled`, the simulator does that once.
    UNSYNCED_FIRST_FILES: "unsynced_first_files", Own, During, ["names of the first files"],
    releases [Release(3, 0, 0)..Release::UNFIXED],
    test "sim/etcd/cluster/src/excuse/tests.rs" only_etcd_may_leave_its_first_files_unsynced;

    /// A `RangeStream` of the current revision, which a compaction may overtake. The client repeats it with `Range`.
    OVERTAKEN_STREAM: "overtaken_stream", Any, During, ["required revision has been compacted"],
    test "sim/etcd/cluster/src/excuse/tests.rs" only_a_stream_of_the_current_revision_may_be_overtaken;

    /// A disk was full, or a NOSPACE alarm was raised, and not every member has accepted a put since that ended.
    NO_SPACE: "no_space", Any, During, ["database space exceeded"],
    test "checker/src/context/tests.rs" an_alarm_excuses_its_own_error_while_it_may_be_raised;

    /// A CORRUPT alarm was raised, and not every member has accepted a put since it was disarmed.
    CORRUPT_ALARM: "corrupt_alarm", Any, During, ["corrupt cluster"],
    test "checker/src/context/tests.rs" an_alarm_excuses_its_own_error_while_it_may_be_raised;

    /// A run in which a clock was fast. A lease may end early, by at most the time that clocks gained.
    FAST_CLOCK: "fast_clock", Any, During, ["early expiry"],
    test "checker/src/context/tests.rs" a_lease_ends_early_by_at_most_the_gain_of_clocks;

    /// The operator has added or removed the member on this machine, or replaced its files. Its old id must not return.
    REPLACED_MEMBER: "replaced_member", Own, FromThenOn, ["new member id at an address"],
    test "checker/src/context/tests.rs" a_replacement_excuses_a_new_member_id_but_no_new_cluster_id;
}
