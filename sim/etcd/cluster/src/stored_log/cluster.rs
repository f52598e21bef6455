//! Compares the members' logs in one epoch with each other, and with the writes that clients saw acknowledged.

use std::collections::{BTreeMap, BTreeSet};

use mettle_scenarios::checks::{self, Cases};
use mettle_world::member::Member;

use super::member::MemberLog;
use super::{Content, Entry, HardState, WalRecord};

/// An entry's index and term.
type EntryId = (u64, u64);

/// An entry that has been durable on some member.
struct Stored {
    entry: Entry,
    term_before: Option<u64>,
    /// The members on which it has been durable, in that order.
    holders: Vec<Member>,
}

/// The calls and the entries that have the same request.
#[derive(Default)]
struct Copies {
    entries: Vec<EntryId>,
    acknowledged: usize,
}

#[derive(Default)]
pub(super) struct ClusterLogs {
    pub(super) members: BTreeMap<Member, MemberLog>,
    stored: BTreeMap<EntryId, Stored>,
    /// The term at each committed index, and the member that committed it first.
    committed: BTreeMap<u64, (u64, Member)>,
    /// The ids of the members that have had a WAL.
    started: BTreeSet<u64>,
    membership_changes: BTreeSet<EntryId>,
    writes: BTreeMap<u64, Copies>,
    /// The lowest index that is known to have been acknowledged with each revision.
    revisions: BTreeMap<i64, u64>,
    pub(super) cases: Cases,
    pub(super) violations: Vec<(&'static str, Vec<Member>, String)>,
}

impl ClusterLogs {
    pub(super) fn verify(
        &mut self,
        check: &'static str,
        members: impl IntoIterator<Item = Member>,
        failure: Option<String>,
    ) {
        self.cases.add(check, true);
        self.violations
            .extend(failure.map(|reason| (check, members.into_iter().collect(), reason)));
    }

    /// Checks a record that has become durable on `member`.
    pub(super) fn append(&mut self, member: Member, record: WalRecord) {
        let log = self.members.entry(member).or_default();
        let before = log.state;
        let (term_before, replaced) = match &record {
            WalRecord::Entry(it) => (log.term_before(it.index), log.terms.get(&it.index).copied()),
            _ => (None, None),
        };
        log.apply(&record);
        match record {
            WalRecord::Identity(id) => drop(self.started.insert(id)),
            WalRecord::Entry(entry) => {
                if let Some(old) =
                    replaced.filter(|it| *it != entry.term && entry.index <= before.commit)
                {
                    let reason =
                        format!("{member} replaced its committed entry of term {old} with {entry}");
                    self.verify(checks::COMMITTED_EQUAL, [member], Some(reason));
                }
                self.store(member, entry, term_before);
            }
            WalRecord::State(state) => {
                self.check_state(member, before, state);
                self.commit(member, before.commit);
            }
            WalRecord::Snapshot { .. } => {}
        }
    }

    /// Takes over a WAL from before the epoch. Only its result counts, since the operator may have rewritten the log.
    pub(super) fn inherit(&mut self, member: Member, records: Vec<WalRecord>) {
        let (mut log, mut entries) = (MemberLog::default(), BTreeMap::new());
        for record in records {
            log.apply(&record);
            if let WalRecord::Entry(entry) = record {
                entries.insert(entry.index, entry);
            }
        }
        entries.retain(|index, entry| log.terms.get(index) == Some(&entry.term));
        for entry in entries.into_values() {
            let term_before = log.term_before(entry.index);
            self.store(member, entry, term_before);
        }
        self.started.insert(log.id);
        self.members.insert(member, log);
        self.commit(member, 0);
    }

    /// Raft's log matching: an index and a term determine an entry, and the term of the one before it.
    fn store(&mut self, member: Member, entry: Entry, term_before: Option<u64>) {
        let id = (entry.index, entry.term);
        let Some(first) = self.stored.get_mut(&id) else {
            match &entry.content {
                Content::Write(write) => {
                    self.writes.entry(write.hash()).or_default().entries.push(id);
                }
                Content::Voter(_) | Content::Removal(_) => drop(self.membership_changes.insert(id)),
                Content::Other => {}
            }
            self.stored.insert(id, Stored { entry, term_before, holders: vec![member] });
            return;
        };
        let other = first.holders[0];
        let failure = match (first.term_before, term_before) {
            _ if first.entry.hash != entry.hash => {
                Some(format!("{other} stored {}, but {member} stored another {entry}", first.entry))
            }
            (Some(theirs), Some(own)) if theirs != own => Some(format!(
                "{entry} follows one of term {theirs} on {other}, but one of term {own} on {member}"
            )),
            _ => None,
        };
        if !first.holders.contains(&member) {
            first.holders.push(member);
        }
        self.verify(checks::LOGS_MATCH, [member, other], failure);
    }

    fn check_state(&mut self, member: Member, before: HardState, state: HardState) {
        let HardState { term, vote, .. } = state;
        if term != before.term {
            let failure = (term < before.term).then(|| {
                format!("the WAL of {member} goes back from term {} to term {term}", before.term)
            });
            self.verify(checks::RECOVERY_WHOLE, [member], failure);
        }
        if (term, vote) != (before.term, before.vote) {
            let failure = (term == before.term && before.vote != 0).then(|| {
                format!(
                    "{member} changed its vote in term {term} from {:016x} to {vote:016x}",
                    before.vote
                )
            });
            self.verify(checks::ONE_VOTE, [member], failure);
        }
    }

