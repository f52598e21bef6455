//! The list of directed tests, in the order in which they run.

use super::{Group, Need, Odds, Row};

macro_rules! tests {
    ($(
        #[doc = $description:literal]
        $test:ident: $name:literal, $group:ident, $odds:ident $(($($of:literal),*))? from $stream:literal, [$($need:ident),*];
    )*) => {
        /// A directed test.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum DirectedTest {
            $(#[doc = $description] $test),*
        }

        impl DirectedTest {
            /// Every test, in the order in which they run.
            pub const ALL: &[DirectedTest] = &[$(DirectedTest::$test),*];
            pub(crate) const NAMES: &[&str] = &[$($name),*];
        }

        pub(super) const ROWS: &[Row] = &[$(Row {
            description: $description.trim_ascii(),
            group: Group::$group,
            odds: Odds::$odds $(($($of),*))?,
            stream: $stream,
            needs: &[$(Need::$need),*],
        }),*];
    };
}

tests! {
    /// Only a quorum is healed and the other members are frozen. Writes must succeed.
    BareQuorum: "bare_quorum", Basic, Always from "converge core", [ThreeMembers];
    /// All members but one are frozen. That member must report that it has no leader.
    IsolatedMember: "isolated_member", Basic, OneIn(4) from "converge alone", [ThreeMembers];
    /// A bit of a stopped member's last acknowledged WAL write is flipped. The member must be repaired.
    CorruptWalTail: "corrupt_wal_tail", Full, Always from "converge rotten end", [WalBitRot];
    /// A client sends invalid watch requests and closes its half of the stream. Events must continue.
    HalfClosedWatch: "half_closed_watch", Full, OneIn(4) from "converge manners", [];
    /// Every fsync is as slow as on a spinning disk, under steady writes. Members must stay healthy.
    BusyDisks: "busy_disks", Full, OneIn(4) from "converge turning", [];
    /// The followers are frozen until the leader steps down. Requests made meanwhile must complete after the election.
    ReelectedLeader: "reelected_leader", Full, OneIn(3) from "converge again", [ThreeMembers];
    /// Leadership moves away and back while a lease is renewed. The lease must survive.
    LeaseAcrossTransfers: "lease_across_transfers", Full, OneIn(3) from "converge there and back", [ThreeMembers];
    /// The leader's connections are reset just after a write. Followers must still learn of the commit.
    LostCommitNotice: "lost_commit_notice", Full, OneIn(3) from "converge last word", [ThreeMembers];
    /// A follower's acknowledgements and a forwarded write are lost, and its connection is reset. The write must complete.
    LostFollowerMessages: "lost_follower_messages", Full, OneIn(3) from "converge lost answers", [ThreeMembers];
    /// A leader is killed with unreplicated entries, has them overwritten, and restarts again.
    OverwrittenTail: "overwritten_tail", Full, OneIn(5) from "converge overwritten", [ThreeMembers];
    /// The sender or the receiver of a snapshot is killed, or their connections fail. The receiver must catch up.
    InterruptedSnapshot: "interrupted_snapshot", Full, OneIn(2) from "converge broken off", [ThreeMembers, ShortLog];
    /// A range larger than the stream window is read while its last keys change.
    LongRead: "long_read", Full, OneIn(2) from "converge long read", [SmallResponses];
    /// A leader is replaced without learning of it. Its side of the partition must not serve stale reads.
    DeposedLeader: "deposed_leader", Full, OneInUnlessFive(3) from "converge deposed", [ThreeMembers];
    /// Each member gets each administrative call with each kind of target. Invalid ones must be rejected.
    InvalidMemberChanges: "invalid_member_changes", Full, Variant(0, 7) from "converge refused changes", [IntactDisks];
    /// A minority is frozen, and a membership change that would cost the quorum must be rejected.
    UnsafeMemberChange: "unsafe_member_change", Full, Variant(1, 7) from "converge refused changes", [ThreeMembers, IntactDisks];
    /// Voters are added and never start. A change that would leave too few started voters must be rejected.
    AbsentVoters: "absent_voters", Full, Variant(2, 7) from "converge refused changes", [IntactDisks];
    /// A member restarts with a quota that it exceeds. It must reject puts and raise NOSPACE.
    OverQuota: "over_quota", Full, OneIn(25) from "converge over quota", [IntactDisks];
    /// All disks stall briefly under large writes. Each write must complete.
    WalBackpressure: "wal_backpressure", Full, Variant(0, 10) from "converge held back", [];
    /// A follower gets more writes than its outbox holds. Each write must complete.
    OutboxBackpressure: "outbox_backpressure", Full, Variant(1, 10) from "converge held back", [ThreeMembers, SmallOutbox];
    /// Leadership is offered to an unreachable member. Writes made meanwhile must complete.
    FailedTransfer: "failed_transfer", Full, Variant(2, 10) from "converge held back", [ThreeMembers];
    /// One member's disk stalls under a write. The member must report that it is unhealthy.
    DiskStallHealth: "disk_stall_health", Full, OneIn(8) from "converge hanging", [];
    /// A member's disk fills up and is freed. The member must recover without another write.
    FreedDisk: "freed_disk", Full, Always from "converge room again", [DiskFull];
    /// The leader is stopped gracefully. It must transfer leadership first, and exit in time.
    GracefulStop: "graceful_stop", Full, OneIn(10) from "converge stepping down", [ThreeMembers];
    /// Leadership moves away and back during a long lease. The TTL must not start over.
    LeaseCheckpoint: "lease_checkpoint", Full, OneIn(4) from "converge long lease", [ThreeMembers, Leases];
    /// A leader is suspended with its clock, is replaced, and resumes in isolation. It must not serve stale data.
    SuspendedLeader: "suspended_leader", Full, OneIn(3) from "converge woken", [ThreeMembers, Leases];
    /// A follower is frozen while keys are attached to a lease. It must not list the old keys.
    LaggingLeaseReader: "lagging_lease_reader", Basic, Always from "converge lagging lease reader", [ThreeMembers, Leases];
    /// Short leases are renewed as they expire, under slow fsyncs.
    LastMomentRenewal: "last_moment_renewal", Basic, OneIn(3) from "converge last moment", [Leases];
    /// `MoveLeader` is called, and must succeed promptly.
    LeaderTransfer: "leader_transfer", Basic, OneIn(4) from "converge hand over", [ThreeMembers];
    /// Every member is defragmented twice.
    Defragment: "defragment_twice", Basic, OneIn(4) from "converge defragment", [];
    /// A member loses its leader briefly, several times. A watch that has `hasleader` must continue.
    BriefLeaderLoss: "brief_leader_loss", Basic, OneIn(4) from "converge moments", [ThreeMembers];
    /// Copies of a member's disk are damaged and salvaged. Any loss must be reported, and no value invented.
    Salvage: "salvage", Full, OneIn(5) from "converge salvage", [];
    /// A key is overwritten many times. Compaction and defragmentation must free the space of its old versions.
    ReclaimedSpace: "reclaimed_space", Full, OneIn(4) from "converge reclaimed space", [];
}
