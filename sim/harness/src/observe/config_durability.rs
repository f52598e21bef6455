//! Checks that a leader announces a membership change as committed only after that commit index is on its own disk.
//!
//! A removed member exits when it learns of the commit. A leader that lost the commit index in a crash would revert to
//! the old configuration, and could wait forever for the removed member.

use std::collections::BTreeMap;

use mettle_scenarios::checks;
use mettle_scenarios::checks::Cases;

use super::check::{Check, Context, Event};
use super::durable::MaybeViolation;
use crate::member::Member;
use mettle_server::probe::{Fact, MessageKind, MessageSummary, RaftEvent};

/// Committed membership changes that have not been announced yet.
#[derive(Debug, Default)]
pub(super) struct UnannouncedChanges {
    /// The index of the last change that each member has committed since it started. Removed once it has been checked.
    changes: BTreeMap<Member, u64>,
    /// Counts the changes that were checked against a disk.
    pub(super) cases: Cases,
}

impl UnannouncedChanges {
    /// Clears a member's state before it starts.
    pub(super) fn starts(&mut self, member: Member) {
        self.changes.remove(&member);
    }

    /// Records that a member has committed the membership change at `index`.
    pub(super) fn changes(&mut self, member: Member, index: u64) {
        self.changes.insert(member, index);
    }

    /// Checks a commit index that a member sends. `durable` returns the commit index on its disk, if known.
    pub(super) fn tells(
        &mut self,
        member: Member,
        commit: u64,
        durable: impl FnOnce() -> Option<u64>,
    ) -> MaybeViolation {
        let change = self.changes.get(&member).copied().filter(|change| *change <= commit)?;
        self.changes.remove(&member);
        let durable = durable()?;
        self.cases.add(checks::CONFIG_DURABLE, true);
        if durable >= change {
            return None;
        }
        let reason = format!(
            "{member} announced the membership change at index {change} as committed, but the commit \
             index on its disk is only {durable}"
        );
        Some((checks::CONFIG_DURABLE, reason))
    }
}

impl Check for UnannouncedChanges {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let member = at.member;
        match event {
            Event::Starting => self.starts(member),
            Event::Fact(Fact::ChangesMembers { index, .. }) => self.changes(member, index),
            Event::Raft(&RaftEvent::Says(MessageSummary {
                word: MessageKind::Heartbeat { commit, .. },
                ..
            })) => return self.tells(member, commit, || at.durable.commit_of(at.media, member)),
            _ => {}
        }
        None
    }

    fn cases(&self) -> Option<&Cases> {
        Some(&self.cases)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_durable_before_it_is_announced() {
        let holds = |commit, durable| {
            let (mut rule, member) = (UnannouncedChanges::default(), Member::new(1));
            rule.changes(member, 7);
            rule.tells(member, commit, || durable).is_none()
        };
        assert!(holds(6, Some(2)) && holds(9, Some(7)) && holds(7, None));
        assert!(!holds(7, Some(6)) && !holds(9, Some(6)));
    }
}
