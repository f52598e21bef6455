//! Storage: the tasks that write the WAL and apply entries, and the event loop's handling of log truncation,
//! incoming snapshots and downgrades.

pub mod applier;
pub mod atomic_file;
pub mod auto_compaction;
pub mod ballast;
pub mod ballast_disk;
mod batch_merger;
mod defragment;
mod downgrade;
mod flushed;
mod incoming_snapshot;
mod read_retry;
pub mod sim_report;
pub mod snapshot;
pub mod space_alarm;
pub(crate) mod store_scheduler;
mod truncation;
mod wal_sweeper;
pub mod wal_writer;

use std::time::Instant;

use self::downgrade::Downgrading;
use self::incoming_snapshot::TempStateFile;
use self::truncation::TruncationPolicy;
use super::context::Context;

/// The event loop's state for log truncation, incoming snapshots and downgrades.
pub struct Storage {
    pub(super) truncation: TruncationPolicy,
    pub(super) downgrading: Downgrading,
    pub(super) temp_file: TempStateFile,
    /// When this arbiter last proposed to raise or clear its NOSPACE alarm. `None` if it has none to clear.
    arbiter_alarm: Option<Instant>,
}

impl Storage {
    pub(super) fn new(node: &Context) -> Storage {
        let config = &node.shared.config;
        let (every, spared) = (config.snapshot_count, config.snapshot_catchup_entries);
        Storage {
            truncation: TruncationPolicy::new(
                every,
                spared,
                config.limits.store.is_keyless,
                node.applied,
            ),
            downgrading: Downgrading::default(),
            temp_file: TempStateFile::default(),
            arbiter_alarm: None,
        }
    }
}
