//! What the members have reported about elections and entries, for the checks and for the harness's queries.

use std::collections::BTreeMap;

use mettle_checker::service::Candidacy;
use mettle_platform::hook::{Fact, MessageKind, MessageSummary, RaftEvent};
use mettle_reports::timeline::Leadership;
use mettle_world::member::Member;

#[cfg(madsim)]
use crate::model::{Impairment, Model};
use crate::wal::Durable;
use crate::wal::log::EntryId;

/// Name and checksum of each part of a member's applied state.
pub(crate) type StateParts = Vec<(&'static str, u32)>;

/// The entry that was first reported as committed at an index.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Commit {
    pub(crate) entry: EntryId,
    pub(crate) first: Member,
    /// How often that index was reported.
    pub(crate) reports: u32,
}

/// Of two conflicting reports, it keeps the first.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// The leader of each term of the epoch.
    pub(crate) leader_of: BTreeMap<u64, Member>,
    pub(crate) committed: BTreeMap<u64, Commit>,
    /// The revision after each committed entry of the epoch, and its reporter.
    pub(crate) applied: BTreeMap<u64, (i64, Member)>,
    /// The last entry that each member applied in the epoch, and the resulting revision.
    pub(crate) applied_by: BTreeMap<Member, (u64, i64)>,
    /// The highest index that may have been committed before the epoch began. `None` in the first epoch.
    pub(crate) inherited_index: Option<u64>,
    /// The highest term of the epoch in which a member has campaigned.
    campaign_term: u64,
    /// The members that may have another history, and whether each may have the epoch's cluster id.
    pub(crate) outsiders: BTreeMap<Member, bool>,

    /// The member that stores no keys, and so has no revision to compare.
    pub(crate) arbiter: Option<Member>,
    /// The last index that each member has reported as committed since it started.
    pub(crate) committed_by: BTreeMap<Member, u64>,
    /// The parts of a member's state, held until the member has reported the digest of the whole state.
    pub(crate) state_parts: StateParts,
    pub(crate) state_keys: Option<mettle_platform::hook::KeyDigests>,
    pub(crate) leaders: Vec<Leadership>,
    pub(crate) candidacies: Vec<Candidacy>,
    /// The current leaders, each with its term and the time of its election (ns).
    pub(crate) in_office: BTreeMap<Member, (u64, u64)>,
    /// When all damage to each member's disk was last found repaired (ns).
    #[cfg(madsim)]
    pub(crate) repaired_ns: BTreeMap<Member, u64>,
}

impl History {
    pub(crate) fn record(
        &mut self,
        now_ns: u64,
        member: Member,
        fact: Fact,
        durable: &mut Durable,
    ) {
        let is_inside = !self.outsiders.contains_key(&member);
        match fact {
            Fact::BecameLeader { term } => {
                if is_inside {
                    self.elected(now_ns, member, term);
                }
                self.in_office.insert(member, (term, now_ns));
            }
            Fact::SteppedDown { .. } => drop(self.in_office.remove(&member)),
            Fact::Committed { index, .. } if !is_inside => {
                self.committed_by.insert(member, index);
            }
            Fact::Applied { index, revision } if !is_inside => {
                self.applied_by.insert(member, (index, revision));
            }
            Fact::Committed { index, term, crc } => {
                self.committed_by.insert(member, index);
                let commit = Commit { entry: EntryId { term, crc }, first: member, reports: 0 };
                self.committed.entry(index).or_insert(commit).reports += 1;
            }
            Fact::Applied { index, revision } => {
                self.applied_by.insert(member, (index, revision));
                if self.may_apply(index) && self.arbiter != Some(member) {
                    self.applied.entry(index).or_insert((revision, member));
                }
            }
            Fact::BeginsNewLog => durable.begins_new_log(member),
            _ => {}
        }
    }

    pub(crate) fn elected(&mut self, at_ns: u64, member: Member, term: u64) {
        self.leaders.push(Leadership { at_ns, term, member: member.into() });
        self.leader_of.entry(term).or_insert(member);
    }

    /// Records the candidate that starts a term, which casts the term's first vote. The vote counts before it is
    /// durable, because it may reach the disk even if the fsync fails.
    pub(crate) fn candidacy(&mut self, at_ns: u64, member: Member, event: &RaftEvent<'_>) {
        if let RaftEvent::Says(MessageSummary { term, word: MessageKind::VoteGranted, .. }) = *event
            && self.campaign_term < term
            && !self.outsiders.contains_key(&member)
        {
            self.campaign_term = term;
            self.candidacies.push(Candidacy { at_ns, member: u32::from(member).into(), term });
        }
    }

    /// Returns the highest index that was reported as committed in the epoch, or 0.
    pub(crate) fn last_committed(&self) -> u64 {
        self.committed.last_key_value().map_or(0, |(index, _)| *index)
    }

    /// Notes the end of the log with which a member starts Raft. A forced member has already committed the removal of
    /// its peers by then, and its disk may not show those entries: it may lie about syncs, or be damaged.
    pub(crate) fn starts_with(&mut self, last_index: u64) {
        if self.committed.is_empty() {
            self.inherited_index = self.inherited_index.map(|it| it.max(last_index));
        }
    }

    /// Returns whether an entry is committed, or may have been before the epoch.
    pub(crate) fn may_apply(&self, index: u64) -> bool {
        index <= self.last_committed().max(self.inherited_index.unwrap_or(0))
    }

    /// Forgets the previous epoch's terms and entries.
    #[cfg(madsim)]
    pub(crate) fn begin_epoch(&mut self, inherited_index: u64) {
        (self.leader_of, self.committed, self.applied, self.applied_by, self.campaign_term) =
            Default::default();
        self.inherited_index = Some(inherited_index);
    }

    /// Returns whether a fault has damaged or replaced any of a member's files, and they are not yet repaired.
    #[cfg(madsim)]
    pub(crate) fn has_damage(&self, member: Member, durable: &Durable, model: &Model) -> bool {
        let repaired_ns = self.repaired_ns.get(&member).copied().unwrap_or(0);
        durable.is_damaged(member) || model.is_impaired(member, &[Impairment::Damaged], repaired_ns)
    }
}
