//! The scripts of the directed tests that need the simulated network, disks or clocks.
//!
//! Each module holds one test, or several variants of one. The exceptions are `prompt_commit`, `delayed_write` and
//! `keep_alive_stream`, which are steps used by other tests.

mod backpressure;
mod brief_leader_loss;
mod busy_disks;
mod corrupt_wal_tail;
mod delayed_write;
mod deposed_leader;
mod disk_stall_health;
mod freed_disk;
mod graceful_stop;
mod half_closed_watch;
mod interrupted_snapshot;
mod isolated_member;
mod keep_alive_stream;
mod lagging_lease_reader;
mod last_moment_renewal;
mod lease_across_transfers;
mod lease_checkpoint;
mod long_read;
mod lost_commit_notice;
mod lost_follower_messages;
mod member_changes;
mod over_quota;
mod overwritten_tail;
mod prompt_commit;
mod reclaimed_space;
mod reelected_leader;
mod salvage;
mod suspended_leader;

pub use isolated_member::Isolation;

use mettle_scenarios::directed::DirectedTest;

use super::script::{Runner, runner};

/// Returns the script of `test`, or `None` for the tests in the parent module, which also run against real processes.
pub(super) fn script(test: DirectedTest) -> Option<Runner> {
    Some(match test {
        DirectedTest::IsolatedMember => runner::<isolated_member::IsolatedMember>,
        DirectedTest::CorruptWalTail => runner::<corrupt_wal_tail::CorruptWalTail>,
        DirectedTest::HalfClosedWatch => runner::<half_closed_watch::HalfClosedWatch>,
        DirectedTest::BusyDisks => runner::<busy_disks::BusyDisks>,
        DirectedTest::ReelectedLeader => runner::<reelected_leader::ReelectedLeader>,
        DirectedTest::LeaseAcrossTransfers => {
            runner::<lease_across_transfers::LeaseAcrossTransfers>
        }
        DirectedTest::LostCommitNotice => runner::<lost_commit_notice::LostCommitNotice>,
        DirectedTest::LostFollowerMessages => {
            runner::<lost_follower_messages::LostFollowerMessages>
        }
        DirectedTest::OverwrittenTail => runner::<overwritten_tail::OverwrittenTail>,
        DirectedTest::InterruptedSnapshot => runner::<interrupted_snapshot::InterruptedSnapshot>,
        DirectedTest::LongRead => runner::<long_read::LongRead>,
        DirectedTest::DeposedLeader => runner::<deposed_leader::DeposedLeader>,
        DirectedTest::InvalidMemberChanges => runner::<member_changes::InvalidMemberChanges>,
        DirectedTest::UnsafeMemberChange => runner::<member_changes::UnsafeMemberChange>,
        DirectedTest::AbsentVoters => runner::<member_changes::AbsentVoters>,
        DirectedTest::OverQuota => runner::<over_quota::OverQuota>,
        DirectedTest::WalBackpressure => runner::<backpressure::WalBackpressure>,
        DirectedTest::OutboxBackpressure => runner::<backpressure::OutboxBackpressure>,
        DirectedTest::FailedTransfer => runner::<backpressure::FailedTransfer>,
        DirectedTest::DiskStallHealth => runner::<disk_stall_health::DiskStallHealth>,
        DirectedTest::FreedDisk => runner::<freed_disk::FreedDisk>,
        DirectedTest::GracefulStop => runner::<graceful_stop::GracefulStop>,
        DirectedTest::LeaseCheckpoint => runner::<lease_checkpoint::LeaseCheckpoint>,
        DirectedTest::SuspendedLeader => runner::<suspended_leader::SuspendedLeader>,
        DirectedTest::LaggingLeaseReader => runner::<lagging_lease_reader::LaggingLeaseReader>,
        DirectedTest::LastMomentRenewal => runner::<last_moment_renewal::LastMomentRenewal>,
        DirectedTest::BriefLeaderLoss => runner::<brief_leader_loss::BriefLeaderLoss>,
        DirectedTest::Salvage => runner::<salvage::Salvage>,
        DirectedTest::ReclaimedSpace => runner::<reclaimed_space::ReclaimedSpace>,
        DirectedTest::BareQuorum | DirectedTest::LeaderTransfer | DirectedTest::Defragment => {
            return None;
        }
    })
}
