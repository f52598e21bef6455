//! A follower commits no further than the message at hand vouches for (Raft, figure 2): the lesser of the sender's
//! commit index and the last entry that the message compares.
//!
//! Entries beyond are nearly always the leader's too, so a comparison of committed entries seldom shows the mistake.

use std::collections::{BTreeMap, BTreeSet};

use mettle_scenarios::checks;
use mettle_server::probe::Fact;

use super::durable::Broken;
use crate::member::Member;

/// How far each member may commit. A leader has no bound, nor has a member before its first message.
#[derive(Debug, Default)]
pub(super) struct Vouched {
    bounds: BTreeMap<Member, u64>,
    leaders: BTreeSet<Member>,
}

impl Vouched {
    /// A member is about to start.
    pub(super) fn starts(&mut self, member: Member) {
        self.bounds.remove(&member);
        self.leaders.remove(&member);
    }

    /// Takes in what a member says.
    pub(super) fn hear(&mut self, member: Member, fact: Fact) -> Broken {
        match fact {
            Fact::Vouched { index } => {
                self.bounds.insert(member, index);
            }
            Fact::BecameLeader { .. } => {
                self.leaders.insert(member);
            }
            Fact::SteppedDown { .. } => {
                self.leaders.remove(&member);
            }
            Fact::Committed { index, .. } if !self.leaders.contains(&member) => {
                let bound = self.bounds.get(&member).copied().filter(|bound| index > *bound)?;
                // One finding for a step, however many entries the step commits.
                self.bounds.remove(&member);
                let reason = format!(
                    "{member} does not lead and commits entry {index}; the last message vouched for entries \
                     up to {bound}"
                );
                return Some((checks::COMMITS_COMPARED, reason));
            }
            _ => {}
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const M1: Member = Member::new(1);

    fn committed(index: u64) -> Fact {
        Fact::Committed { index, term: 1, crc: 0 }
    }

    fn findings(facts: &[Fact]) -> usize {
        let mut vouched = Vouched::default();
        facts.iter().filter_map(|fact| vouched.hear(M1, *fact)).count()
    }

    #[test]
    fn a_follower_stays_within_the_last_message() {
        let vouched = |index| Fact::Vouched { index };
        assert_eq!(findings(&[vouched(5), committed(4), committed(5)]), 0);
        assert_eq!(findings(&[vouched(5), committed(5), committed(6), committed(7)]), 1);
        assert_eq!(findings(&[vouched(9), vouched(5), committed(6)]), 1);
    }

    #[test]
    fn a_leader_commits_by_counting() {
        let (vouched, leads) = (Fact::Vouched { index: 5 }, Fact::BecameLeader { term: 2 });
        assert_eq!(findings(&[vouched, leads, committed(6), vouched, committed(7)]), 0);
        assert_eq!(findings(&[vouched, leads, Fact::SteppedDown { term: 2 }, committed(6)]), 1);
    }

    #[test]
    fn a_start_forgets_the_bound() {
        let mut vouched = Vouched::default();
        assert_eq!(vouched.hear(M1, Fact::Vouched { index: 5 }), None);
        vouched.starts(M1);
        assert_eq!(vouched.hear(M1, committed(6)), None);
    }
}
