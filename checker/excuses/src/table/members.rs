//! The excuses of the checks that follow the members during a simulation.

excuses! {
    /// The member's disk was full, or it had a NOSPACE alarm. It notices free space only at a later write.
    FULL_DISK: "full_disk", Own, FromThenOn, ["disk.full_only_if_full"],
    test "sim/observe/src/check/full_disk.rs" only_a_disk_that_was_full_has_space_again;
}
