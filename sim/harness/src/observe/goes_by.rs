//! A member goes by the last change of members that the member knows to be committed: also after a start, and after
//! a snapshot.
//!
//! With other voters a member counts other quorums. That seldom shows, as long as the quorums happen to share a member.

use std::collections::BTreeMap;

use mettle_scenarios::checks;
use mettle_server::probe::Fact;

use super::durable::Broken;
use crate::member::Member;

/// The checksum of the members after each committed change, by the change's entry.
#[derive(Debug, Default)]
pub(super) struct GoesBy(BTreeMap<u64, u32>);

impl GoesBy {
    /// Takes in what a member says. Before the first change a newcomer knows other members than a founder.
    pub(super) fn hear(&mut self, member: Member, fact: Fact) -> Broken {
        match fact {
            Fact::ChangesMembers { index, members } => {
                self.0.insert(index, members);
                None
            }
            Fact::GoesBy { commit, members } => {
                let (index, changed) = self.0.range(..=commit).next_back()?;
                (*changed != members).then(|| {
                    let reason = format!(
                        "{member} knows entry {commit} to be committed, and goes by other members than \
                         entry {index} names"
                    );
                    (checks::MEMBERS_COMMITTED, reason)
                })
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_committed_change_counts() {
        let (mut rule, member) = (GoesBy::default(), Member::new(1));
        for (index, members) in [(5, 50), (9, 90)] {
            assert_eq!(rule.hear(member, Fact::ChangesMembers { index, members }), None);
        }
        let mut holds =
            |commit, members| rule.hear(member, Fact::GoesBy { commit, members }).is_none();
        assert!(holds(4, 1) && holds(5, 50) && holds(8, 50) && holds(9, 90));
        assert!(!holds(5, 1) && !holds(8, 90) && !holds(12, 50));
    }
}
