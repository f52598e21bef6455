//! When a member may ask for votes, and when it may give one (Raft's dissertation, sections 3.10, 4.2.3 and 9.6).

use mettle_scenarios::checks;
use mettle_server::probe::{Note, Own, Word};

use super::{Broken, Cases, Step, is_of_a_leader};

/// What one member knows of elections.
#[derive(Debug, Default)]
pub(super) struct Voting {
    /// For so many more ticks the leader that was heard last counts as alive.
    trust_ticks: u32,
    /// Whether the member has heard any leader.
    has_trusted: bool,
    /// The term that the member began because a leader handed over.
    heir_in: Option<u64>,
    /// The term in which the member heard its first message. A vote of that term may be older than the process.
    first_term: Option<u64>,
    /// Term and candidate of the first vote in the latest term with a vote.
    voted: Option<(u64, u64)>,
}

impl Voting {
    pub(super) fn tick(&mut self, own: &Own<'_>) {
        let leads = own.leader == own.id;
        self.trust_ticks = if leads { 0 } else { self.trust_ticks.saturating_sub(1) };
    }

    pub(super) fn hears(&mut self, own: &Own<'_>, heard: Note) {
        self.first_term.get_or_insert(own.term);
        if is_of_a_leader(heard.word) && heard.term >= own.term {
            self.trust_ticks = own.election_ticks;
            self.has_trusted = true;
        } else if own.leader == own.id {
            self.trust_ticks = 0;
        }
    }

    pub(super) fn says(&mut self, step: Option<&Step>, note: Note, cases: &mut Cases) -> Broken {
        let Note { term, word, .. } = note;
        match word {
            Word::PreVote(_) if self.has_trusted => {
                let early = self.trust_ticks;
                cases.add(checks::LEADER_KEPT, true);
                (early > 0).then(|| {
                    let reason =
                        format!("campaigns {early} ticks before the election timeout is over");
                    (checks::LEADER_KEPT, reason)
                })
            }
            Word::Vote { transfer, .. } => {
                if step.is_some_and(|step| step.heard.word == Word::TimeoutNow) {
                    self.heir_in = Some(term);
                }
                let is_heir = self.heir_in == Some(term);
                let who = if is_heir { "the heir" } else { "no heir" };
                cases.add(checks::TRANSFER_VOTE, true);
                (transfer != is_heir).then(|| {
                    (checks::TRANSFER_VOTE, format!("is {who} in term {term}, and says {word:?}"))
                })
            }
            Word::VoteGranted | Word::PreVoteGranted => self.agrees(step, note),
            _ => None,
        }
    }

    /// The member gives a vote or a pre-vote.
    fn agrees(&mut self, step: Option<&Step>, Note { peer, term, word }: Note) -> Broken {
        let wrong = self.taken(step, peer, term);
        if word == Word::VoteGranted && self.voted.is_none_or(|(voted_in, _)| voted_in != term) {
            self.voted = Some((term, peer));
        }
        let wrong = wrong?;
        Some((
            checks::TERM_TAKEN,
            format!("says {word:?} for term {term}, and {wrong} in that term"),
        ))
    }

    /// Why the member may not promise a term to a peer.
    fn taken(&self, step: Option<&Step>, peer: u64, term: u64) -> Option<&'static str> {
        let is_led = step.is_some_and(|step| step.own.term == term && step.own.leader != 0);
        match self.voted.filter(|(voted_in, _)| *voted_in == term) {
            Some((_, candidate)) if candidate != peer => Some("has voted for another"),
            None if is_led && self.first_term != Some(term) => Some("knows the leader"),
            _ => None,
        }
    }

    /// The member has said this in a step, and is in the term `after`.
    pub(super) fn acted(
        &self,
        step: &Step,
        said: &[Note],
        after: u64,
        cases: &mut Cases,
    ) -> Broken {
        let Step { heard: Note { peer, term, word }, own, .. } = *step;
        let (log, transfer) = match word {
            Word::PreVote(log) => (log, false),
            Word::Vote { log, transfer } => (log, transfer),
            _ => return None,
        };
        let grants =
            said.iter().any(|note| matches!(note.word, Word::PreVoteGranted | Word::VoteGranted));
        // A leader that asks for votes leads no more.
        let is_led =
            own.leader == own.id || self.trust_ticks > 0 && own.leader != 0 && own.leader != peer;
        let must_refuse = is_led && !transfer && term > own.term;
        let is_pre_vote = matches!(word, Word::PreVote(_));
        cases.add(checks::LEADER_KEPT, must_refuse);
        cases.add(checks::VOTES_EARNED, grants || is_pre_vote);
        cases.add(checks::TERM_TAKEN, self.taken(Some(step), peer, term).is_some());
        let (rule, wrong) = if must_refuse && (grants || after > own.term) {
            (checks::LEADER_KEPT, "goes along, though the leader is alive")
        } else if grants && log < (own.last_term, own.last) {
            (checks::VOTES_EARNED, "agrees, though the asker's log is behind")
        } else if is_pre_vote && after != own.term {
            (checks::VOTES_EARNED, "enters another term")
        } else {
            return None;
        };
        Some((rule, format!("hears {word:?} for term {term} in term {}, and {wrong}", own.term)))
    }
}
