//! Checks that a leader commits an earlier term's entry only once a quorum has an entry of the leader's own term.

use mettle_platform::hook::Fact;
use mettle_scenarios::checks;

use crate::check::{Check, Context, Event, register};
use crate::violation::{MaybeViolation, report_if};

#[derive(Debug, Default)]
struct OwnTermCommits;

register!(OwnTermCommits, Run, rank = 40);

impl Check for OwnTermCommits {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let Event::Fact(Fact::Committed { index, term, .. }) = event else { return None };
        if at.history.committed.get(&index)?.reports > 1 {
            return None;
        }
        let mut latest = at.history.leader_of.iter().rev();
        let (&led, _) = latest.find(|(_, it)| **it == at.member).filter(|(led, _)| **led > term)?;
        at.durable.look(at.media);
        at.cases.add(checks::OWN_TERM_COMMITS, true);
        let (sealed, quorum) = at.durable.sealed_in(led);
        report_if(at.in_epoch && sealed < quorum, checks::OWN_TERM_COMMITS, || {
            format!(
                "the leader of term {led} committed entry {index} of earlier term {term}, although only {sealed} logs \
                 have an entry of term {led}; a quorum is {quorum}"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Disks, Fixture};

    #[test]
    fn an_earlier_terms_entry_commits_through_a_current_one() {
        let committed = |logs| {
            let mut run = Fixture { disks: Disks::of(logs), ..Fixture::of::<OwnTermCommits>() };
            let commit = Fact::Committed { index: 1, term: 2, crc: 0 };
            run.facts(&[Fact::BecameLeader { term: 4 }, commit, commit])
        };
        assert_eq!(committed([&[204, 21, 42], &[204, 21], &[204, 31]]), [checks::OWN_TERM_COMMITS]);
        assert!(committed([&[204, 21, 42], &[204, 21, 42], &[204, 31]]).is_empty());
    }
}
