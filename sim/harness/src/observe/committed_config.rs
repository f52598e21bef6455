//! Checks that a member uses the last configuration that it knows to be committed, also after a restart or a snapshot.
//!
//! A member with the wrong voters computes the wrong quorums. Clients rarely notice while those quorums still overlap.

use std::collections::BTreeMap;

use mettle_scenarios::checks;
use mettle_server::probe::Fact;

use super::check::{Check, Context, Event};
use super::durable::MaybeViolation;
use crate::member::Member;

/// The checksum of the configuration after each committed membership change, by log index.
#[derive(Debug, Default)]
pub(super) struct CommittedConfigs(BTreeMap<u64, u32>);

impl CommittedConfigs {
    /// Checks a fact. Nothing is checked before the first change, when joining and initial members may disagree.
    pub(super) fn hear(&mut self, member: Member, fact: Fact) -> MaybeViolation {
        match fact {
            Fact::ChangesMembers { index, members } => {
                self.0.insert(index, members);
                None
            }
            Fact::GoesBy { commit, members } => {
                let (index, changed) = self.0.range(..=commit).next_back()?;
                (*changed != members).then(|| {
                    let reason = format!(
                        "{member} has commit index {commit}, but its voters and learners differ from those of \
                         the membership change at index {index}"
                    );
                    (checks::MEMBERS_COMMITTED, reason)
                })
            }
            _ => None,
        }
    }
}

impl Check for CommittedConfigs {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        if let Event::Fact(fact) = event { self.hear(at.member, fact) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_committed_change_counts() {
        let (mut rule, member) = (CommittedConfigs::default(), Member::new(1));
        for (index, members) in [(5, 50), (9, 90)] {
            assert_eq!(rule.hear(member, Fact::ChangesMembers { index, members }), None);
        }
        let mut holds =
            |commit, members| rule.hear(member, Fact::GoesBy { commit, members }).is_none();
        assert!(holds(4, 1) && holds(5, 50) && holds(8, 50) && holds(9, 90));
        assert!(!holds(5, 1) && !holds(8, 90) && !holds(12, 50));
    }
}
