//! Checks that a new leader's log is as up to date as those of its voters, and has all committed entries.
//!
//! A violation usually needs a second fault before a client sees data loss, but this check catches it at once.

use std::collections::BTreeMap;

use mettle_platform::hook::Fact;
use mettle_scenarios::checks;
use mettle_world::member::Member;

use crate::check::{Check, Context, Event, register};
use crate::violation::MaybeViolation;
use crate::wal::Durable;
use crate::wal::log::LastEntry;

/// A member that voted, and the last entry of its log at that time.
type Voter = (Member, Option<LastEntry>);

/// The voters of the latest terms, by term and candidate. A voter's last entry is `None` if its log was empty or damaged.
#[derive(Debug, Default)]
struct Elections {
    votes: BTreeMap<(u64, u64), Vec<Voter>>,
}

register!(Elections, Epoch, rank = 20);

impl Check for Elections {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        match event {
            Event::Fact(Fact::Voted { term, candidate }) => {
                self.voted(
                    term,
                    candidate,
                    (at.member, at.durable.last_entry(at.media, at.member)),
                );
            }
            Event::Fact(Fact::BecameLeader { term }) => {
                at.cases.add(checks::LOG_UP_TO_DATE, true);
                at.cases.add(checks::LEADER_COMPLETE, true);
                for violation in self.elected(at.member, term, at.durable) {
                    at.report(violation);
                }
            }
            _ => {}
        }
        None
    }
}

impl Elections {
    /// Records a vote, with the last entry of the voter's log.
    fn voted(&mut self, term: u64, candidate: u64, voter: Voter) {
        self.votes.entry((term, candidate)).or_default().push(voter);
    }

    fn elected(&mut self, member: Member, term: u64, durable: &Durable) -> Vec<MaybeViolation> {
        self.votes = self.votes.split_off(&(term, 0));
        let mut ballots = self.votes.range((term, 0)..=(term, u64::MAX)).map(|(_, voters)| voters);
        let own = |voters: &[Voter]| Some(voters.iter().find(|(voter, _)| *voter == member)?.1);
        // The leader's own vote identifies its ballot. Without that vote, its log may not be on disk yet.
        let Some((voters, own)) = ballots.find_map(|voters| Some((voters, own(voters)?))) else {
            return Vec::new();
        };
        let newer = own.and_then(|own| {
            let (voter, last) = voters.iter().find(|(_, last)| *last > Some(own))?;
            let last = (*last)?;
            let reason = format!(
                "{voter} voted in term {term} for {member}, whose log is behind: the voter's ends at index {} \
                 of term {}, the candidate's at index {} of term {}",
                last.index, last.term, own.index, own.term
            );
            Some((checks::LOG_UP_TO_DATE, reason))
        });
        let lacks = durable.lacks_of_earlier_terms(member, term).map(|index| {
            let reason = format!(
                "{member} was elected leader in term {term} without committed entry {index} in its log"
            );
            (checks::LEADER_COMPLETE, reason)
        });
        vec![newer, lacks]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Disks, M1, M2, rule, toy_log};
    use crate::wal::log::EntryId;

    /// Elects m1 in term 4 with its own vote and m2's, and returns the checks that fail.
    fn elected(logs: &Disks, committed: &[(u64, EntryId)]) -> Vec<&'static str> {
        let (mut durable, mut elections) = (Durable::new(3, toy_log), Elections::default());
        for (index, entry) in committed {
            assert_eq!(durable.committed(logs, *index, *entry), None);
        }
        for voter in [M1, M2] {
            elections.voted(4, 77, (voter, durable.last_entry(logs, voter)));
        }
        elections.elected(M1, 4, &durable).into_iter().filter_map(rule).collect()
    }

    #[test]
    fn the_log_of_the_elected_is_as_up_to_date_as_those_of_its_voters() {
        let longer = Disks::of([&[204, 11, 22], &[204, 11], &[204]]);
        assert_eq!(elected(&longer, &[]), Vec::<&str>::new());
        let shorter = Disks::of([&[204, 11], &[204, 11, 12], &[204]]);
        assert_eq!(elected(&shorter, &[]), [checks::LOG_UP_TO_DATE]);
        let older = Disks::of([&[204, 11, 12, 13], &[204, 11, 22], &[204]]);
        assert_eq!(
            elected(&older, &[]),
            [checks::LOG_UP_TO_DATE],
            "longer, but of an earlier term"
        );
    }

    #[test]
    fn the_elected_holds_what_is_committed() {
        let entry = EntryId { term: 2, crc: 0 };
        let lacks = Disks::of([&[204, 11, 32], &[204, 11, 22], &[203, 11, 22]]);
        assert_eq!(elected(&lacks, &[(2, entry)]), [checks::LEADER_COMPLETE]);
        let holds = Disks::of([&[204, 11, 22], &[204, 11, 22], &[203]]);
        assert_eq!(elected(&holds, &[(2, entry)]), Vec::<&str>::new());
    }
}
