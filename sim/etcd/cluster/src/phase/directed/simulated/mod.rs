//! The scripts of the directed tests that need the simulated network, disks or clocks.
//!
//! Each module holds one test, or several variants of one. The exceptions are `prompt_commit`, `delayed_write` and
//! `keep_alive_stream`, which are steps used by other tests, and `prelude`.

pub(super) mod backpressure;
pub(super) mod brief_leader_loss;
pub(super) mod busy_disks;
pub(super) mod corrupt_wal_tail;
mod delayed_write;
pub(super) mod deposed_leader;
pub(super) mod disk_stall_health;
pub(super) mod freed_disk;
pub(super) mod graceful_stop;
pub(super) mod half_closed_watch;
pub(super) mod interrupted_snapshot;
pub(super) mod isolated_member;
mod keep_alive_stream;
pub(super) mod lagging_lease_reader;
pub(super) mod last_moment_renewal;
pub(super) mod lease_across_transfers;
pub(super) mod lease_checkpoint;
pub(super) mod long_read;
pub(super) mod lost_commit_notice;
pub(super) mod lost_follower_messages;
pub(super) mod member_changes;
pub(super) mod over_quota;
pub(super) mod overwritten_tail;
mod prelude;
mod prompt_commit;
pub(super) mod reclaimed_space;
pub(super) mod reelected_leader;
pub(super) mod salvage;
pub(super) mod suspended_leader;

pub use isolated_member::Isolation;
