//! Finds the disks that hold a write. It searches the raw files for the key, except for temporary and freed space.

use std::collections::BTreeSet;

use mettle_excuses::table::DAMAGED_COPY;
use mettle_observe::model::Role;
use mettle_scenarios::checks;
use mettle_world::member::Member;

use super::Maintainer;
use super::markers::{Ack, DIGITS, PREFIX, key};

impl Maintainer {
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

    fn search(&self, member: Member, is_wanted: impl Fn(&str) -> bool) -> BTreeSet<u32> {
        if !self.run.capabilities().recovers_stored_writes {
            return BTreeSet::new();
        }
        let image = self.operator.copy(member);
        let files = image.files().filter(|(path, _)| is_wanted(path));
        files
            .flat_map(|(path, bytes)| numbers(self.run.tools().usable_bytes(path, bytes)))
            .collect()
    }

    /// Checks that every acknowledged write is on some disk, unless the operator or a fault removed it.
    pub(super) fn check_copies(&mut self) {
        if !self.run.capabilities().recovers_stored_writes {
            return self.model().not_checked("which writes a forced new cluster keeps".to_owned());
        }
        let damaged =
            Member::all(self.run.spec.members).filter(|it| !self.run.budget.is_whole(*it));
        if self.model().excuses_now(&DAMAGED_COPY, damaged, 0_u64, checks::LAST_COPY) {
            return self.note_removed();
        }
        let copies: BTreeSet<u32> =
            Member::all(self.run.spec.members).flat_map(|it| self.search(it, |_| true)).collect();
        let is_gone = |ack: &Ack| {
            // The response may have been in flight when the operator removed the disk.
            let is_overtaken = self.removals_ns.range(ack.call_ns..=ack.return_ns).next().is_some();
            !is_overtaken && !self.removed.contains(&ack.number) && !copies.contains(&ack.number)
        };
        self.run.count_case(checks::LAST_COPY);
        if let Some(ack) = self.markers.acks().into_iter().find(is_gone) {
            let reason = format!(
                "{} acknowledged the write of {}, but no disk holds it now, and no operator action removed it",
                ack.member,
                key(ack.number)
            );
            self.run.violate(checks::LAST_COPY, reason);
            self.note_removed();
        }
    }

    pub(super) fn note_removed(&mut self) {
        let acks = self.markers.acks();
        // An arbiter drops the entries that the data members had, so it keeps no write alive.
        let stores = self.model().machines(|it| it.role != Role::Arbiter).into_iter();
        let known: BTreeSet<u32> =
            stores.flat_map(|it| committed(&self.search(it, |_| true), &acks)).collect();
        self.removed
            .extend(acks.iter().map(|ack| ack.number).filter(|number| !known.contains(number)));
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
    use super::numbers;

    #[test]
    fn a_marker_is_found_among_other_bytes() {
        assert_eq!(numbers(b"..!w/000017..!w/00x").collect::<Vec<_>>(), [17]);
    }
}
