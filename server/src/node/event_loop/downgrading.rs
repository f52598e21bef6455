//! Makes this member's storage readable for the earlier program while a downgrade is enabled (docs/decisions/0036).
//!
//! The state becomes durable with the setting first, so that a restart writes no newer format. Then the log stops
//! recycling, and is cut until no recycled segment is left. The log in memory stays, for whoever lacks entries.

use super::EventLoop;
use crate::command::Downgrade;
use crate::consensus::types::Index;
use crate::node::{applier, writer};
use crate::probe;

/// How far the storage has followed a setting.
#[derive(Default)]
pub(super) struct Downgrading {
    setting: Downgrade,
    stage: Stage,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    /// No downgrade is enabled.
    #[default]
    Off,
    /// The state has to become durable up to an entry. Then the log is cut there, if it `cuts`.
    Flushing { index: Index, cuts: bool },
    /// The log writer was asked, and has not answered.
    Asked,
    /// The earlier program can read the storage.
    Done,
}

impl Downgrading {
    pub(super) fn is_done(&self) -> bool {
        self.stage == Stage::Done
    }
}

impl EventLoop {
    /// Takes the next step: at the start, and at each tick.
    pub(super) fn follow_downgrade(&mut self) {
        let store = self.shared.store();
        let setting = store.cluster().downgrade();
        if setting != self.downgrading.setting {
            let stage = if setting.is_enabled() {
                Stage::Flushing { index: store.applied().index, cuts: false }
            } else {
                let _ = self.writer.send(writer::Job::Follow(setting));
                Stage::Off
            };
            self.downgrading = Downgrading { setting, stage };
        }
        let Stage::Flushing { index, cuts } = self.downgrading.stage else { return };
        if self.cutting.durable() < index {
            if self.cutting.begins_flush() {
                let _ = self.applier.send(applier::Job::Flush);
            }
            return;
        }
        if cuts && let Some(mark) = self.mark_at(index) {
            probe!("log cut for a downgrade");
            let _ = self.writer.send(writer::Job::Cut(mark));
        }
        let _ = self.writer.send(writer::Job::Follow(setting));
        self.downgrading.stage = Stage::Asked;
    }

    pub(super) fn on_log_downgraded(&mut self, setting: Downgrade, is_done: bool) {
        if setting != self.downgrading.setting {
            return;
        }
        self.downgrading.stage = if is_done {
            tracing::info!("a downgrade is enabled: the earlier mettled can read this storage now");
            Stage::Done
        } else {
            Stage::Flushing { index: self.applied, cuts: true }
        };
    }
}
