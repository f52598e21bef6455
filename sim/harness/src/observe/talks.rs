//! The protocol, message by message: what a member says is held against what that member has heard.
//!
//! Raft heals much: a needless election or a slow search in a log costs clients only a moment. These rules see the
//! mistake itself. They count a member's own ticks and compare no two members, so no fault excuses anything.

mod leading;
mod serving;
#[cfg(test)]
mod tests;
mod voting;

use std::collections::BTreeMap;

use mettle_scenarios::checks;
use mettle_scenarios::checks::Cases;
use mettle_server::probe::{Note, Own, Talk, Word};

use self::leading::Leading;
use self::serving::Serving;
use self::voting::Voting;
use super::durable::Broken;
use crate::member::Member;

/// What members have heard and said since they started.
#[derive(Debug, Default)]
pub(super) struct Talks {
    members: BTreeMap<Member, Talker>,
    /// One finding is enough: a mistake of this kind repeats with every message.
    has_found: bool,
    pub(super) cases: Cases,
}

#[derive(Debug, Default)]
struct Talker {
    step: Option<Step>,
    /// What the member has said in that step.
    said: Vec<Note>,
    voting: Voting,
    leading: Leading,
    serving: Serving,
}

/// A message that a member acts on, and where the member stood before.
#[derive(Clone, Copy, Debug)]
struct Step {
    heard: Note,
    /// Without the voters.
    own: Own<'static>,
    is_from_voter: bool,
}

impl Talks {
    /// A member is about to start.
    pub(super) fn starts(&mut self, member: Member) {
        self.members.remove(&member);
    }

    /// Takes in what happens in a member.
    pub(super) fn hear(&mut self, member: Member, talk: &Talk<'_>) -> Broken {
        if self.has_found {
            return None;
        }
        let (rule, reason) = self.members.entry(member).or_default().hear(talk, &mut self.cases)?;
        self.has_found = true;
        Some((rule, format!("{member} {reason}")))
    }
}

impl Talker {
    fn hear(&mut self, talk: &Talk<'_>, cases: &mut Cases) -> Broken {
        match *talk {
            Talk::Tick(own) => {
                self.voting.tick(&own);
                self.leading.tick(&own, cases).or(self.serving.tick(&own, cases))
            }
            Talk::Hears(own, heard) => {
                self.voting.hears(&own, heard);
                self.leading.hears(&own, heard);
                let is_from_voter = own.voters.contains(&heard.peer);
                self.step = Some(Step { heard, own: without_voters(&own), is_from_voter });
                self.said.clear();
                None
            }
            Talk::Says(note) => {
                if self.step.is_some() {
                    self.said.push(note);
                }
                self.voting.says(self.step.as_ref(), note, cases).or(self.leading.says(note, cases))
            }
            Talk::Acted(term) => {
                let (step, said) = (self.step.take()?, &self.said[..]);
                (self.voting.acted(&step, said, term, cases))
                    .or_else(|| terms(&step, said, term, cases))
                    .or_else(|| answers(&step, said, cases))
                    .or_else(|| self.leading.acted(&step, said, cases))
            }
            Talk::Asked(own, (by, name)) => {
                self.leading.asked(&own, by, name);
                None
            }
            Talk::Confirms(own, (by, name), index) => {
                self.leading.confirms(&own, by, name, index, cases)
            }
            Talk::BeginsReads => {
                self.serving.begins_reads();
                None
            }
            Talk::Seeks(name) => {
                self.serving.seeks(name);
                None
            }
            Talk::Finds(name) => self.serving.finds(name, cases),
            Talk::Chooses(own, heir) => self.leading.chooses(&own, heir, cases),
        }
    }
}

fn without_voters(own: &Own<'_>) -> Own<'static> {
    Own {
        id: own.id,
        term: own.term,
        leader: own.leader,
        first: own.first,
        last: own.last,
        last_term: own.last_term,
        durable: own.durable,
        commit: own.commit,
        applied: own.applied,
        idle_ticks: own.idle_ticks,
        voters: &[],
        election_ticks: own.election_ticks,
        heartbeat_ticks: own.heartbeat_ticks,
    }
}

/// Whether only a leader says this, and says so again and again.
fn is_of_a_leader(word: Word) -> bool {
    matches!(word, Word::Append { .. } | Word::Committed(_) | Word::Heartbeat { .. })
}

/// What is wrong with a step, given the term of the message and the term `after` the step.
fn terms(step: &Step, said: &[Note], after: u64, cases: &mut Cases) -> Broken {
    let (Note { peer, term, word }, before) = (step.heard, step.own.term);
    // What a snapshot holds is committed, in whatever term.
    let is_old = term < before && word != Word::Snapshot;
    let is_news = |note: &Note| {
        (note.peer, note.term) == (peer, before)
            && matches!(note.word, Word::Refused | Word::Rejected(_) | Word::HeartbeatAnswer(0))
    };
    let asks = is_of_a_leader(word) || matches!(word, Word::PreVote(_));
    let may_stay = matches!(
        word,
        Word::PreVote(_) | Word::PreVoteGranted | Word::Vote { transfer: false, .. }
    );
    cases.add(checks::TERMS_KEPT, is_old || term > before && !may_stay);
    let wrong = if is_old && (after != before || !said.iter().all(is_news)) {
        "acts on the message"
    } else if is_old && asks && said.is_empty() {
        "does not tell the sender of the later term"
    } else if after < term && !may_stay {
        "stays in the earlier term"
    } else {
        return None;
    };
    Some((
        checks::TERMS_KEPT,
        format!("hears {word:?} of term {term} in term {before}, and {wrong}"),
    ))
}

/// What is wrong with the answer to a leader.
fn answers(step: &Step, said: &[Note], cases: &mut Cases) -> Broken {
    let Step { heard, own, .. } = step;
    let fits = |note: &Note| match (heard.word, note.word) {
        (Word::Heartbeat { round, .. }, Word::HeartbeatAnswer(answered)) => round == answered,
        (Word::Append { last, .. }, Word::Accepted(index)) => index == last || index == own.commit,
        (Word::Append { prev, .. }, Word::Rejected(hint)) => hint <= prev.min(own.last),
        _ => false,
    };
    let is_due = matches!(heard.word, Word::Append { .. } | Word::Heartbeat { .. })
        && heard.term >= own.term;
    cases.add(checks::LEADER_ANSWERED, is_due);
    (is_due && !said.iter().any(fits)).then(|| {
        let (word, last) = (heard.word, own.last);
        (
            checks::LEADER_ANSWERED,
            format!("hears {word:?} with a log up to {last}, and says {said:?}"),
        )
    })
}
