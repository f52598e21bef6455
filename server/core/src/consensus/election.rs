//! Leader election: pre-vote, voting, protection against disruptive candidates, and check-quorum.

use std::collections::BTreeSet;

use super::core::{Core, Leader, RoleState, Votes};
use super::progress::Progress;
use super::quorum::Tally;
use super::read_index::Reads;
use super::types::{Entry, Index, MessageBody, NodeId, Payload, Term};
use crate::probe::{Fact, fact};
use crate::{planted, probe};

impl Core {
    /// Starts an election, as if the election timeout had expired. It begins with a pre-vote, so that a partitioned
    /// member does not disrupt a healthy cluster (Raft thesis §9.6).
    pub fn campaign(&mut self) {
        if matches!(self.role_state, RoleState::Leader(_)) {
            self.reset_election_timer();
        } else if !self.may_campaign() {
            if planted!("learner_keeps_stale_leader") {
                return self.reset_election_timer();
            }
            // A learner cannot campaign, but it must still forget a leader that has gone silent.
            self.set_leader(0);
            self.reset_election_timer();
        } else {
            // Bug: skips the pre-vote.
            if planted!("no_pre_vote") {
                return self.become_candidate(false);
            }
            self.become_pre_candidate();
        }
    }

    /// Returns whether this member may start an election.
    ///
    /// A member whose log contains its promotion to voter may campaign before it knows that entry to be committed. Its
    /// log may be the most up to date, in which case no other member can win. Votes are still counted against the
    /// membership in effect.
    fn may_campaign(&self) -> bool {
        if matches!(self.role_state, RoleState::Leader(_)) {
            return false;
        }
        let (me, current) = (self.config.id, &self.membership);
        let latest = self.log.last_membership().unwrap_or(current);
        if planted!("learner_campaigns")
            && (current.learners.contains(&me) || latest.learners.contains(&me))
        {
            return true;
        }
        current.is_voter(me) || latest.is_voter(me)
    }

    /// Handles `TimeoutNow`: starts a leadership transfer election, without a pre-vote (Raft thesis §3.10).
    pub(super) fn on_timeout_now(&mut self, from: NodeId) {
        if from == self.leader && self.may_campaign() && self.applies() && !self.is_arbiter() {
            probe!("consensus leadership handed over");
            self.become_candidate(true);
        }
    }

    fn become_pre_candidate(&mut self) {
        self.set_leader(0);
        let votes = Votes::from([(self.config.id, true)]);
        let late = match std::mem::replace(&mut self.role_state, RoleState::Follower) {
            RoleState::Candidate { votes, .. } => {
                probe!("consensus election without a winner");
                Some(votes)
            }
            RoleState::PreCandidate { late, .. } => late,
            RoleState::Follower | RoleState::Leader(_) => None,
        };
        self.role_state = RoleState::PreCandidate { votes, late };
        self.reset_election_timer();
        self.request_votes();
        self.count_pre_votes();
    }

    /// Becomes a candidate in the next term and requests votes (Raft paper §5.2).
    ///
    /// The requests are sent only after the candidate's own vote and its log are durable. Otherwise a member could
    /// crash, restart with a shorter log, and win with votes granted for the longer one. The candidate's own vote is a
    /// deferred message too, so it counts only once it is durable.
    pub(super) fn become_candidate(&mut self, transfer: bool) {
        self.set_leader(0);
        self.term += 1;
        self.vote = self.config.id;
        self.role_state = RoleState::Candidate { votes: Votes::new(), transfer };
        self.reset_election_timer();
        self.send_when_durable(self.config.id, MessageBody::VoteResponse { granted: true });
        self.request_votes();
    }

    /// Sends a vote or pre-vote request to every member that has not responded. Repeated because messages can be lost.
    ///
    /// Learners get the request too. That is harmless, since the tally counts only voters.
    pub(super) fn request_votes(&mut self) {
        let (last_index, last_term) = (self.log.last_index(), self.log.last_term());
        let (votes, wish) = match &self.role_state {
            RoleState::PreCandidate { votes, .. } => (votes, None),
            RoleState::Candidate { votes, transfer } => (votes, Some(*transfer)),
            RoleState::Follower | RoleState::Leader(_) => return,
        };
        let mut silent = self.others();
        silent.retain(|id| !votes.contains_key(id));
        for to in silent {
            if let Some(transfer) = wish {
                self.send_when_durable(to, MessageBody::Vote { last_index, last_term, transfer });
            } else {
                let body = MessageBody::PreVote { last_index, last_term };
                self.send_in_term(to, self.term + 1, body);
            }
        }
    }

