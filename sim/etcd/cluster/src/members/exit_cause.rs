//! Decides whether a fault or the operator explains an exit. Each explains only the kinds of exit that it can cause.

use mettle_excuses::Excuse;
use mettle_excuses::table::{EXIT_DAMAGE, EXIT_DISK_ERROR, EXIT_STOP_TIMEOUT};
use mettle_plans::exits::reported_disk_error;
use mettle_world::disk::{DiskEffect, FileClass};

use crate::target::Cause;

/// Returns the excuse that a fault on the member can have for an exit, and the error that the exit reports.
pub(super) fn excuse_for(cause: Cause, reason: &str) -> Option<(&'static Excuse, &str)> {
    // A target has already classified the exit, so its message need not have any particular words.
    let typed = |excuse: &'static Excuse| (excuse, excuse.errors[0]);
    Some(match cause {
        Cause::Error(_) => {
            reported_disk_error(reason).map_or(typed(&EXIT_DISK_ERROR), |it| (it, reason))
        }
        Cause::Damaged(_) | Cause::Lost(_) => typed(&EXIT_DAMAGE),
        Cause::Hung => typed(&EXIT_STOP_TIMEOUT),
        Cause::Own => return None,
    })
}

/// The effect of one fault on one member's disk.
#[derive(Clone, Copy, Debug)]
pub(super) struct DiskImpact {
    /// The files that the fault targets.
    pub(super) files: FileClass,
    /// The fault's effect counters when the member last started.
    pub(super) before: DiskEffect,
    /// The fault's current effect counters.
    pub(super) now: DiskEffect,
    /// Whether sectors that the fault corrupted are still on the disk.
    pub(super) is_on_disk: bool,
}

impl DiskImpact {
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
        let DiskImpact { files, before, now, is_on_disk } = *self;
        let targets = |class: FileClass| files.covers(class) || class.covers(files);
        let read = |class: FileClass| match class {
            FileClass::Wal => now.damaged_reads > before.damaged_reads,
            _ => now.damaged_reads > 0,
        };
        match end {
            Cause::Error(class) => targets(class) && now.errors > before.errors,
            Cause::Damaged(class) => {
                targets(class) && (is_on_disk || read(class) || now.syncs_ignored > 0)
            }
            Cause::Lost(class) => {
                let was_damaged = is_on_disk || now.damaged_reads > 0 || now.syncs_ignored > 0;
                targets(class) && (now.disks_replaced > 0 || was_damaged)
            }
            Cause::Hung => now.stalled > before.stalled || now.slowed > before.slowed,
            Cause::Own => false,
        }
    }
}

/// The pauses that began after a stop request. They are measured on the member's monotonic clock, like its shutdown
/// timeout, so a suspend does not count.
#[derive(Debug, Default)]
pub(super) struct ShutdownPauses {
    since_ns: Option<u64>,
    total_ns: u64,
}

impl ShutdownPauses {
    /// What remains of the 9 s timeout after 2 s for calls in flight, 4 s for a successor and 1 s for the flush.
    const SLACK_NS: u64 = 2_000_000_000;

    pub(super) fn begin(&mut self, clock_ns: u64) {
        self.since_ns = Some(clock_ns);
    }

    pub(super) fn end(&mut self, clock_ns: u64) {
        self.total_ns += self.since_ns.take().map_or(0, |since| clock_ns.saturating_sub(since));
    }

    /// Returns whether the pauses can have caused the process to exit for the reason `end`.
    pub(super) fn explain(&self, end: Cause) -> bool {
        end == Cause::Hung && self.total_ns > Self::SLACK_NS
    }
}

/// What the operator has done to a member's files.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Files {
    /// They may have been deleted or replaced since the member last served.
    pub(super) are_replaced: bool,
    /// They come from a copy, which may have had other ids, or a fault may have destroyed the record of the ids.
    pub(super) may_lack_ids: bool,
}

