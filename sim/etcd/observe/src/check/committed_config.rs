//! Checks that a member uses the last configuration that it knows to be committed, also after a restart or a snapshot.
//!
//! A member with the wrong voters computes the wrong quorums. Clients rarely notice while those quorums still overlap.

use std::collections::BTreeMap;

use mettle_platform::hook::Fact;
use mettle_scenarios::checks;

use crate::check::{Check, Context, Event, register};
use crate::violation::{MaybeViolation, report_if};

/// The checksum of the configuration after each committed membership change, by log index.
#[derive(Debug, Default)]
struct CommittedConfigs(BTreeMap<u64, u32>);

register!(CommittedConfigs, Epoch, rank = 210);

impl Check for CommittedConfigs {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        if let Event::Fact(Fact::MembershipCommitted { index, members }) = event {
            self.0.insert(index, members);
        }
        let Event::Fact(Fact::UsesMembership { commit, members }) = event else { return None };
        at.cases.add(checks::MEMBERS_COMMITTED, true);
        // Nothing is checked before the first change, when joining and initial members may disagree.
        let (index, changed) = self.0.range(..=commit).next_back()?;
        report_if(*changed != members, checks::MEMBERS_COMMITTED, || {
            format!(
                "{} has commit index {commit}, but its voters and learners differ from those of \
                 the membership change at index {index}",
                at.member
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Fixture;

    #[test]
    fn the_last_committed_change_counts() {
        let mut run = Fixture::of::<CommittedConfigs>();
        let change = |index, members| Fact::MembershipCommitted { index, members };
        assert!(run.facts(&[change(5, 50), change(9, 90)]).is_empty());
        let mut holds =
            |commit, members| run.facts(&[Fact::UsesMembership { commit, members }]).is_empty();
        assert!(holds(4, 1) && holds(5, 50) && holds(8, 50) && holds(9, 90));
        assert!(!holds(5, 1) && !holds(8, 90) && !holds(12, 50));
    }
}
