//! Raft's safety properties (figure 3 of its paper), held against the disks: at each election, at each
//! acknowledgement, and when a leader commits what an earlier leader wrote.
//!
//! A server that breaks one of them loses nothing yet. It takes a second misfortune until a client can
//! see the loss; here the first one is enough.

use std::collections::BTreeMap;

use mettle_scenarios::checks;

use super::disk_log::Media;
use super::durable::{Broken, Durable};
use super::promises::{LogEnd, Vote};
use crate::member::Member;

/// The last entry of a log. Of two logs the greater one is more up to date.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LastEntry {
    pub(super) term: u64,
    pub(super) index: u64,
}

/// Who voted, and the last entry of that member's log.
type Voter = (Member, Option<LastEntry>);

/// What was said in the latest terms.
#[derive(Debug, Default)]
pub(super) struct Raft {
    /// Where the logs of the voters ended when they voted, by term and candidate. Nothing for a log that
    /// holds no entry or was damaged.
    votes: BTreeMap<(u64, u64), Vec<Voter>>,
    /// Up to which entry a member's log was found to be that of the leader of a term.
    matched: BTreeMap<Member, LogEnd>,
}

impl Raft {
    /// A member gave its vote.
    pub(super) fn voted(
        &mut self,
        member: Member,
        vote: Vote,
        durable: &mut Durable,
        media: &dyn Media,
    ) {
        let last = durable.last_entry(media, member);
        self.votes.entry((vote.term, vote.candidate)).or_default().push((member, last));
    }

    /// A member was elected: by whom, and with what log?
    pub(super) fn elected(&mut self, member: Member, term: u64, durable: &Durable) -> Vec<Broken> {
        self.votes = self.votes.split_off(&(term, 0));
        let mut ballots = self.votes.range((term, 0)..=(term, u64::MAX)).map(|(_, voters)| voters);
        let own = |voters: &[Voter]| {
            voters.iter().find(|(voter, _)| *voter == member).map(|(_, last)| *last)
        };
        // The vote for itself names the candidate. Without it, its log may not be on the disk yet.
        let Some((voters, own)) = ballots.find_map(|voters| Some((voters, own(voters)?))) else {
            return Vec::new();
        };
        let newer = own.and_then(|own| {
            let (voter, last) = voters.iter().find(|(_, last)| *last > Some(own))?;
            let last = (*last)?;
            let reason = format!(
                "{voter}, whose log ends with entry {} of term {}, voted in term {term} for {member}, whose \
                 log ends with entry {} of term {}",
                last.index, last.term, own.index, own.term
            );
            Some((checks::LOG_UP_TO_DATE, reason))
        });
        let lacks = durable.lacks_of_earlier_terms(member, term).map(|index| {
            let reason = format!(
                "{member} leads term {term}, and its log lacks entry {index}, which is committed"
            );
            (checks::LEADER_COMPLETE, reason)
        });
        vec![newer, lacks]
    }

    /// A member told `leader`, the leader of a term, that its log matches up to an entry.
    pub(super) fn acknowledged(
        &mut self,
        member: Member,
        end: LogEnd,
        leader: Member,
        durable: &mut Durable,
        media: &dyn Media,
    ) -> Broken {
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
                    "{member} told {leader}, the leader of term {}, that its log matches up to entry {}, \
                     and entry {index} is another one",
                    end.term, end.index
                );
                Some((checks::LOGS_MATCH, reason))
            }
        }
    }

    /// The leader of `led` is the first to hold an entry of an earlier term to be committed.
    pub(super) fn committed_earlier(entry: LastEntry, led: u64, durable: &Durable) -> Broken {
        let (sealed, quorum) = durable.sealed_in(led);
        (sealed < quorum).then(|| {
            let reason = format!(
                "the leader of term {led} committed entry {} of term {}, and only {sealed} logs have an \
                 entry of term {led}; a quorum is {quorum}",
                entry.index, entry.term
            );
            (checks::OWN_TERM_COMMITS, reason)
        })
    }
}

#[cfg(test)]
mod tests;
