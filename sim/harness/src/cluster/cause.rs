//! Decides whether a disk fault explains a member's exit. A fault explains only the kinds of exit that it can cause.

use crate::disk::{DiskEffect, FileClass};
use crate::system::Cause;

/// The effect of one fault on one member's disk.
#[derive(Clone, Copy, Debug)]
pub(super) struct Struck {
    /// The files that the fault targets.
    pub(super) files: FileClass,
    /// The fault's effect counters when the member last started.
    pub(super) before: DiskEffect,
    /// The fault's current effect counters.
    pub(super) now: DiskEffect,
    /// Whether sectors that the fault corrupted are still on the disk.
    pub(super) stands: bool,
}

impl Struck {
    /// Returns whether the fault can have caused the current process to exit for the reason `end`.
    ///
    /// - An I/O error explains only an exit of the process that received it.
    /// - Corruption explains exits for as long as it is on the disk. Corrupt data read from the state file may have
    ///   been copied to another page since.
    /// - An ignored fsync can surface at any start after a power loss.
    /// - Lost data stays lost, so peers may reject the member much later.
    ///
    /// The cluster forgets a fault once its damage is repaired.
    pub(super) fn explains(&self, end: Cause) -> bool {
        let Struck { files, before, now, stands } = *self;
        let strikes = |class: FileClass| files.covers(class) || class.covers(files);
        let read = |class: FileClass| match class {
            FileClass::Wal => now.damaged_reads > before.damaged_reads,
            _ => now.damaged_reads > 0,
        };
        match end {
            Cause::Error(class) => strikes(class) && now.errors > before.errors,
            Cause::Damaged(class) => {
                strikes(class) && (stands || read(class) || now.syncs_ignored > 0)
            }
            Cause::Lost(class) => {
                let was_damaged = stands || now.damaged_reads > 0 || now.syncs_ignored > 0;
                strikes(class) && (now.disks_replaced > 0 || was_damaged)
            }
            Cause::Hung => now.stalled > before.stalled || now.slowed > before.slowed,
            Cause::Own => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn struck(files: FileClass, now: DiskEffect) -> Struck {
        Struck { files, before: DiskEffect::default(), now, stands: false }
    }

    const ENDS: [Cause; 8] = [
        Cause::Error(FileClass::Wal),
        Cause::Error(FileClass::State),
        Cause::Damaged(FileClass::Wal),
        Cause::Damaged(FileClass::State),
        Cause::Lost(FileClass::Wal),
        Cause::Lost(FileClass::State),
        Cause::Hung,
        Cause::Own,
    ];

    fn explained(struck: &Struck) -> Vec<Cause> {
        ENDS.into_iter().filter(|end| struck.explains(*end)).collect()
    }

    #[test]
    fn a_fault_explains_the_ends_that_it_can_cause() {
        let replaced = DiskEffect { disks_replaced: 1, ..DiskEffect::default() };
        let lost = [Cause::Lost(FileClass::Wal), Cause::Lost(FileClass::State)];
        assert_eq!(explained(&struck(FileClass::Any, replaced)), lost);
        assert_eq!(explained(&struck(FileClass::Wal, replaced)), lost[..1]);
        let errors = DiskEffect { errors: 3, ..DiskEffect::default() };
        assert_eq!(explained(&struck(FileClass::State, errors)), [Cause::Error(FileClass::State)]);
        let stalled = DiskEffect { stalled: 1, ..DiskEffect::default() };
        assert_eq!(explained(&struck(FileClass::Any, stalled)), [Cause::Hung]);
        assert!(explained(&struck(FileClass::Any, DiskEffect::default())).is_empty());
    }

    #[test]
    fn a_fault_explains_nothing_once_it_cannot_be_met() {
        let now = DiskEffect { errors: 3, damaged_reads: 2, ..DiskEffect::default() };
        let later = Struck { before: now, ..struck(FileClass::Wal, now) };
        let lost = [Cause::Lost(FileClass::Wal)];
        assert_eq!(explained(&later), lost, "the errors and corrupt reads predate this boot");
        let wal = [Cause::Damaged(FileClass::Wal), Cause::Lost(FileClass::Wal)];
        assert_eq!(
            explained(&Struck { stands: true, ..later }),
            wal,
            "the corruption is still on disk"
        );
        let state = Struck { files: FileClass::State, ..later };
        assert!(
            state.explains(Cause::Damaged(FileClass::State)),
            "a corrupt page may have been copied"
        );
    }
}
