//! What a leader owes, given what followers have told that leader in the term.

use std::collections::BTreeMap;

use mettle_scenarios::checks;
use mettle_server::probe::{Note, Own, Word};

use super::{Broken, Cases, Step};

/// What a member has heard and said in one term.
#[derive(Debug, Default)]
pub(super) struct Leading {
    term: u64,
    followers: BTreeMap<u64, Follower>,
    /// The highest entry that was sent to anybody.
    sent: u64,
    /// The latest round of reads that a heartbeat has carried.
    round: u64,
    /// Ticks since the last heartbeat.
    silent_ticks: u32,
    /// Ticks in the term.
    ticks: u64,
    /// Ticks in a row at which the leader had not heard a quorum within the election timeout.
    lonely_ticks: u32,
    /// The questions without an answer, by asker and name.
    questions: BTreeMap<(u64, Vec<u8>), Question>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Follower {
    /// The highest entry that the follower has accepted.
    accepted: u64,
    /// The latest round that the follower has answered.
    round: u64,
    /// Where the last append to the follower ended.
    sent: u64,
    /// Whether the message heard last accepts just that, and no message before has accepted more.
    is_idle: bool,
    /// After how many ticks of the term the follower was heard last.
    heard_at: Option<u64>,
}

/// Where the leader stood when a question first came.
#[derive(Clone, Copy, Debug)]
struct Question {
    round: u64,
    commit: u64,
    /// The network may deliver a question twice.
    copies: u32,
}

impl Leading {
    fn enter(&mut self, term: u64) {
        if term != self.term {
            *self = Leading { term, ..Leading::default() };
        }
    }

    pub(super) fn tick(&mut self, own: &Own<'_>, cases: &mut Cases) -> Broken {
        self.enter(own.term);
        self.ticks += 1;
        let heard = own.voters.iter().filter(|id| **id == own.id || self.answers(own, **id));
        let is_lonely = own.leader == own.id && 2 * heard.count() <= own.voters.len();
        self.lonely_ticks = if is_lonely { self.lonely_ticks + 1 } else { 0 };
        cases.add(checks::CHECK_QUORUM, is_lonely && self.ticks > u64::from(own.election_ticks));
        if self.lonely_ticks > own.election_ticks {
            let reason = "leads, and has heard no quorum for two election timeouts".to_owned();
            return Some((checks::CHECK_QUORUM, reason));
        }
        let is_due = own.leader == own.id && own.voters.iter().any(|id| *id != own.id);
        self.silent_ticks = if is_due { self.silent_ticks + 1 } else { 0 };
        cases.add(checks::HEARTBEATS, is_due);
        (self.silent_ticks > own.heartbeat_ticks).then(|| {
            (
                checks::HEARTBEATS,
                format!("leads, and has sent no heartbeat for {} ticks", own.heartbeat_ticks),
            )
        })
    }

    pub(super) fn hears(&mut self, own: &Own<'_>, heard: Note) {
        self.enter(own.term);
        if heard.term != own.term || own.leader != own.id {
            return;
        }
        let follower = self.followers.entry(heard.peer).or_default();
        follower.heard_at = Some(self.ticks);
        match heard.word {
            Word::Accepted(index) => {
                follower.is_idle = index == follower.sent && index >= follower.accepted;
                follower.accepted = follower.accepted.max(index);
            }
            Word::HeartbeatAnswer(round) => follower.round = follower.round.max(round),
            _ => {}
        }
    }

    pub(super) fn says(&mut self, Note { peer, term, word }: Note, cases: &mut Cases) -> Broken {
        let needed = match word {
            Word::Append { last, .. } | Word::Committed(last) => {
                self.enter(term);
                self.followers.entry(peer).or_default().sent = last;
                self.sent = self.sent.max(last);
                return None;
            }
            Word::Heartbeat { commit, round } => {
                self.enter(term);
                (self.round, self.silent_ticks) = (self.round.max(round), 0);
                commit
            }
            Word::TimeoutNow => self.sent,
            _ => return None,
        };
        let accepted = self.follower(peer).accepted;
        cases.add(checks::MATCH_INDEX, needed > 0);
        (accepted < needed).then(|| {
            let reason = format!(
                "says {word:?} to a member that has accepted {accepted} of {needed} entries"
            );
            (checks::MATCH_INDEX, reason)
        })
    }

