//! A leader tells others that a change of members is committed only when its own disk says so.
//!
//! A removed member leaves when it hears of the commit. A leader that forgets the commit in a crash goes by the
//! members from before, and may wait for the removed member for ever.

use std::collections::BTreeMap;

use mettle_scenarios::checks;
use mettle_scenarios::checks::Cases;

use super::durable::Broken;
use crate::member::Member;

/// The changes of members that nobody has told of yet.
#[derive(Debug, Default)]
pub(super) struct Remembered {
    /// The last change that each member has committed since its start, until the member's disk was asked about it.
    changes: BTreeMap<Member, u64>,
    /// The changes that were held against a disk.
    pub(super) cases: Cases,
}

impl Remembered {
    /// A member is about to start.
    pub(super) fn starts(&mut self, member: Member) {
        self.changes.remove(&member);
    }

    /// A member commits the change of members in this entry.
    pub(super) fn changes(&mut self, member: Member, index: u64) {
        self.changes.insert(member, index);
    }

    /// A member tells another of a commit index. `durable` gives the commit index on the teller's disk, if known.
    pub(super) fn tells(
        &mut self,
        member: Member,
        commit: u64,
        durable: impl FnOnce() -> Option<u64>,
    ) -> Broken {
        let change = self.changes.get(&member).copied().filter(|change| *change <= commit)?;
        self.changes.remove(&member);
        let durable = durable()?;
        self.cases.add(checks::CONFIG_DURABLE, true);
        if durable >= change {
            return None;
        }
        let reason = format!(
            "{member} tells that the change of members in entry {change} is committed, and its disk \
             says so of the entries up to {durable}"
        );
        Some((checks::CONFIG_DURABLE, reason))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_on_the_disk_before_it_is_told() {
        let holds = |commit, durable| {
            let (mut rule, member) = (Remembered::default(), Member::new(1));
            rule.changes(member, 7);
            rule.tells(member, commit, || durable).is_none()
        };
        assert!(holds(6, Some(2)) && holds(9, Some(7)) && holds(7, None));
        assert!(!holds(7, Some(6)) && !holds(9, Some(6)));
    }
}
