//! Quorum arithmetic for simple and joint memberships, independent of logs and elections.
//!
//! A joint membership (`outgoing` is not empty) requires a majority of both voter sets (Raft paper §6). Learners never
//! count.

use super::types::{Membership, NodeId};

/// Outcome of counting votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tally {
    /// A quorum granted the vote.
    Won,
    /// So many voters denied the vote that a quorum is impossible.
    Lost,
    /// The outcome depends on voters that have not responded yet.
    Open,
}

impl Membership {
    /// Returns whether `id` is a voter, including an outgoing voter of a joint membership.
    pub(super) fn is_voter(&self, id: NodeId) -> bool {
        self.voters.contains(&id) || self.outgoing.contains(&id)
    }

    /// Returns the IDs of all voters, outgoing voters and learners, in ascending order.
    pub(crate) fn everyone(&self) -> Vec<NodeId> {
        let mut all = [&self.voters[..], &self.outgoing[..], &self.learners[..]].concat();
        all.sort_unstable();
        all.dedup();
        all
    }

    /// Returns the highest value, such as a match index, that a quorum has reached. `reached` gives each voter's value.
    pub(super) fn reached_by_quorum(&self, reached: impl Fn(NodeId) -> u64) -> u64 {
        self.voter_sets().map(|voters| majority_reached(voters, &reached)).min().unwrap_or(0)
    }

    /// Counts votes. `answer` returns each voter's vote, or `None` if it has not responded.
    pub(super) fn tally(&self, answer: impl Fn(NodeId) -> Option<bool>) -> Tally {
        let mut result = Tally::Won;
        for voters in self.voter_sets() {
            match majority_tally(voters, &answer) {
                Tally::Lost => return Tally::Lost,
                Tally::Open => result = Tally::Open,
                Tally::Won => {}
            }
        }
        result
    }

    /// Returns whether the predicate `is` holds for a quorum of voters.
    pub(crate) fn quorum_is(&self, is: impl Fn(NodeId) -> bool) -> bool {
        self.tally(|id| Some(is(id))) == Tally::Won
    }

    /// Returns the voter sets that each need a majority: `voters`, and also `outgoing` during joint consensus.
    fn voter_sets(&self) -> impl Iterator<Item = &[NodeId]> {
        let outgoing = (!self.outgoing.is_empty()).then_some(&self.outgoing[..]);
        std::iter::once(&self.voters[..]).chain(outgoing)
    }
}

/// Returns the size of a majority of `voters` voters.
fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// Returns the highest value that a majority of `voters` has reached, or 0 if there are no voters.
fn majority_reached(voters: &[NodeId], reached: &impl Fn(NodeId) -> u64) -> u64 {
    let mut values: Vec<u64> = voters.iter().map(|&id| reached(id)).collect();
    values.sort_unstable_by(|a, b| b.cmp(a));
    values.get(majority(voters.len()) - 1).copied().unwrap_or(0)
}

/// Counts the votes of a single voter set.
fn majority_tally(voters: &[NodeId], answer: &impl Fn(NodeId) -> Option<bool>) -> Tally {
    let yes = voters.iter().filter(|&&id| answer(id) == Some(true)).count();
    let no = voters.iter().filter(|&&id| answer(id) == Some(false)).count();
    let needed = majority(voters.len());
    if yes >= needed {
        Tally::Won
    } else if voters.len() - no < needed {
        Tally::Lost
    } else {
        Tally::Open
    }
}
