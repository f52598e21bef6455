//! Makes this member's storage readable by the previous release while a downgrade is enabled.
//!
//! First the store is flushed with the downgrade setting, so that a restart does not write the newer format. Then the
//! WAL stops recycling segments, because the previous release cannot read recycled ones, and is truncated until
//! none is left. The in-memory log is kept for lagging peers.

use super::Storage;
use crate::command::Downgrade;
use crate::consensus::types::Index;
use crate::node::context::Context;
use crate::node::{storage::applier, storage::wal_writer};
use crate::probe;

/// Progress of converting the storage for the current downgrade setting.
#[derive(Default)]
pub(crate) struct Downgrading {
    setting: Downgrade,
    stage: Stage,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    /// No downgrade is enabled.
    #[default]
    Off,
    /// Waiting for the store to be durable up to `index`. If `cuts` is set, the WAL is then truncated there.
    Flushing { index: Index, cuts: bool },
    /// Waiting for the WAL writer's response.
    Asked,
    /// The previous release can read the storage.
    Done,
}

impl Downgrading {
    pub(crate) fn is_done(&self) -> bool {
        self.stage == Stage::Done
    }
}

impl Storage {
    /// Advances the storage conversion. Runs at startup and on every tick.
    pub(crate) fn follow_downgrade(&mut self, node: &mut Context) {
        let store = node.shared.store();
        let setting = store.cluster().downgrade();
        if setting != self.downgrading.setting {
            let stage = if setting.is_enabled() {
                Stage::Flushing { index: store.applied().index, cuts: false }
            } else {
                let _ = node.writer.send(wal_writer::Job::Follow(setting));
                Stage::Off
            };
            self.downgrading = Downgrading { setting, stage };
        }
        let Stage::Flushing { index, cuts } = self.downgrading.stage else { return };
        if self.truncation.durable() < index {
            if self.truncation.begins_flush() {
                let _ = node.applier.send(applier::Job::Flush);
            }
            return;
        }
        if cuts && let Some(mark) = node.mark_at(index) {
            probe!("log truncated for a downgrade");
            let _ = node.writer.send(wal_writer::Job::Cut(mark));
        }
        let _ = node.writer.send(wal_writer::Job::Follow(setting));
        self.downgrading.stage = Stage::Asked;
    }

    pub(crate) fn on_log_downgraded(
        &mut self,
        node: &mut Context,
        setting: Downgrade,
        is_done: bool,
    ) {
        if setting != self.downgrading.setting {
            return;
        }
        self.downgrading.stage = if is_done {
            tracing::info!(
                "downgrade enabled: the storage is now readable by the previous release"
            );
            Stage::Done
        } else {
            Stage::Flushing { index: node.applied, cuts: true }
        };
    }
}