    /// The member has said this in a step.
    pub(super) fn acted(&self, step: &Step, said: &[Note], cases: &mut Cases) -> Broken {
        let Step { heard, own, is_from_voter } = *step;
        if heard.term != own.term || own.leader != own.id {
            return None;
        }
        let follower = self.follower(heard.peer);
        let next = said.iter().find_map(|note| match note.word {
            Word::Append { prev, .. } if note.peer == heard.peer => Some(prev),
            _ => None,
        });
        let reason = match (heard.word, next) {
            (Word::Rejected(hint), Some(prev)) => (prev > hint.max(follower.accepted)).then(|| {
                format!("hears that a log matches up to {hint} at best, and tries entry {prev}")
            }),
            // Entries that are cut off come as a snapshot, and entries that are not durable may be held back.
            (Word::Accepted(index), _)
                if follower.is_idle
                    && is_from_voter
                    && (own.first..own.durable).contains(&index) =>
            {
                next.is_none().then(|| {
                    format!("hears that all up to {index} has come, and sends none of the rest")
                })
            }
            _ => return None,
        };
        cases.add(checks::CATCHES_UP, true);
        Some((checks::CATCHES_UP, reason?))
    }

    pub(super) fn asked(&mut self, own: &Own<'_>, by: u64, name: &[u8]) {
        self.enter(own.term);
        if own.leader == own.id {
            let first = Question { round: self.round, commit: own.commit, copies: 0 };
            self.questions.entry((by, name.to_vec())).or_insert(first).copies += 1;
        }
    }

    pub(super) fn confirms(
        &mut self,
        own: &Own<'_>,
        by: u64,
        name: &[u8],
        index: u64,
        cases: &mut Cases,
    ) -> Broken {
        let key = (by, name.to_vec());
        let question = self.questions.remove(&key)?;
        if question.copies > 1 {
            self.questions.insert(key, Question { copies: question.copies - 1, ..question });
        }
        // The question itself shows that the asker knew no later leader.
        let is_witness =
            |id: u64| id == own.id || id == by || self.follower(id).round > question.round;
        let witnesses = own.voters.iter().filter(|id| is_witness(**id)).count();
        let (voters, commit) = (own.voters.len(), question.commit);
        cases.add(checks::READS_CONFIRMED, true);
        (2 * witnesses <= voters || index < commit).then(|| {
            let reason = format!(
                "answers a read with index {index}; {commit} was committed at the question, and {witnesses} of \
                 {voters} voters have known the leader since"
            );
            (checks::READS_CONFIRMED, reason)
        })
    }

    pub(super) fn chooses(&mut self, own: &Own<'_>, heir: u64, cases: &mut Cases) -> Broken {
        self.enter(own.term);
        let is_fit = own.voters.contains(&heir) && self.answers(own, heir);
        cases.add(checks::TRANSFEREE_ALIVE, true);
        (!is_fit).then(|| {
            let reason =
                format!("chooses {heir:016x}: no voter, or silent for an election timeout");
            (checks::TRANSFEREE_ALIVE, reason)
        })
    }

    /// Whether a follower was heard within the election timeout.
    fn answers(&self, own: &Own<'_>, id: u64) -> bool {
        let heard_at = self.follower(id).heard_at;
        heard_at.is_some_and(|at| self.ticks - at <= u64::from(own.election_ticks))
    }

    fn follower(&self, id: u64) -> Follower {
        self.followers.get(&id).copied().unwrap_or_default()
    }
}