    /// Grants a pre-vote if this member would vote for `from`. The voter's term and vote stay unchanged.
    pub(super) fn on_pre_vote(
        &mut self,
        from: NodeId,
        term: Term,
        last_index: Index,
        last_term: Term,
    ) {
        let is_free = term > self.term || self.may_vote_for(from);
        if is_free && self.log.is_covered_by(last_index, last_term) {
            self.send_in_term(from, term, MessageBody::PreVoteResponse { granted: true });
            self.on_pre_vote_granted(from);
            self.yield_election(from, last_index, last_term);
        } else {
            self.send(from, MessageBody::PreVoteResponse { granted: false });
        }
    }

    /// Yields the election to `rival`, whose pre-vote this member has just granted.
    ///
    /// Two members that campaign within a few message delays of each other split the vote, and do so repeatedly if the
    /// delay is significant relative to the election timeout. Of two pre-candidates, the one with the more up-to-date
    /// log continues, and the higher ID breaks a tie. A member yields at most once per term, because the rival may be
    /// unable to receive responses or to reach a quorum.
    fn yield_election(&mut self, rival: NodeId, last_index: Index, last_term: Term) {
        if planted!("campaign_against_granted_rival") {
            return;
        }
        let mine = (self.log.last_term(), self.log.last_index(), self.config.id);
        let stays = match self.role_state {
            RoleState::Leader(_) => true,
            RoleState::PreCandidate { .. } => (last_term, last_index, rival) < mine,
            RoleState::Follower | RoleState::Candidate { .. } => false,
        };
        if stays || self.yielded_in_term == Some(self.term) {
            return;
        }
        self.yielded_in_term = Some(self.term);
        if matches!(self.role_state, RoleState::Candidate { .. }) {
            self.reset_election_timer();
        } else {
            self.become_follower(self.term, 0);
        }
    }

    /// Grants this term's vote if the candidate's log is at least as up to date as this member's (Raft paper §5.4.1).
    /// Any two quorums intersect, so a candidate that lacks a committed entry cannot win.
    ///
    /// A learner deliberately votes too: it may not have received its own promotion yet, and the cluster may need its
    /// vote (Raft thesis §4.1). The candidate's membership determines which votes count.
    pub(super) fn on_vote(&mut self, from: NodeId, last_index: Index, last_term: Term) {
        if self.may_vote_for(from) && self.log.is_covered_by(last_index, last_term) {
            self.vote = from;
            self.election_elapsed_ticks = 0;
            self.send_when_durable(from, MessageBody::VoteResponse { granted: true });
        } else {
            self.send(from, MessageBody::VoteResponse { granted: false });
        }
    }

    /// Returns whether this member has voted for `candidate` in this term, or has neither voted nor seen a leader.
    fn may_vote_for(&self, candidate: NodeId) -> bool {
        self.vote == candidate || (self.vote == 0 && self.leader == 0)
    }

    /// Returns whether the leader has been in contact within the minimum election timeout. If so, this member ignores
    /// other candidates (Raft thesis §4.2.3), which is what lets a leader rely on check-quorum.
    pub(super) fn is_leader_alive(&self) -> bool {
        self.leader != 0 && self.election_elapsed_ticks < self.config.election_timeout_ticks
    }

    pub(super) fn on_pre_vote_response(&mut self, from: NodeId, term: Term, granted: bool) {
        let is_for_this_round = !granted || term == self.term + 1;
        if let RoleState::PreCandidate { votes, .. } = &mut self.role_state
            && is_for_this_round
        {
            votes.entry(from).or_insert(granted);
            self.count_pre_votes();
        }
    }

    pub(super) fn on_vote_response(&mut self, from: NodeId, granted: bool) {
        if granted && from != self.config.id {
            self.on_peer_vote();
        }
        let (votes, is_late) = match &mut self.role_state {
            RoleState::Candidate { votes, .. } => (votes, false),
            RoleState::PreCandidate { late: Some(late), .. } => (late, true),
            _ => return,
        };
        votes.entry(from).or_insert(granted);
        match self.membership.deciding(&self.log).tally(|id| votes.get(&id).copied()) {
            Tally::Won => {
                if is_late {
                    probe!("consensus late votes elected a leader");
                }
                self.become_leader();
            }
            Tally::Lost if !is_late => self.become_follower(self.term, 0),
            Tally::Lost | Tally::Open => {}
        }
    }

