//! Finds the disks that hold a write. It searches the raw files for the key, except for temporary and freed space.

use std::collections::{BTreeMap, BTreeSet};

use mettle_excuses::table::DAMAGED_COPY;
use mettle_observe::model::Role;
use mettle_scenarios::checks;
use mettle_world::member::Member;

use super::data_loss::DataTracker;
use super::markers::{Ack, DIGITS, PREFIX, key};

/// The writes that may be on no disk, and why.
#[derive(Default)]
pub(super) struct LastCopies {
    /// The writes whose last committed copy the operator has removed.
    removed: BTreeSet<u32>,
    /// The writes whose last committed copy a fault has hit, each with the member that had it.
    hit: BTreeMap<u32, Member>,
    /// When files were deleted or damaged (ns).
    changes_ns: BTreeSet<u64>,
    /// The members whose disks may lose what they write. Their files count as no copy.
    pub(super) unreliable: BTreeSet<Member>,
    /// The writes in WALs that are not mounted.
    pub(super) unmounted: BTreeSet<u32>,
}

impl LastCopies {
    /// Returns whether a write must be on some disk, if no fault has destroyed it.
    fn is_owed(&self, ack: &Ack) -> bool {
        // The response may have been in flight when the disk was changed.
        self.changes_ns.range(ack.call_ns..=ack.return_ns).next().is_none()
            && !self.removed.contains(&ack.number)
            && !self.unmounted.contains(&ack.number)
    }

    /// Returns the member on which a fault may have destroyed the last copy of a write. The member that acknowledged a
    /// write had it on its disk, unless files have been changed since.
    fn damaged_holder(&self, ack: &Ack) -> Option<Member> {
        let is_recent = self.changes_ns.last().is_none_or(|ns| *ns < ack.return_ns);
        let own = (is_recent && self.unreliable.contains(&ack.member)).then_some(ack.member);
        self.hit.get(&ack.number).copied().or(own)
    }
}

impl DataTracker {
    /// Returns the writes found in the files that the member would open at startup.
    pub(super) fn held_by(&self, member: Member) -> BTreeSet<u32> {
        let mut held = self.search(member, |path| path.matches('/').count() <= 1);
        // A rejected proposal also has the key, but only the acknowledged entry counts.
        let (epoch, end) = (self.model().epochs().len() - 1, self.run.observer.log_end(member));
        for ack in self.markers.acks() {
            if end > 0 && ack.entry.is_some_and(|(of, index)| of == epoch && index > end) {
                held.remove(&ack.number);
            }
        }
        held
    }

    /// Returns whether a member has a store to force a new cluster from.
    pub(super) fn has_data(&self, member: Member) -> bool {
        if self.run.capabilities().recovers_stored_writes {
            !self.held_by(member).is_empty()
        } else {
            self.amnesia(member).is_none()
        }
    }

    pub(super) fn search(&self, member: Member, is_wanted: impl Fn(&str) -> bool) -> BTreeSet<u32> {
        if !self.run.capabilities().recovers_stored_writes {
            return BTreeSet::new();
        }
        let image = self.run.environment.disk.copy(member);
        let files = image.files().filter(|(path, _)| is_wanted(path));
        files
            .flat_map(|(path, bytes)| numbers(self.run.tools().usable_bytes(path, bytes)))
            .collect()
    }

    /// Checks that every acknowledged write is on some disk, unless the operator or a fault removed it.
    pub(super) fn check_copies(&self) {
        if !self.run.capabilities().recovers_stored_writes {
            return self.model().not_checked("which writes a forced new cluster keeps".to_owned());
        }
        let copies: BTreeSet<u32> =
            Member::all(self.run.spec.members).flat_map(|it| self.search(it, |_| true)).collect();
        self.run.count_case(checks::LAST_COPY);
        let (last, mut gone) = (&mut self.state().copies, self.markers.acks());
        gone.retain(|ack| !copies.contains(&ack.number) && last.is_owed(ack));
        last.removed.extend(gone.iter().map(|ack| ack.number));
        gone.retain(|ack| {
            let holder = last.damaged_holder(ack);
            let member = holder.unwrap_or(ack.member);
            !self.model().excuses_now(&DAMAGED_COPY, holder, member, checks::LAST_COPY)
        });
        last.unreliable.retain(|it| !self.run.budget.is_whole(*it));
        if let Some(ack) = gone.first() {
            let reason = format!(
                "{} acknowledged the write of {}, but no disk holds it now, and no action or fault removed it",
                ack.member,
                key(ack.number)
            );
            self.run.violate(checks::LAST_COPY, [ack.member], reason);
        }
    }

