//! Decides when a fault's damage counts as repaired, so that one fault cannot explain any number of later exits.
//!
//! A fault is repaired at a member when all of these hold:
//!
//! - The fault has ended, and has left no corrupt sector and no ignored fsync on the disk. Sectors under
//!   `set-aside/` do not count, because the member never reads them.
//! - The fault had no effect, or the operator or a process that started afterwards has replaced the affected files.
//! - The member participates in Raft, and durably holds every entry that was committed by then.
//!
//! The fault then explains no further exit. When a member's last fault is repaired, the durability checks apply to it
//! again, it may be needed for a quorum, and the fault budget allows damage to another replica.
//!
//! Only replacing a file proves that its corruption is gone: a partial write or a copied page can hide a corrupt
//! sector. So an undetected rollback, and a state file that was repaired in place, count as damaged until the run ends.

use mettle_observe::model::Impairment;
use mettle_observe::status::Replaced;
use mettle_observe::wal;
use mettle_scenarios::fault::{Fault, ProcessFault};
use mettle_scenarios::plan::PlannedFault;
use mettle_world::disk::{DiskEffect, FileClass};
use mettle_world::member::Member;
use mettle_world::stream::FaultId;
use mettle_world::trace::Kind;

use crate::context::RunContext;

/// Polling interval (ns).
const POLL_NS: u64 = 200_000_000;

/// The damage left by a fault that has ended.
#[derive(Clone, Copy, Debug)]
struct Damage {
    id: FaultId,
    /// Whether an operator replaced the member by a new one with an empty disk.
    is_by_operator: bool,
    /// Processes that started at this time or later write to a healthy disk (ns).
    since_ns: u64,
}

/// Waits until a fault that began at `began_ns` is repaired at each member of `group`, or until the traffic ends.
pub(super) async fn watch(
    run: &RunContext,
    planned: &PlannedFault,
    group: &[Member],
    began_ns: u64,
) {
    // An unrestricted plan may have damaged a quorum, and then no peer is a reliable source for a repair.
    if !planned.fault.damages() || run.spec.unrestricted {
        return;
    }
    let fault = &planned.fault;
    let is_by_operator = matches!(fault, Fault::Operator(_));
    // These faults end only after the files were replaced, so count from their beginning.
    let ends_late =
        is_by_operator || matches!(fault, Fault::Process(ProcessFault::AlterState { .. }));
    let since_ns = if ends_late { began_ns } else { run.environment.now_ns() };
    await_repair(run, Damage { id: FaultId(planned.id), is_by_operator, since_ns }, group).await;
}

/// Counts a member as damaged again if the operator has given it files with sectors that a fault had corrupted.
pub(super) fn inherit(run: &RunContext, member: Member) {
    for id in run.ledger.spans().into_iter().map(|span| FaultId(span.id)) {
        if run.environment.disk.is_damaged(member, id)
            && run.cluster.targeted_files(member, id).is_none()
        {
            run.budget.overdraw(member);
            run.cluster.disk_fault(member, id, FileClass::Any);
            run.observer.disk_damaged(member, wal::Damage::FromNowOn);
            let (run, damage) =
                (run.clone(), Damage { id, is_by_operator: false, since_ns: run.now_ns() });
            tokio::spawn(async move { await_repair(&run, damage, &[member]).await });
        }
    }
}

/// Ends all damage to a member whose directory the operator has deleted after the last fault.
pub(super) fn replace_disk(run: &RunContext, member: Member) {
    for span in run.ledger.spans() {
        run.cluster.forget_disk_fault(member, FaultId(span.id));
    }
    while !run.budget.repaired(member) {}
}

async fn await_repair(run: &RunContext, damage: Damage, group: &[Member]) {
    let mut waiting: Vec<(Member, Option<u64>)> =
        group.iter().map(|member| (*member, None)).collect();
    while !waiting.is_empty() && run.environment.now_ns() + POLL_NS < run.spec.duration_ns {
        run.sleep_until(run.environment.now_ns() + POLL_NS).await;
        waiting.retain_mut(|(member, target)| {
            if !damage.is_gone(run, *member) {
                *target = None;
                return true;
            }
            // Choose the target index only once, because under load a follower always trails the latest commit index.
            let index = target.filter(|index| *index > 0);
            let index = *target.insert(index.unwrap_or_else(|| run.observer.last_committed()));
            let is_repaired = run.cluster.running().contains(member)
                && run.observer.has_caught_up(*member, index);
            if is_repaired {
                damage.close(run, *member);
            }
            !is_repaired
        });
    }
}

impl Damage {
    /// Returns whether no trace of the fault remains on a member's disk.
    fn is_gone(self, run: &RunContext, member: Member) -> bool {
        let disk = &run.environment.disk;
        let files = run.cluster.targeted_files(member, self.id).unwrap_or(FileClass::Any);
        let replaced = run.observer.replaced_since(member, self.since_ns);
        let is_discarded = run.model().is_impaired(member, &[Impairment::Wiped], self.since_ns);
        (is_discarded || self.is_replaced(files, disk.effect_on(member, self.id), replaced))
            && !disk.has_traces_of(member, self.id)
    }

    /// Returns whether a member has replaced every file that the fault may have affected.
    fn is_replaced(self, files: FileClass, effect: DiskEffect, replaced: Replaced) -> bool {
        if self.is_by_operator {
            return effect.disks_replaced > 0 && replaced.log;
        }
        // A new WAL alone is no repair: the member may have bootstrapped before any peer noticed the disk loss.
        effect == DiskEffect::default()
            || replaced.state && (replaced.log || !files.covers(FileClass::Wal))
    }

    fn close(self, run: &RunContext, member: Member) {
        run.note(Kind::Fault, format_args!("{} is repaired at {member}", self.id.0));
        run.cluster.forget_disk_fault(member, self.id);
        if run.budget.repaired(member) {
            run.observer.disk_repaired(member);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAMAGE: Damage = Damage { id: FaultId(1), is_by_operator: false, since_ns: 0 };

    /// Returns `is_replaced` after replacing nothing, the WAL, the state file, and both.
    fn verdicts(damage: Damage, files: FileClass, effect: DiskEffect) -> [bool; 4] {
        [(false, false), (true, false), (false, true), (true, true)]
            .map(|(log, state)| damage.is_replaced(files, effect, Replaced { log, state }))
    }

    #[test]
    fn damage_stays_until_the_affected_files_are_replaced() {
        let rot = DiskEffect { sectors_damaged: 1, ..DiskEffect::default() };
        assert_eq!(verdicts(DAMAGE, FileClass::State, rot), [false, false, true, true]);
        assert_eq!(verdicts(DAMAGE, FileClass::Wal, rot), [false, false, false, true]);
        assert_eq!(verdicts(DAMAGE, FileClass::Any, DiskEffect::default()), [true; 4]);
    }

    #[test]
    fn a_new_log_alone_repairs_only_a_member_that_an_operator_replaced() {
        let wiped = DiskEffect { disks_replaced: 1, ..DiskEffect::default() };
        assert_eq!(verdicts(DAMAGE, FileClass::Any, wiped), [false, false, false, true]);
        let replacement = Damage { is_by_operator: true, ..DAMAGE };
        assert_eq!(verdicts(replacement, FileClass::Any, wiped), [false, true, false, true]);
        assert_eq!(verdicts(replacement, FileClass::Any, DiskEffect::default()), [false; 4]);
    }
}
