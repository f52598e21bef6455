//! Invariants of a simulated disk, which hold between any two operations.
//!
//! - A file's cached bytes equal its durable bytes with the unsynced operations applied in order, except after a
//!   failed sync or bit rot. The same holds for the directory tree.
//! - Ordinals and times of unsynced operations are ascending, so killing a process undoes a suffix of them.
//! - A sync completes after it is issued, and covers only earlier operations.
//! - Every path refers to an existing file in an existing directory. Only a hard link is a second path.
//! - Only a running process holds the lock. Operations block only while the disk is stalled.

use std::collections::BTreeSet;

use super::contents::FileContents;
use super::file::FileId;
use super::volume::{Flavor, Volume};

/// Minimum number of steps between full invariant checks. Larger disks are checked less often.
const SCAN_EVERY: u64 = 1024;

/// Budget for full invariant checks, in bytes scanned per step.
const SCANNED_A_STEP: u64 = 512;

impl Volume {
    /// Runs the cheap invariant checks after every step, and the full check periodically.
    pub(super) fn end_step(&mut self) {
        if cfg!(any(debug_assertions, madsim)) {
            self.steps += 1;
            if self.steps.is_multiple_of(SCAN_EVERY)
                && self.steps * SCANNED_A_STEP >= self.bytes_held()
            {
                self.steps = 0;
                self.check_invariants();
            } else {
                self.check_state();
            }
        }
    }

    fn bytes_held(&self) -> u64 {
        self.files
            .values()
            .map(|file| file.cached.memory_bytes() + file.durable.memory_bytes())
            .sum()
    }

    /// Asserts all invariants listed in the module documentation.
    pub fn check_invariants(&self) {
        self.check_state();
        self.check_names();
        for (id, contents) in &self.files {
            assert!(
                id.is_directory() || id.0 < self.next_file,
                "{id:?} is not below the next file id {}",
                self.next_file
            );
            contents.check(*id, self.last_ordinal);
        }
        for fault in &self.faults {
            let counted = self.effects.contains_key(&fault.id);
            assert!(counted, "fault {} on {} has no effect counters", fault.id.0, self.member);
        }
    }

    /// Checks the invariants that do not involve file contents or paths.
    fn check_state(&self) {
        let member = self.member;
        assert!(
            self.running || !self.locked,
            "{member}'s disk is locked, but no process is running"
        );
        assert!(
            self.waiting.is_empty() || self.stalled_by().is_some(),
            "{} operations are blocked on {member}'s disk, which is not stalled",
            self.waiting.len()
        );
        for barrier in &self.barriers {
            assert!(
                barrier.issued_ns <= barrier.at_ns,
                "a sync on {member} completes at {} ns, before it was issued at {} ns",
                barrier.at_ns,
                barrier.issued_ns
            );
            assert!(
                barrier.up_to <= self.last_ordinal,
                "a sync on {member} covers operation {}, but the last operation is {}",
                barrier.up_to,
                self.last_ordinal
            );
        }
    }

    fn check_names(&self) {
        let member = self.member;
        let mut named = BTreeSet::new();
        for (name, file) in self.names.all() {
            let (text, may_link) =
                (&name.text, self.flavor != Flavor::Server && !file.is_directory());
            assert!(
                self.names.contains(name.directory),
                "{text} on {member} has no parent directory"
            );
            assert!(
                named.insert(file) || may_link,
                "{text} on {member} is a second path to {file:?}"
            );
        }
        for (name, file) in self.names.all().chain(self.durable_names.all()) {
            assert!(
                self.files.contains_key(&file),
                "{} on {member} refers to a missing file",
                name.text
            );
        }
        let mut replayed = self.durable_names.clone();
        let mut last = 0;
        for op in &self.unsynced_names {
            assert!(
                last < op.ordinal,
                "directory change {} on {member} is out of order: it follows {last}",
                op.ordinal
            );
            last = op.ordinal;
            replayed.apply(&op.change);
        }
        assert!(
            last <= self.last_ordinal,
            "directory change {last} on {member} has an unassigned ordinal"
        );
        assert!(
            replayed == self.names,
            "the directory tree of {member} is {:?}, but replaying unsynced changes gives {replayed:?}",
            self.names
        );
    }
}

