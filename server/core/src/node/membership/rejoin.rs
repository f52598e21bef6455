//! Readmits members that have lost their WAL, by proposing one `Rejoin` entry for each.
//!
//! Such a member repeats its request several times a second until it learns that the entry is applied. Only the leader
//! proposes the entry, and only after the member's old process has been silent for a while: a running old process
//! acknowledges entries that the new one does not have.

use std::collections::BTreeMap;

use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use crate::command::{Applied, Body, Draft, Header, ProposalId, Rejected, Rejoin};
use crate::consensus::types::{Membership, NodeId};
use crate::node::event::{NodeError, Proposal};

type Answer = oneshot::Receiver<Result<Result<Applied, Rejected>, NodeError>>;

/// Returns whether a leader may propose a rejoin. A cluster that was restored with its former id has never heard of
/// some former members, and so has not removed them either.
pub fn may_rejoin(membership: &Membership, rejoin: Rejoin) -> bool {
    membership.everyone().contains(&rejoin.member)
}

/// The leader's pending rejoin proposals, and when it last received a message from each member.
#[derive(Default)]
pub(crate) struct Admissions {
    /// The rejoin proposal in flight for each member.
    proposed: BTreeMap<NodeId, (Rejoin, Answer)>,
    /// Ticks since this member became the leader.
    ticks: u32,
    /// The value of `ticks` at the last message from each member.
    heard: BTreeMap<NodeId, u32>,
}

impl Admissions {
    pub(crate) fn tick(&mut self, leads: bool) {
        if leads {
            self.ticks += 1;
        } else {
            self.ticks = 0;
            self.heard.clear();
        }
        self.proposed.retain(|_, (_, answer)| {
            leads && matches!(answer.try_recv(), Err(TryRecvError::Empty))
        });
    }

    /// Returns whether a rejoin of `member` is in flight. Its old process must not help to commit that entry.
    pub(crate) fn is_pending(&self, member: NodeId) -> bool {
        self.proposed.contains_key(&member)
    }

    /// Records that a message from `member` has arrived.
    pub(crate) fn heard(&mut self, member: NodeId) {
        self.heard.insert(member, self.ticks);
    }

    /// Returns the ticks since the last message from `member`, or since this member became the leader.
    pub(crate) fn silence(&self, member: NodeId) -> u32 {
        self.ticks - self.heard.get(&member).copied().unwrap_or(0)
    }

    /// Returns whether a message from `member` arrived after `tick` of the current leadership.
    pub(crate) fn was_heard_after(&self, member: NodeId, tick: u32) -> bool {
        self.heard.get(&member).is_some_and(|heard| *heard > tick)
    }

    /// Returns whether the leader `own` and the voters that have been silent for less than `ticks` form a quorum.
    pub(crate) fn hears_quorum(&self, membership: &Membership, own: NodeId, ticks: u32) -> bool {
        membership.quorum_is(|id| id == own || self.silence(id) < ticks)
    }

    /// Returns the ticks since this member became the leader.
    pub(crate) fn leads_for(&self) -> u32 {
        self.ticks
    }

    /// Returns the proposal that readmits a member, or `None` if the same one is already in flight.
    pub(crate) fn propose(&mut self, rejoin: Rejoin) -> Option<Proposal> {
        if let Some((asked, answer)) = self.proposed.get_mut(&rejoin.member)
            && *asked == rejoin
            && matches!(answer.try_recv(), Err(TryRecvError::Empty))
        {
            return None;
        }
        let draft = Draft::new(Header::of(ProposalId::default()), &Body::Rejoin(rejoin));
        let (reply, answer) = oneshot::channel();
        self.proposed.insert(rejoin.member, (rejoin, answer));
        Some(Proposal { draft, reply })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::BootId;

    #[test]
    fn silence_counts_while_this_member_leads() {
        let mut admissions = Admissions::default();
        admissions.tick(false);
        assert_eq!(admissions.silence(3), 0);
        (0..5).for_each(|_| admissions.tick(true));
        admissions.heard(3);
        admissions.tick(true);
        assert_eq!([2, 3].map(|member| admissions.silence(member)), [6, 1]);
        admissions.tick(false);
        admissions.tick(true);
        assert_eq!([2, 3].map(|member| admissions.silence(member)), [1, 1]);
    }

    #[test]
    fn silent_voters_are_no_quorum() {
        let membership = Membership { voters: vec![1, 2, 3], ..Membership::default() };
        let mut admissions = Admissions::default();
        (0..5).for_each(|_| admissions.tick(true));
        assert!(!admissions.hears_quorum(&membership, 1, 5));
        admissions.heard(2);
        assert!(admissions.hears_quorum(&membership, 1, 5));
    }

    #[test]
    fn a_rejoin_is_proposed_once_per_boot() {
        let mut admissions = Admissions::default();
        let rejoin = Rejoin { member: 3, life: BootId { incarnation: 8, boot: 5 } };
        let first = admissions.propose(rejoin).expect("the first request is proposed");
        assert!(admissions.propose(rejoin).is_none(), "the proposal is already in flight");
        admissions.tick(true);
        assert!(admissions.is_pending(3));
        let _ = first.reply.send(Err(NodeError::TooManyRequests));
        admissions.tick(true);
        assert!(!admissions.is_pending(3));
        let again = admissions.propose(rejoin).expect("a rejected proposal is retried");
        let later = Rejoin { life: BootId { boot: 6, ..rejoin.life }, ..rejoin };
        assert!(admissions.propose(later).is_some());
        assert!(again.reply.is_closed(), "the proposal for the earlier boot is abandoned");
    }
}
