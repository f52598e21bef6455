//! Checks each member's events against the events that all members reported earlier.

use mettle_checker::service::Candidacy;
use mettle_platform::hook::{MessageKind, MessageSummary, RaftEvent};
use mettle_reports::timeline::Leadership;
use mettle_scenarios::checks;
use mettle_world::member::Member;

use super::Rules;
use crate::violation::{MaybeViolation, report_if};
use crate::wal::log::EntryId;

impl Rules {
    pub(super) fn hash(
        &mut self,
        member: Member,
        revision: i64,
        compacted: i64,
        hash: u32,
    ) -> MaybeViolation {
        let (first_hash, first) =
            *self.hashed.entry((revision, compacted)).or_insert((hash, member));
        report_if(first_hash != hash, checks::HASHES_EQUAL, || {
            let second = second_reporter(first, member);
            format!(
                "key-value hashes differ at revision {revision} (compact revision {compacted}): {first} had \
                 {first_hash:08x}, but {second} had {hash:08x}"
            )
        })
    }

    /// Stores the checksum of each part of a member's state, so that a digest mismatch can name the differing parts.
    pub fn state_parts(&mut self, parts: &[(&'static str, u32)]) {
        self.next_parts = parts.to_vec();
    }

    pub(super) fn digest(&mut self, member: Member, index: u64, digest: u32) -> MaybeViolation {
        let parts = std::mem::take(&mut self.next_parts);
        let (first_digest, first, first_parts) =
            self.digested.entry(index).or_insert_with(|| (digest, member, parts.clone()));
        report_if(*first_digest != digest, checks::STATES_EQUAL, || {
            let states = if *first == member {
                format!(
                    "{member} has a different state after entry {index} than it had earlier at that entry"
                )
            } else {
                format!("{first} and {member} have different states after entry {index}")
            };
            let differing = parts.iter().filter(|part| !first_parts.contains(part));
            let names: Vec<&str> = differing.map(|(name, _)| *name).collect();
            let which = if names.is_empty() { "" } else { "; they differ in: " };
            format!("{states}{which}{}", names.join(", "))
        })
    }

    /// Records that a poll found a member leading. Returns whether its term is new.
    #[cfg(madsim)]
    pub(crate) fn seen_leading(&mut self, at_ns: u64, member: Member, term: u64) -> bool {
        self.leader_of.range(term..).next().is_none() && self.leader(at_ns, member, term).is_none()
    }

    pub(super) fn leader(&mut self, at_ns: u64, member: Member, term: u64) -> MaybeViolation {
        self.leaders.push(Leadership { at_ns, term, member: member.into() });
        let first = *self.leader_of.entry(term).or_insert(member);
        report_if(first != member, checks::ONE_LEADER, || {
            format!("{first} and {member} were both elected leader in term {term}")
        })
    }

    /// Records the candidate that starts a term, which casts the term's first vote. The vote counts before it is
    /// durable, because it may reach the disk even if the fsync fails.
    pub(super) fn candidacy(&mut self, at_ns: u64, member: Member, talk: &RaftEvent<'_>) {
        if let RaftEvent::Says(MessageSummary { term, word: MessageKind::VoteGranted, .. }) = *talk
            && self.campaign_term < term
        {
            self.campaign_term = term;
            self.candidacies.push(Candidacy { at_ns, member: u32::from(member).into(), term });
        }
    }

    pub(super) fn vote(&mut self, member: Member, term: u64, candidate: u64) -> MaybeViolation {
        let first = *self.vote_of.entry((member, term)).or_insert(candidate);
        report_if(first != candidate, checks::ONE_VOTE, || {
            format!("{member} voted for both {first:016x} and {candidate:016x} in term {term}")
        })
    }

    pub(super) fn commit(&mut self, member: Member, index: u64, entry: EntryId) -> MaybeViolation {
        self.committed_by.insert(member, index);
        let (earlier, first) = *self.committed.entry(index).or_insert((entry, member));
        report_if(earlier != entry, checks::COMMITTED_EQUAL, || {
            let second = second_reporter(first, member);
            format!(
                "different entries were committed at index {index}: {first} committed one of term {} \
                 (CRC {:08x}), but {second} committed one of term {} (CRC {:08x})",
                earlier.term, earlier.crc, entry.term, entry.crc
            )
        })
    }

    pub(super) fn apply(&mut self, member: Member, index: u64, revision: i64) -> MaybeViolation {
        self.applied_by.insert(member, (index, revision));
        let committed = self.committed.last_key_value().map_or(0, |(index, _)| *index);
        if index > committed.max(self.inherited_index.unwrap_or(0)) {
            let reason = format!(
                "{member} applied entry {index}, but the highest committed index is {committed}"
            );
            return Some((checks::APPLIED_COMMITTED, reason));
        }
        if self.arbiter == Some(member) {
            return None;
        }
        let (first_revision, first) = *self.applied.entry(index).or_insert((revision, member));
        report_if(first_revision != revision, checks::APPLIED_EQUAL, || {
            let second = second_reporter(first, member);
            format!(
                "revisions differ after entry {index}: {first} was at revision {first_revision}, but {second} \
                 was at revision {revision}"
            )
        })
    }
}

/// Names the member that made the second of two conflicting reports. Both can come from one member across a restart.
fn second_reporter(first: Member, second: Member) -> String {
    if first == second { "the same member later".to_owned() } else { second.to_string() }
}
