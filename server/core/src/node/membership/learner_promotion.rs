//! Automatically promotes learners that have caught up (`--promote-learners`).
//!
//! The leader checks at the end of each round, which lasts one election timeout. A learner has caught up if it
//! responded during the round and its match index has reached the commit index from the start of the round. That shows
//! it keeps pace with the write load.
//!
//! # Source
//! Ongaro, "Consensus: Bridging Theory and Practice", 4.2.1: a new server catches up in rounds, and the last one is
//! no longer than an election timeout.

use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use crate::command::{Applied, Body, Draft, Header, MemberChange, ProposalId, Rejected};
use crate::consensus::types::Index;
use crate::node::event::{NodeError, Proposal};

type Answer = oneshot::Receiver<Result<Result<Applied, Rejected>, NodeError>>;

/// Rounds to wait before retrying a rejected promotion.
const BACKOFF_ROUNDS: u32 = 10;

/// Decides when the leader tries to promote a learner automatically.
#[derive(Default)]
pub(crate) struct Promoter {
    /// Ticks elapsed in the current round.
    ticks: u32,
    /// The commit index at the start of the round; `None` before a leader's first round.
    committed: Option<Index>,
    /// Rounds to skip before the next check.
    rests: u32,
    /// The promotion proposal in flight.
    proposed: Option<Answer>,
}

impl Promoter {
    /// Counts a tick. At the end of a round, returns the match index that a learner needs for promotion.
    pub(crate) fn tick(&mut self, leads: bool, round_ticks: u32, commit: Index) -> Option<Index> {
        if !leads {
            *self = Promoter::default();
            return None;
        }
        self.ticks += 1;
        if self.committed.is_some() && self.ticks < round_ticks {
            return None;
        }
        self.ticks = 0;
        let held = self.committed.replace(commit);
        self.rests = self.rests.saturating_sub(1);
        held.filter(|_| self.rests == 0 && !self.is_proposing())
    }

    fn is_proposing(&mut self) -> bool {
        let answer = self.proposed.as_mut().map(oneshot::Receiver::try_recv);
        matches!(answer, Some(Err(TryRecvError::Empty)))
    }

    /// Builds the promotion proposal and tracks it as in flight.
    pub(crate) fn propose(&mut self, change: MemberChange) -> Proposal {
        let draft = Draft::new(Header::of(ProposalId::default()), &Body::Member(change));
        let (reply, answer) = oneshot::channel();
        self.proposed = Some(answer);
        self.rests = BACKOFF_ROUNDS;
        Proposal { draft, reply }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::MemberChangeKind;

    /// Ticks a leader once per commit index, and returns the required match indexes.
    fn asked(promoter: &mut Promoter, commits: impl IntoIterator<Item = Index>) -> Vec<Index> {
        commits.into_iter().filter_map(|commit| promoter.tick(true, 3, commit)).collect()
    }

    #[test]
    fn a_learner_must_hold_what_was_committed_a_round_ago() {
        let mut promoter = Promoter::default();
        assert_eq!(asked(&mut promoter, [10, 11, 12, 13, 14, 15, 16, 17]), [10, 13]);
        assert_eq!(promoter.tick(false, 3, 18), None);
        assert!(
            asked(&mut promoter, [30, 31, 32]).is_empty(),
            "a new leadership restarts the round"
        );
        assert_eq!(asked(&mut promoter, [33]), [30]);
    }

    #[test]
    fn a_promotion_is_proposed_once_and_retried_after_backoff() {
        let mut promoter = Promoter::default();
        assert_eq!(asked(&mut promoter, [1; 4]), [1]);
        let kind = MemberChangeKind::Promote(7);
        let change = MemberChange { kind, founders: vec![], is_strict: true, learners_max: 1 };
        let proposal = promoter.propose(change);
        assert!(asked(&mut promoter, [2; 60]).is_empty(), "the promotion is still in flight");
        let _ = proposal.reply.send(Ok(Err(Rejected::LearnerNotReady)));
        assert!(!asked(&mut promoter, [3; 3]).is_empty());
    }
}