    fn count_pre_votes(&mut self) {
        if let RoleState::PreCandidate { votes, .. } = &self.role_state {
            match self.membership.deciding(&self.log).tally(|id| votes.get(&id).copied()) {
                Tally::Won => self.become_candidate(false),
                Tally::Lost => {
                    probe!("consensus pre-vote refused by a quorum");
                    self.become_follower(self.term, 0);
                }
                Tally::Open => {}
            }
        }
    }

    fn become_leader(&mut self) {
        let last = self.log.last_index();
        let progress = self.others().into_iter().map(|id| (id, Progress::new(last))).collect();
        self.role_state = RoleState::Leader(Leader {
            progress,
            reads: Reads::default(),
            first_index: last + 1,
            announced: 0,
            needs_broadcast: true,
            transfer: None,
            changes_after: last + 1,
            leaving: BTreeSet::new(),
            is_retiring: false,
        });
        self.leader = self.config.id;
        self.arbiter.is_needed = false;
        self.reset_election_timer();
        self.log.push(Entry { term: self.term, index: last + 1, payload: Payload::Empty });
        fact(Fact::BecameLeader { term: self.term });
    }

    /// Becomes a follower of `leader` in `term`. A `leader` of 0 means that the leader is unknown.
    pub(super) fn become_follower(&mut self, term: Term, leader: NodeId) {
        let led = self.term;
        if term != self.term {
            self.term = term;
            self.vote = 0;
        }
        let before = std::mem::replace(&mut self.role_state, RoleState::Follower);
        if let RoleState::Leader(leader) = before {
            fact(Fact::SteppedDown { term: led });
            self.drop_reads_of(leader.reads);
        }
        self.set_leader(leader);
        self.reset_election_timer();
    }

    /// Records the current leader. If it changed, drops the reads that were forwarded to the previous one.
    fn set_leader(&mut self, leader: NodeId) {
        if self.leader != leader {
            self.leader = leader;
            self.drop_forwarded_reads();
        }
    }

    /// Steps down if no quorum has responded within the last election timeout (Raft thesis §6.2). Another leader may
    /// have been elected, and clients should fail over to it.
    pub(super) fn check_quorum(&mut self) {
        let leader = &*self.role_state.expect_leader();
        let progress = &leader.progress;
        // An added voter is started only after the response to `member add`, which may come from any member. So it
        // passes its first check if a live member has yet to be sent the commit of the change.
        let owes_commit =
            progress.values().any(|it| it.active && it.sent_commit < leader.changes_after);
        let is_active =
            |id: NodeId| progress.get(&id).is_none_or(|it| it.active || (it.is_new && owes_commit));
        let has_quorum = self.membership.deciding(&self.log).quorum_is(is_active);
        let has_quorum = if planted!("no_check_quorum") { true } else { has_quorum };
        // Bug: steps down at random.
        let has_quorum = if planted!("leader_resigns_at_random") {
            self.random.below(8) != 0 && has_quorum
        } else {
            has_quorum
        };
        // Bug: steps down if a learner is unresponsive.
        let has_quorum = if planted!("silent_learner_breaks_quorum") {
            has_quorum && self.membership.learners.iter().all(|id| is_active(*id))
        } else {
            has_quorum
        };
        if !has_quorum {
            probe!("consensus leader without a quorum stepped down");
            return self.become_follower(self.term, 0);
        }
        self.drop_removed_members();
        for follower in self.role_state.expect_leader().progress.values_mut() {
            follower.active = false;
            follower.is_new = false;
        }
    }

    /// Resets the election and heartbeat timers, and draws a new randomized election timeout (Raft paper §5.2).
    pub(super) fn reset_election_timer(&mut self) {
        self.election_elapsed_ticks = 0;
        self.heartbeat_elapsed_ticks = 0;
        self.stall.extension_ticks = 0;
        let shortest = self.config.election_timeout_ticks;
        let spread = shortest;
        let spread = if planted!("fixed_election_timeout") { 1 } else { spread };
        self.randomized_timeout_ticks = shortest + self.random.below(spread);
        fact(Fact::TimeoutDrawn { ticks: self.randomized_timeout_ticks, timeout_ticks: shortest });
        self.report_membership();
    }

    /// Returns the IDs of all other members, in ascending order.
    pub(super) fn others(&self) -> Vec<NodeId> {
        let mut all = self.membership.everyone();
        all.retain(|&id| id != self.config.id);
        all
    }
}
