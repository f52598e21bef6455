//! Checks when a member may request or grant a vote (Ongaro's Raft dissertation, sections 3.10, 4.2.3 and 9.6).

use mettle_platform::hook::{MessageKind, MessageSummary, RaftState};
use mettle_scenarios::checks;

use super::{Cases, MaybeViolation, Step, describe, is_of_a_leader, report_if};

/// One member's election state.
#[derive(Debug, Default)]
pub(super) struct VoteChecks {
    /// Remaining ticks for which the last known leader counts as alive.
    trust_ticks: u32,
    /// Whether the member has received a message from any leader.
    has_trusted: bool,
    /// The term in which the member campaigned as the target of a leadership transfer.
    transferee_in: Option<u64>,
    /// The member's term at its first received message. An earlier incarnation may have voted in that term.
    first_term: Option<u64>,
    /// The latest term in which the member voted, and the first candidate that it voted for in that term.
    voted: Option<(u64, u64)>,
}

impl VoteChecks {
    pub(super) fn tick(&mut self, own: &RaftState<'_>) {
        let leads = own.leader == own.id;
        self.trust_ticks = if leads { 0 } else { self.trust_ticks.saturating_sub(1) };
    }

    pub(super) fn receive(&mut self, own: &RaftState<'_>, incoming: MessageSummary) {
        self.first_term.get_or_insert(own.term);
        if is_of_a_leader(incoming.word) && incoming.term >= own.term {
            self.trust_ticks = own.election_ticks;
            self.has_trusted = true;
        } else if own.leader == own.id {
            self.trust_ticks = 0;
        }
    }

    pub(super) fn send(
        &mut self,
        step: Option<&Step>,
        note: MessageSummary,
        cases: &mut Cases,
    ) -> MaybeViolation {
        let MessageSummary { term, word, .. } = note;
        match word {
            MessageKind::PreVote(_) if self.has_trusted => {
                let early = self.trust_ticks;
                cases.add(checks::LEADER_KEPT, true);
                report_if(early > 0, checks::LEADER_KEPT, || {
                    format!(
                        "started a pre-vote for term {term} while {early} ticks of its \
                         election timeout remained"
                    )
                })
            }
            MessageKind::Vote { transfer, .. } => {
                if step.is_some_and(|step| step.incoming.word == MessageKind::TimeoutNow) {
                    self.transferee_in = Some(term);
                }
                let is_transferee = self.transferee_in == Some(term);
                let received = if is_transferee { "received" } else { "received no" };
                cases.add(checks::TRANSFER_VOTE, true);
                report_if(transfer != is_transferee, checks::TRANSFER_VOTE, || {
                    format!(
                        "sent {} in term {term} with the wrong transfer flag: \
                         it had {received} TimeoutNow",
                        describe(word)
                    )
                })
            }
            MessageKind::VoteGranted | MessageKind::PreVoteGranted => self.agrees(step, note),
            _ => None,
        }
    }

    /// Checks and records a granted vote or pre-vote.
    fn agrees(&mut self, step: Option<&Step>, sent: MessageSummary) -> MaybeViolation {
        let MessageSummary { peer, term, word } = sent;
        let wrong = self.taken(step, peer, term);
        if word == MessageKind::VoteGranted
            && self.voted.is_none_or(|(voted_in, _)| voted_in != term)
        {
            self.voted = Some((term, peer));
        }
        let wrong = wrong?;
        let reason = format!(
            "sent {} to {peer:016x} for term {term}, although it {wrong} in that term",
            describe(word)
        );
        Some((checks::TERM_TAKEN, reason))
    }

    /// Returns the reason why the member must not support `peer` in `term`, if there is one.
    fn taken(&self, step: Option<&Step>, peer: u64, term: u64) -> Option<&'static str> {
        let is_led = step.is_some_and(|step| step.own.term == term && step.own.leader != 0);
        match self.voted.filter(|(voted_in, _)| *voted_in == term) {
            Some((_, candidate)) if candidate != peer => Some("had voted for another candidate"),
            None if is_led && self.first_term != Some(term) => Some("already had a leader"),
            _ => None,
        }
    }

    /// Checks how the member handled a vote or pre-vote request. `after` is its term after the step.
    pub(super) fn acted(
        &self,
        step: &Step,
        outgoing: &[MessageSummary],
        after: u64,
        cases: &mut Cases,
    ) -> MaybeViolation {
        let Step { incoming: MessageSummary { peer, term, word }, own, .. } = *step;
        let (log, transfer) = match word {
            MessageKind::PreVote(log) => (log, false),
            MessageKind::Vote { log, transfer } => (log, transfer),
            _ => return None,
        };
        let grants = outgoing.iter().any(|note| {
            matches!(note.word, MessageKind::PreVoteGranted | MessageKind::VoteGranted)
        });
        // A vote request from the leader itself shows that it has stepped down.
        let is_led =
            own.leader == own.id || self.trust_ticks > 0 && own.leader != 0 && own.leader != peer;
        let must_refuse = is_led && !transfer && term > own.term;
        let is_pre_vote = matches!(word, MessageKind::PreVote(_));
        cases.add(checks::LEADER_KEPT, must_refuse);
        cases.add(checks::VOTES_EARNED, grants || is_pre_vote);
        cases.add(checks::TERM_TAKEN, self.taken(Some(step), peer, term).is_some());
        let (rule, wrong) = if must_refuse && (grants || after > own.term) {
            (checks::LEADER_KEPT, "granted a vote or raised its term while its leader was alive")
        } else if grants && log < (own.last_term, own.last) {
            (checks::VOTES_EARNED, "granted a vote to a candidate whose log is behind its own")
        } else if is_pre_vote && after != own.term {
            (checks::VOTES_EARNED, "changed its term because of a pre-vote")
        } else {
            return None;
        };
        let reason = format!(
            "{wrong}: it received {} for term {term} from {peer:016x} while in term {}",
            describe(word),
            own.term
        );
        Some((rule, reason))
    }
}
