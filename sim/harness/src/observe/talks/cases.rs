//! How many cases each rule of the talks has judged. Each message passes here, so the counters are plain numbers.

use super::leading::{
    BEATS, CATCHES_UP, GOES_BY_ANSWERS, HEIR_ALIVE, QUORUM_HEARD, READS_CONFIRMED,
};
use super::serving::{READS_FRESH, WORK_SEEN};
use super::voting::{HEIR_KNOWN, LEADER_KEPT, TERM_TAKEN, VOTES_EARNED};
use super::{Count, LEADER_ANSWERED, TERMS_KEPT};

/// A counter for each rule, over all members and all their starts.
#[derive(Debug, Default)]
pub(super) struct Cases {
    /// Messages of an earlier term, and messages of a later term that the hearer has to enter.
    pub(super) terms_kept: u64,
    /// Appends and heartbeats that need an answer.
    pub(super) leader_answered: u64,
    /// Answers to a question that the leader was heard to get.
    pub(super) reads_confirmed: u64,
    /// Appends after a rejection, and answers of an idle voter that lacks entries.
    pub(super) catches_up: u64,
    /// Heartbeats and handovers that need entries at the follower.
    pub(super) goes_by_answers: u64,
    /// Ticks of a leader that is not the only voter.
    pub(super) beats: u64,
    /// Choices of an heir.
    pub(super) heir_alive: u64,
    /// Ticks of a leader that has heard no quorum for an election timeout.
    pub(super) quorum_heard: u64,
    /// Answers by which reads are served.
    pub(super) reads_fresh: u64,
    /// Ticks at which a member counts a standstill.
    pub(super) work_seen: u64,
    /// Campaigns after a leader was heard, and requests for a vote while a leader is alive.
    pub(super) leader_kept: u64,
    /// Requests for a pre-vote, and votes that are given.
    pub(super) votes_earned: u64,
    /// Requests for a term that is taken.
    pub(super) term_taken: u64,
    /// Requests for a vote that a member sends.
    pub(super) heir_known: u64,
}

impl Cases {
    pub(super) fn by_rule(&self) -> Vec<Count> {
        vec![
            (TERMS_KEPT, self.terms_kept),
            (LEADER_ANSWERED, self.leader_answered),
            (READS_CONFIRMED, self.reads_confirmed),
            (CATCHES_UP, self.catches_up),
            (GOES_BY_ANSWERS, self.goes_by_answers),
            (BEATS, self.beats),
            (HEIR_ALIVE, self.heir_alive),
            (QUORUM_HEARD, self.quorum_heard),
            (READS_FRESH, self.reads_fresh),
            (WORK_SEEN, self.work_seen),
            (LEADER_KEPT, self.leader_kept),
            (VOTES_EARNED, self.votes_earned),
            (TERM_TAKEN, self.term_taken),
            (HEIR_KNOWN, self.heir_known),
        ]
    }
}