    /// Records which writes the operator has just removed.
    pub(super) fn note_removed(&self) {
        let uncopied = self.without_copy();
        self.state().copies.removed.extend(uncopied);
    }

    /// Records which of the writes that a member `held` a fault may just have destroyed.
    pub(super) fn note_damaged(&self, member: Member, held: &BTreeSet<u32>) {
        for number in self.without_copy().into_iter().filter(|it| held.contains(it)) {
            self.state().copies.hit.entry(number).or_insert(member);
        }
    }

    /// Records a change of files. Returns the writes that no reliable disk holds as committed since.
    fn without_copy(&self) -> Vec<u32> {
        let (acks, last) = (self.markers.acks(), &mut self.state().copies);
        // An arbiter drops the entries that the data members had, so it keeps no write alive.
        let stores = self.model().machines(|it| it.role != Role::Arbiter).into_iter();
        let reliable = stores.filter(|it| !last.unreliable.contains(it));
        let known: BTreeSet<u32> =
            reliable.flat_map(|it| committed(&self.search(it, |_| true), &acks)).collect();
        for ack in acks.iter().filter(|ack| !known.contains(&ack.number)) {
            last.hit.extend(last.damaged_holder(ack).map(|member| (ack.number, member)));
        }
        last.changes_ns.insert(self.now_ns());
        acks.iter().map(|ack| ack.number).filter(|number| !known.contains(number)).collect()
    }
}

/// Returns the writes in `held` that the member knows to be committed, because it also holds a write that was sent
/// after they were acknowledged.
pub(super) fn committed(held: &BTreeSet<u32>, acks: &[Ack]) -> Vec<u32> {
    let held = || acks.iter().filter(|ack| held.contains(&ack.number));
    let last_call_ns = held().map(|ack| ack.call_ns).max().unwrap_or(0);
    held().filter(|ack| ack.return_ns < last_call_ns).map(|ack| ack.number).collect()
}

fn numbers(bytes: &[u8]) -> impl Iterator<Item = u32> {
    let keys =
        bytes.windows(PREFIX.len() + DIGITS).filter(|window| window[0] == PREFIX.as_bytes()[0]);
    keys.filter_map(|window| {
        str::from_utf8(window.strip_prefix(PREFIX.as_bytes())?).ok()?.parse().ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_copy_explains_only_a_write_that_no_other_disk_had() {
        let [m1, m2] = [1, 2].map(Member::new);
        let ack = |number, member, return_ns| {
            let (cluster, is_inside, entry, call_ns) = (1, true, None, return_ns - 1);
            Ack { number, member, cluster, is_inside, entry, call_ns, return_ns }
        };
        let last = LastCopies {
            hit: [(1, m2)].into(),
            changes_ns: [10].into(),
            unreliable: [m2].into(),
            ..LastCopies::default()
        };
        assert_eq!(last.damaged_holder(&ack(1, m1, 5)), Some(m2));
        assert_eq!(last.damaged_holder(&ack(2, m2, 5)), None, "a reliable disk had it at 10");
        assert_eq!(last.damaged_holder(&ack(3, m2, 15)), Some(m2));
        assert_eq!(last.damaged_holder(&ack(4, m1, 15)), None, "the disk of m1 is reliable");
    }

    #[test]
    fn a_marker_is_found_among_other_bytes() {
        assert_eq!(numbers(b"..!w/000017..!w/00x").collect::<Vec<_>>(), [17]);
    }
}
