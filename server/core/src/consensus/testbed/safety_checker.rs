//! Safety checker for the test cluster. It panics if a Raft safety property (Raft paper, figure 3) is violated.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::member::Member;
use super::render;
use crate::consensus::{
    Entry, Index, Membership, Message, MessageBody, NodeId, Role, SafetyViolation, Term,
};

/// The history observed so far, against which each new cluster state is checked.
#[derive(Clone, Debug, Default)]
pub(in crate::consensus) struct SafetyChecker {
    /// The leader of each term.
    leaders: BTreeMap<Term, NodeId>,
    /// For each committed index: the entry's term, and the term in which it was committed.
    committed: BTreeMap<Index, (Term, Term)>,
    /// Every entry that any member has applied, by index.
    applied: BTreeMap<Index, Entry>,
    /// For each pending read, by context: the commit index that it must observe.
    reads: BTreeMap<Bytes, Index>,
    /// The membership in effect on each member at the previous check.
    memberships: BTreeMap<NodeId, Membership>,
    /// Members that stopped because their core reported a safety violation.
    pub(in crate::consensus) broken: Vec<(NodeId, SafetyViolation)>,
    /// Number of confirmed reads.
    pub(in crate::consensus) confirmed: usize,
}

/// Returns whether `is` holds for a quorum. Independent of the core's quorum code, so that it can detect bugs there.
fn is_quorum(members: &Membership, is: impl Fn(NodeId) -> bool) -> bool {
    let most = |ids: &[NodeId]| 2 * ids.iter().filter(|id| is(**id)).count() > ids.len();
    most(&members.voters) && (members.outgoing.is_empty() || most(&members.outgoing))
}

impl SafetyChecker {
    /// Checks all running members. Call it after every event.
    pub(in crate::consensus) fn watch<'a>(
        &mut self,
        members: impl Iterator<Item = &'a Member> + Clone,
    ) {
        assert_eq!(self.broken, [], "a member reported a safety violation");
        for member in members.clone().filter(|member| member.is_up) {
            self.watch_leadership(member);
        }
        for member in members.clone().filter(|member| member.is_up) {
            self.watch_commit(member, members.clone());
            let membership = member.core.membership();
            if self.memberships.get(&member.config.id) != Some(membership) {
                self.memberships.insert(member.config.id, membership.clone());
            }
        }
    }

    /// Checks Election Safety (at most one leader per term) and Leader Completeness (a leader has every entry committed
    /// in earlier terms).
    fn watch_leadership(&mut self, member: &Member) {
        let (id, core) = (member.config.id, &member.core);
        let term = core.status().term;
        if core.role() != Role::Leader || self.leaders.get(&term) == Some(&id) {
            return;
        }
        let before = self.leaders.insert(term, id);
        assert!(before.is_none(), "n{id} and n{} both lead term {term}", before.unwrap_or(0));
        for (&index, &(entry_term, commit_term)) in &self.committed {
            let is_forgotten = index + 1 < core.first_index();
            let holds = is_forgotten || core.term_at(index) == Some(entry_term);
            assert!(
                holds || commit_term >= term,
                "n{id} leads term {term} but lacks entry {index}@{entry_term}, committed in term {commit_term}"
            );
        }
    }

    /// Checks that each committed entry is durable on a quorum and never changes.
    fn watch_commit<'a>(
        &mut self,
        member: &Member,
        members: impl Iterator<Item = &'a Member> + Clone,
    ) {
        let (id, status) = (member.config.id, member.core.status());
        let seen = self.committed.last_key_value().map_or(0, |(&index, _)| index);
        // A membership change is committed by a quorum of the previous membership.
        let now = member.core.membership();
        let before = self.memberships.get(&id).unwrap_or(now);
        // The new majority alone suffices once the log has the entry that leaves joint consensus.
        let exit = member.core.log.last_membership().filter(|_| now.is_joint()).unwrap_or(now);
        if status.role == Role::Leader && status.commit > seen {
            assert!(
                member.core.term_at(status.commit) == Some(status.term),
                "n{id} commits entry {} by counting replicas, although it is not of its term {}",
                status.commit,
                status.term
            );
        }
        let from = member.core.first_index().max(1);
        for index in from..=status.commit {
            let term = member.core.term_at(index).expect("a committed entry is in the log");
            let &mut (known, _) = self.committed.entry(index).or_insert((term, status.term));
            assert_eq!(
                known, term,
                "n{id} commits {index}@{term}, but it was committed with term {known}"
            );
            if index > seen {
                let holds = |other: NodeId| {
                    let mut all = members.clone();
                    all.find(|m| m.config.id == other).is_some_and(|m| m.holds_durably(index, term))
                };
                assert!(
                    [now, before, exit].into_iter().any(|members| is_quorum(members, holds)),
                    "n{id} commits entry {index}@{term}, which is not durable on a quorum"
                );
            }
        }
    }

    /// Checks that a member's disk holds a vote before the candidate can count it.
    pub(super) fn sent(member: &Member, message: &Message) {
        let Message { from, to, term, body } = message;
        let stored = member.disk.hard_state;
        assert!(
            *body != (MessageBody::VoteResponse { granted: true })
                || stored.term > *term
                || (stored.term, stored.vote) == (*term, *to),
            "n{from} grants n{to} its vote in term {term}, but its disk has {stored:?}"
        );
    }

    /// Checks State Machine Safety: all members apply the same entry at each index.
    pub(in crate::consensus) fn applied(&mut self, id: NodeId, entries: &[Entry]) {
        for entry in entries {
            let known = self.applied.entry(entry.index).or_insert_with(|| entry.clone());
            assert!(
                entry == known,
                "n{id} applied {}, and other members {}",
                render::entry(entry),
                render::entry(known)
            );
        }
    }

    /// Returns the recorded leaders, commits and reads, which the model checker includes when it compares states.
    #[cfg(feature = "stateright")]
    pub(in crate::consensus) fn history(&self) -> impl std::hash::Hash + PartialEq + '_ {
        (&self.leaders, &self.committed, &self.reads)
    }

    pub(in crate::consensus) fn read_requested(&mut self, context: Bytes, committed: Index) {
        let before = self.reads.insert(context, committed);
        assert!(before.is_none(), "a read context must not be reused");
    }

    /// Checks that a confirmed read index covers every entry that was committed when the read was requested.
    pub(in crate::consensus) fn read_confirmed(&mut self, context: &Bytes, index: Index) {
        let committed = self.reads.remove(context).expect("a confirmed read is pending");
        assert!(
            committed <= index,
            "stale read: {context:?} got index {index}, but {committed} was committed before the request"
        );
        self.confirmed += 1;
    }

    /// Checks Log Matching: logs that share an entry's index and term are identical up to that entry.
    pub(in crate::consensus) fn match_logs<'a>(members: impl Iterator<Item = &'a Member> + Clone) {
        for a in members.clone() {
            for b in members.clone().filter(|b| b.config.id > a.config.id) {
                let low = a.core.first_index().max(b.core.first_index());
                let high = a.core.last_index().min(b.core.last_index());
                let is_equal = |index: Index| a.core.log.entry(index) == b.core.log.entry(index);
                let is_same_term = |index: &Index| a.core.term_at(*index) == b.core.term_at(*index);
                let Some(last) = (low..=high).rev().find(is_same_term) else { continue };
                for index in low..=last {
                    let (a, b) = (a.config.id, b.config.id);
                    assert!(
                        is_equal(index),
                        "logs of n{a} and n{b} agree at index {last} but differ at {index}"
                    );
                }
            }
        }
    }
}