impl FileContents {
    fn check(&self, id: FileId, last_ordinal: u64) {
        let (mut last, mut issued_ns) = (0, 0);
        for op in &self.unsynced {
            assert!(
                last < op.ordinal,
                "operation {} on {id:?} is out of order: it follows {last}",
                op.ordinal
            );
            assert!(
                issued_ns <= op.issued_ns,
                "operation {} on {id:?} was issued at {} ns, before its predecessor at {issued_ns} ns",
                op.ordinal,
                op.issued_ns
            );
            (last, issued_ns) = (op.ordinal, op.issued_ns);
        }
        assert!(last <= last_ordinal, "operation {last} on {id:?} has an unassigned ordinal");
        if self.diverged || self.rotted {
            return;
        }
        let same = if self.unsynced.is_empty() {
            self.durable == self.cached
        } else {
            let mut replayed = self.durable.clone();
            self.unsynced.iter().for_each(|op| replayed.apply(&op.change));
            replayed == self.cached
        };
        assert!(
            same,
            "{id:?}: the {} cached bytes differ from the {} durable bytes plus {} unsynced operations",
            self.cached.len(),
            self.durable.len(),
            self.unsynced.len()
        );
    }
}

#[cfg(test)]
mod tests {
    use super::super::power::Keep;
    use super::super::tests::{FAULT, Fixture};
    use super::super::volume::{Barrier, SyncTarget};
    use super::super::{Name, PowerLoss};
    use super::*;

    /// Returns a disk with a file that has one durable byte and one unsynced byte.
    fn fixture() -> (Fixture, FileId) {
        let mut fixture = Fixture::new(1);
        let file = fixture.open("state");
        fixture.sync_dir("");
        fixture.write(file, 0, b"d").unwrap();
        fixture.sync(file).unwrap();
        fixture.write(file, 1, b"u").unwrap();
        fixture.disk.check_invariants();
        (fixture, file)
    }

    fn contents(fixture: &mut Fixture, file: FileId) -> &mut FileContents {
        fixture.disk.files.get_mut(&file).expect("the fixture has this file")
    }

    #[test]
    fn invariants_hold_after_a_power_loss() {
        let (mut fixture, _) = fixture();
        fixture.lose_power(PowerLoss::clean(Keep::Subset));
        fixture.disk.check_invariants();
    }

    #[test]
    fn invariants_allow_bit_rot_under_unsynced_writes() {
        let (mut fixture, file) = fixture();
        fixture.write(file, 0, b"w").unwrap();
        fixture.disk.rot(fixture.now, FAULT, super::super::FileClass::Any, 1);
        fixture.disk.check_invariants();
        fixture.lose_power(PowerLoss::clean(Keep::Nothing));
        assert!(!contents(&mut fixture, file).rotted);
        fixture.disk.check_invariants();
    }

    #[test]
    #[should_panic(expected = "the 2 cached bytes differ from the 1 durable bytes plus 1 unsynced")]
    fn a_cache_mismatch_is_detected() {
        let (mut fixture, file) = fixture();
        contents(&mut fixture, file).cached.write(0, b"x");
        fixture.disk.check_invariants();
    }

    #[test]
    #[should_panic(expected = "before its predecessor")]
    fn out_of_order_operation_times_are_detected() {
        let (mut fixture, file) = fixture();
        fixture.write(file, 2, b"v").unwrap();
        contents(&mut fixture, file).unsynced[1].issued_ns = 0;
        fixture.disk.check_invariants();
    }

    #[test]
    #[should_panic(expected = "the directory tree of m1 is")]
    fn a_directory_tree_mismatch_is_detected() {
        let (mut fixture, _) = fixture();
        fixture.open("ghost");
        fixture.disk.unsynced_names.clear();
        fixture.disk.check_invariants();
    }

    #[test]
    #[should_panic(expected = "other on m1 is a second path to")]
    fn a_second_path_to_a_file_is_detected() {
        let (mut fixture, file) = fixture();
        fixture.disk.names.insert(&Name::new(FileId::ROOT, b"state.other"), file);
        fixture.disk.check_invariants();
    }

    #[test]
    #[should_panic(expected = "a sync on m1 covers operation")]
    fn a_sync_of_a_future_operation_is_detected() {
        let (mut fixture, file) = fixture();
        let target = SyncTarget::File(file);
        let barrier = Barrier { target, up_to: 1_000, issued_ns: 0, at_ns: u64::MAX };
        fixture.disk.barriers.push(barrier);
        fixture.disk.end_step();
    }

    #[test]
    #[should_panic(expected = "m1's disk is locked, but no process is running")]
    fn a_lock_held_by_a_dead_process_is_detected() {
        let (mut fixture, _) = fixture();
        fixture.disk.kill(fixture.now);
        fixture.disk.locked = true;
        fixture.disk.end_step();
    }

    #[test]
    #[should_panic(expected = "1 operations are blocked on m1's disk, which is not stalled")]
    fn a_waiter_without_a_stall_is_detected() {
        let (mut fixture, _) = fixture();
        fixture.disk.waiting.push(std::task::Waker::noop().clone());
        fixture.disk.end_step();
    }
}