    /// Checks the entries after `from` that a member's hard state has committed.
    fn commit(&mut self, member: Member, from: u64) {
        let log = &self.members[&member];
        let newer =
            log.terms.range(from + 1..).take_while(|(index, _)| **index <= log.state.commit);
        for (index, own) in newer.map(|(index, term)| (*index, *term)).collect::<Vec<_>>() {
            let (term, first) = *self.committed.entry(index).or_insert((own, member));
            let failure = (term != own).then(|| {
                format!("at index {index}, {first} committed an entry of term {term}, but {member} one of term {own}")
            });
            self.verify(checks::COMMITTED_EQUAL, [member, first], failure);
        }
    }

    /// Returns `None` while no member's WAL has committed the entry's index.
    fn is_committed(&self, (index, term): EntryId) -> Option<bool> {
        self.committed.get(&index).map(|(committed, _)| *committed == term)
    }

    /// Returns the committed entry at `index`. Beyond the commit indexes in the WALs, the newest log has it.
    pub(super) fn committed_entry(&self, index: u64) -> Option<&Entry> {
        let in_newest_log = || {
            let last =
                |log: &&MemberLog| log.terms.last_key_value().map(|(index, term)| (*term, *index));
            self.members.values().max_by_key(last)?.terms.get(&index).copied()
        };
        let term = self.committed.get(&index).map(|(term, _)| *term).or_else(in_newest_log)?;
        self.stored.get(&(index, term)).map(|stored| &stored.entry)
    }

    /// Returns the members whose WALs lack the last entry with this request, if others hold it.
    pub(super) fn lacking(&self, hash: u64) -> Option<Vec<Member>> {
        let holders = &self.possible_entries(hash).last()?.holders;
        Some(self.members.keys().copied().filter(|member| !holders.contains(member)).collect())
    }

    /// Returns a lower bound on the quorum that commits `index`. An addition counts once its member has started, since
    /// it may be rejected when it is applied. The latest one does not, since the leader may not have applied it.
    fn quorum_at(&self, index: u64) -> usize {
        let (mut voters, mut latest) = (BTreeSet::new(), None);
        for &id in self.membership_changes.range(..(index, 0)) {
            match self.stored[&id].entry.content {
                Content::Voter(member)
                    if self.is_committed(id) == Some(true) && self.started.contains(&member) =>
                {
                    voters.insert(member);
                    // The founders are listed in term 1, which has no leader.
                    latest = (id.1 > 1).then_some(member);
                }
                Content::Removal(member) => drop(voters.remove(&member)),
                _ => {}
            }
        }
        voters.iter().filter(|it| Some(**it) != latest).count() / 2 + 1
    }

    fn possible_entries(&self, hash: u64) -> impl Iterator<Item = &Stored> {
        let entries = self.writes.get(&hash).into_iter().flat_map(|it| &it.entries);
        entries.filter(|id| self.is_committed(**id) != Some(false)).map(|id| &self.stored[id])
    }

    fn acknowledged(&self, hash: u64) -> usize {
        self.writes.get(&hash).map_or(0, |it| it.acknowledged)
    }

    /// Returns why one more call with this request may not be acknowledged now.
    pub(super) fn lack_of_copies(&self, hash: u64) -> Option<String> {
        let (durable, lacking): (Vec<_>, Vec<_>) = self
            .possible_entries(hash)
            .partition(|it| it.holders.len() >= self.quorum_at(it.entry.index));
        (durable.len() <= self.acknowledged(hash)).then(|| match lacking.last() {
            None => "no member's WAL holds it durably".to_owned(),
            Some(Stored { entry, holders, .. }) => {
                let holders =
                    holders.iter().map(Member::to_string).collect::<Vec<_>>().join(" and ");
                format!("entry {} of term {} is durable only on {holders}", entry.index, entry.term)
            }
        })
    }

    pub(super) fn acknowledge(&mut self, hash: u64, revision: Option<i64>) {
        let copies = self.writes.entry(hash).or_default();
        copies.acknowledged += 1;
        if let (Some(revision), [(index, _)]) = (revision, &copies.entries[..]) {
            let lowest = self.revisions.entry(revision).or_insert(*index);
            *lowest = (*index).min(*lowest);
        }
    }

    /// Returns whether every entry with this request belongs to an acknowledged call, so that no other took effect.
    pub(super) fn has_no_further_entry(&self, hash: u64) -> bool {
        self.possible_entries(hash).count() <= self.acknowledged(hash)
    }

    /// Returns the first entry that may have changed `key` in `revision` or later, going by the acknowledged writes.
    pub(super) fn first_change(&self, key: &[u8], revision: i64) -> Option<&Entry> {
        let after = self.revisions.range(..revision).next_back().map_or(0, |(_, index)| *index);
        let later = self
            .stored
            .range((after + 1, 0)..)
            .filter(|(id, _)| self.is_committed(**id) != Some(false));
        let mut entries = later.map(|(_, stored)| &stored.entry);
        entries.find(|it| matches!(&it.content, Content::Write(write) if write.may_change(key)))
    }
}