/// Returns whether the manual gives this exit for a member that the operator has removed, misconfigured or left in
/// another history.
pub(super) fn follows_from_operator(cause: Cause, reason: &str, files: Files) -> bool {
    /// The beginnings of the messages in which a member misses its own data.
    const LOSSES: [&str; 3] = ["the WAL ", "the state file ", "the data directory "];
    const REFUSALS: [&str; 4] = [
        "cannot apply --force-new-cluster",
        "the cluster has no member at",
        "--read-replica is set",
        "--arbiter is set",
    ];
    match cause {
        Cause::Lost(_) if reason.contains(" belongs to ") => {
            files.are_replaced && files.may_lack_ids
        }
        Cause::Lost(_) => files.are_replaced || !LOSSES.iter().any(|it| reason.starts_with(it)),
        // A copy or a restore may be incomplete.
        Cause::Damaged(_) => files.are_replaced,
        Cause::Own => REFUSALS.iter().any(|it| reason.contains(it)),
        Cause::Error(_) | Cause::Hung => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn impact(files: FileClass, now: DiskEffect) -> DiskImpact {
        DiskImpact { files, before: DiskEffect::default(), now, is_on_disk: false }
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

    fn explained(impact: &DiskImpact) -> Vec<Cause> {
        ENDS.into_iter().filter(|end| impact.explains(*end)).collect()
    }

    #[test]
    fn the_operator_explains_no_failure_of_the_member_itself() {
        // This is the scope of `exit_refused`.
        let explains =
            |end: &Cause| follows_from_operator(*end, "it is rejected", Files::default());
        assert_eq!(ENDS.into_iter().filter(explains).collect::<Vec<_>>(), ENDS[4..6]);
        let explained = |cause, reason| {
            [(false, false), (true, false), (true, true)].map(|(are_replaced, may_lack_ids)| {
                follows_from_operator(cause, reason, Files { are_replaced, may_lack_ids })
            })
        };
        assert_eq!(explained(Cause::Own, "cannot apply --force-new-cluster"), [true; 3]);
        assert_eq!(explained(ENDS[4], "the data directory is empty"), [false, true, true]);
        assert_eq!(explained(ENDS[4], "WAL: wal belongs to member 7"), [false, false, true]);
    }

    #[test]
    fn a_fault_explains_the_exits_that_it_can_cause() {
        let replaced = DiskEffect { disks_replaced: 1, ..DiskEffect::default() };
        let lost = [Cause::Lost(FileClass::Wal), Cause::Lost(FileClass::State)];
        assert_eq!(explained(&impact(FileClass::Any, replaced)), lost);
        assert_eq!(explained(&impact(FileClass::Wal, replaced)), lost[..1]);
        let errors = DiskEffect { errors: 3, ..DiskEffect::default() };
        assert_eq!(explained(&impact(FileClass::State, errors)), [Cause::Error(FileClass::State)]);
        let stalled = DiskEffect { stalled: 1, ..DiskEffect::default() };
        assert_eq!(explained(&impact(FileClass::Any, stalled)), [Cause::Hung]);
        assert!(explained(&impact(FileClass::Any, DiskEffect::default())).is_empty());
    }

    #[test]
    fn long_pauses_explain_only_a_shutdown_timeout() {
        const SECOND: u64 = 1_000_000_000;
        let mut pauses = ShutdownPauses::default();
        pauses.end(10 * SECOND);
        assert!(!pauses.explain(Cause::Hung), "the pause began before the stop request");
        pauses.begin(11 * SECOND);
        pauses.end(13 * SECOND);
        assert!(!pauses.explain(Cause::Hung), "there was enough time left");
        pauses.begin(14 * SECOND);
        pauses.end(15 * SECOND);
        let causes: Vec<_> = ENDS.into_iter().filter(|end| pauses.explain(*end)).collect();
        assert_eq!(causes, [Cause::Hung]);
    }

    #[test]
    fn errors_of_an_earlier_boot_do_not_explain_an_exit() {
        let now = DiskEffect { errors: 3, damaged_reads: 2, ..DiskEffect::default() };
        let later = DiskImpact { before: now, ..impact(FileClass::Wal, now) };
        let lost = [Cause::Lost(FileClass::Wal)];
        assert_eq!(explained(&later), lost, "the errors and corrupt reads predate this boot");
        let wal = [Cause::Damaged(FileClass::Wal), Cause::Lost(FileClass::Wal)];
        assert_eq!(
            explained(&DiskImpact { is_on_disk: true, ..later }),
            wal,
            "the corruption is still on disk"
        );
        let state = DiskImpact { files: FileClass::State, ..later };
        assert!(
            state.explains(Cause::Damaged(FileClass::State)),
            "a corrupt page may have been copied"
        );
    }
}
