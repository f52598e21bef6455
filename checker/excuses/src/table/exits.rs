//! The excuses of a process that exits by itself, in both harnesses. None of them covers a panic.

/// The words that report a full disk.
const NO_SPACE: [&str; 8] = [
    "no space",
    "no storage space",
    "not enough space",
    "disk space",
    "disk is full",
    "disk full",
    "ENOSPC",
    "StorageFull",
];

/// Damage has no standard message, so these are the usual words of storage engines and decoders.
const DAMAGE: [&str; 33] = [
    "corrupt",
    "damaged",
    "checksum",
    "crc",
    "magic",
    "malformed",
    "truncated",
    "unexpected EOF",
    "UnexpectedEof",
    "unexpected end",
    "fill whole buffer",
    "invalid data",
    "InvalidData",
    "invalid digit",
    "invalid header",
    "invalid record",
    "bad file format",
    "bad header",
    "bad record",
    "UTF-8",
    "decod",
    "deserializ",
    "unmarshal",
    "not parse",
    "to parse",
    "parse error",
    "data loss",
    "data was lost",
    "older copy",
    "is missing",
    "are missing",
    "no such file",
    "file not found",
];

excuses! {
    /// This process found its disk full, and its fatal message says so.
    EXIT_NO_SPACE: "exit_no_space", Own, During, NO_SPACE,
    test "sim/plans/src/exits/disk_error.rs" a_disk_error_explains_only_a_message_that_reports_it;

    /// This process received EIO, and its fatal message says so.
    EXIT_EIO: "exit_eio", Own, During, ["input/output error", " EIO", "{error,eio}"],
    test "sim/plans/src/exits/disk_error.rs" a_disk_error_explains_only_a_message_that_reports_it;

    /// This process received EIO or ENOSPC, and its fatal message or its typed error reports a failed disk operation,
    /// without naming another error.
    EXIT_DISK_ERROR: "exit_disk_error", Own, During, ["I/O error", "short write"],
    test "sim/plans/src/exits/disk_error.rs" a_disk_error_explains_only_a_message_that_reports_it;

    /// A disk fault has made this program's `open` fail, and its fatal message reports the use of the descriptor that it
    /// did not get.
    EXIT_FAILED_OPEN: "exit_failed_open", Own, During, ["bad file descriptor", "EBADF"],
    test "sim/mettle/cli/tests/traced/system_files.rs" a_failed_open_explains_only_a_bad_descriptor;

    /// A fault has corrupted, replaced or deleted the node's files, they are not repaired yet, and its fatal message or
    /// its typed error reports damaged or lost data.
    EXIT_DAMAGE: "exit_damage", Own, During, DAMAGE,
    test "sim/mettle/tests/it/exits.rs" damage_explains_only_an_exit_that_reports_it;

    /// The member's files were replaced by an older copy, and it exits because a peer remembers more. This excuses one
    /// exit, even after the member has served, since that peer may connect late.
    EXIT_OLD_COPY: "exit_old_copy", Own, During, ["members_stay_up"],
    test "sim/etcd/src/targets/member_tests.rs" an_old_copy_explains_one_rejection_and_no_other_exit;

    /// The operator has removed or misconfigured the member, replaced its files, or split the cluster's history, and
    /// the member exits with the refusal that the manual gives for that. Only replaced files explain missing data, and only copied or damaged ones other ids.
    EXIT_REFUSED: "exit_refused", Own, During, ["members_stay_up"],
    test "sim/etcd/cluster/src/members/exit_cause.rs" the_operator_explains_no_failure_of_the_member_itself;

    /// A fault delayed this process's graceful stop, and its fatal message reports the timeout.
    EXIT_STOP_TIMEOUT: "exit_stop_timeout", Own, During, ["timed out", "timeout", "deadline"],
    test "sim/mettle/tests/api/stops.rs" a_fault_explains_only_a_stop_that_times_out;

    /// A service of a Compose file exits during its startup, and its restart policy would start it again. Or it exits
    /// with 0, and its policy is `no` or `on-failure`. It must still stay up in the end.
    EXIT_RESTART_POLICY: "exit_restart_policy", Own, During, ["no_exit"],
    test "sim/mettle/cli/tests/traced/compose.rs" a_restart_policy_expects_only_an_early_exit;

    /// A `buggify!` in this process has returned true, within the time of `.recover_within()` unless it is an engine.
    EXIT_BUGGIFY: "exit_buggify", Own, During, ["no_exit"],
    test "sim/mettle/tests/api/macros.rs" buggify_explains_only_an_exit_of_its_own_process;
}
