//! Checks Raft's safety properties (figure 3 of the paper) against the disks.
//!
//! The checks run at each election, at each acknowledgement, and when a leader commits an entry of an earlier term. A
//! violation usually needs a second fault before a client sees data loss, but these checks catch it at once.

use std::collections::BTreeMap;

use mettle_scenarios::checks;
use mettle_world::member::Member;

use crate::violation::{MaybeViolation, report_if};
use crate::wal::durable::Durable;
use crate::wal::log::WalSource;
use crate::wal::log::{LastEntry, LogEnd};

/// A member that voted, and the last entry of its log at that time.
type Voter = (Member, Option<LastEntry>);

/// The votes and match indexes of the latest terms.
#[derive(Debug, Default)]
pub(crate) struct Raft {
    /// The voters by term and candidate. A voter's last entry is `None` if its log was empty or damaged.
    votes: BTreeMap<(u64, u64), Vec<Voter>>,
    /// The index up to which each member's log has been verified against the leader of a term.
    matched: BTreeMap<Member, LogEnd>,
}

impl Raft {
    /// Records a vote, with the last entry of the voter's log.
    pub(crate) fn voted(&mut self, term: u64, candidate: u64, voter: Voter) {
        self.votes.entry((term, candidate)).or_default().push(voter);
    }

    /// Checks that a new leader's log is as up to date as those of its voters, and has all committed entries.
    pub(crate) fn elected(
        &mut self,
        member: Member,
        term: u64,
        durable: &Durable,
    ) -> Vec<MaybeViolation> {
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

    /// Checks that a member's log equals `leader`'s up to the index that the member acknowledged.
    pub(crate) fn acknowledged(
        &mut self,
        member: Member,
        end: LogEnd,
        leader: Member,
        durable: &mut Durable,
        media: &dyn WalSource,
    ) -> MaybeViolation {
        let matched = self.matched.get(&member).filter(|matched| matched.term == end.term);
        let from = matched.map_or(0, |matched| matched.index);
        if end.index <= from {
            return None;
        }
        match durable.compare(media, [member, leader], end, from) {
            Ok(index) => {
                self.matched.insert(member, LogEnd { index, ..end });
                None
            }
            Err(index) => {
                let reason = format!(
                    "{member} acknowledged to {leader} in term {} that their logs match up to index {}, \
                     but they differ at index {index}",
                    end.term, end.index
                );
                Some((checks::LOGS_MATCH, reason))
            }
        }
    }

    /// Checks that the leader of term `led` commits an earlier term's entry only once a quorum has an entry of `led`.
    pub(crate) fn committed_earlier(
        entry: LastEntry,
        led: u64,
        durable: &Durable,
    ) -> MaybeViolation {
        let (sealed, quorum) = durable.sealed_in(led);
        report_if(sealed < quorum, checks::OWN_TERM_COMMITS, || {
            format!(
                "the leader of term {led} committed entry {} of earlier term {}, although only {sealed} logs \
                 have an entry of term {led}; a quorum is {quorum}",
                entry.index, entry.term
            )
        })
    }
}

#[cfg(test)]
mod tests;
