//! Checks the Raft protocol message by message: what a member sends must follow from what it has received.
//!
//! Raft masks many bugs: a needless election or slow log probing only delays clients briefly. These checks detect the
//! bug directly. They use each member's own ticks and never compare two members, so they need no exemptions for faults.

mod leading;
mod serving;
#[cfg(test)]
mod tests;
mod voting;

use std::collections::BTreeMap;

use mettle_scenarios::checks;
use mettle_scenarios::checks::Cases;
use mettle_server::probe::{MessageKind, MessageSummary, RaftEvent, RaftState};

use self::leading::LeaderChecks;
use self::serving::ServingChecks;
use self::voting::VoteChecks;
use super::check::{Check, Context, Event};
use super::durable::MaybeViolation;
use crate::member::Member;

/// The protocol checks' state for each member's current incarnation.
#[derive(Debug, Default)]
pub(super) struct ProtocolChecks {
    members: BTreeMap<Member, MemberChecks>,
    /// Whether a violation was reported. Only the first is, since such a bug repeats with every message.
    has_found: bool,
    pub(super) cases: Cases,
}

#[derive(Debug, Default)]
struct MemberChecks {
    step: Option<Step>,
    /// The messages that the member has sent during the current step.
    outgoing: Vec<MessageSummary>,
    voting: VoteChecks,
    leading: LeaderChecks,
    serving: ServingChecks,
}

/// A received message that is being handled, and the member's state before it.
#[derive(Clone, Copy, Debug)]
struct Step {
    incoming: MessageSummary,
    /// The member's state, with the voter list left empty.
    own: RaftState<'static>,
    is_from_voter: bool,
}

impl ProtocolChecks {
    /// Clears a member's state before it starts.
    pub(super) fn starts(&mut self, member: Member) {
        self.members.remove(&member);
    }

    /// Checks one Raft event of a member.
    pub(super) fn hear(&mut self, member: Member, talk: &RaftEvent<'_>) -> MaybeViolation {
        if self.has_found {
            return None;
        }
        let (rule, reason) = self.members.entry(member).or_default().hear(talk, &mut self.cases)?;
        self.has_found = true;
        Some((rule, format!("{member} {reason}")))
    }
}

impl MemberChecks {
    fn hear(&mut self, talk: &RaftEvent<'_>, cases: &mut Cases) -> MaybeViolation {
        match *talk {
            RaftEvent::Tick(own) => {
                self.voting.tick(&own);
                self.leading.tick(&own, cases).or(self.serving.tick(&own, cases))
            }
            RaftEvent::Hears(own, incoming) => {
                self.voting.hears(&own, incoming);
                self.leading.hears(&own, incoming);
                let is_from_voter = own.voters.contains(&incoming.peer);
                self.step = Some(Step { incoming, own: without_voters(&own), is_from_voter });
                self.outgoing.clear();
                None
            }
            RaftEvent::Says(note) => {
                if self.step.is_some() {
                    self.outgoing.push(note);
                }
                self.voting.says(self.step.as_ref(), note, cases).or(self.leading.says(note, cases))
            }
            RaftEvent::Acted(term) => {
                let (step, outgoing) = (self.step.take()?, &self.outgoing[..]);
                (self.voting.acted(&step, outgoing, term, cases))
                    .or_else(|| check_terms(&step, outgoing, term, cases))
                    .or_else(|| check_response(&step, outgoing, cases))
                    .or_else(|| self.leading.acted(&step, outgoing, cases))
            }
            RaftEvent::Asked(own, (by, name)) => {
                self.leading.asked(&own, by, name);
                None
            }
            RaftEvent::Confirms(own, (by, name), index) => {
                self.leading.confirms(&own, by, name, index, cases)
            }
            RaftEvent::BeginsReads => {
                self.serving.begins_reads();
                None
            }
            RaftEvent::Seeks(name) => {
                self.serving.seeks(name);
                None
            }
            RaftEvent::Finds(name) => self.serving.finds(name, cases),
            RaftEvent::Chooses(own, transferee) => self.leading.chooses(&own, transferee, cases),
        }
    }
}

fn without_voters(own: &RaftState<'_>) -> RaftState<'static> {
    RaftState {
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

/// Returns whether this is one of the messages that a leader sends continually, and that no other member sends.
fn is_of_a_leader(word: MessageKind) -> bool {
    matches!(
        word,
        MessageKind::Append { .. } | MessageKind::Committed(_) | MessageKind::Heartbeat { .. }
    )
}

/// Checks that a step rejects a message of a lower term and adopts a higher term. `after` is the term after the step.
fn check_terms(
    step: &Step,
    outgoing: &[MessageSummary],
    after: u64,
    cases: &mut Cases,
) -> MaybeViolation {
    let (MessageSummary { peer, term, word }, before) = (step.incoming, step.own.term);
    // A snapshot holds only committed entries, so it is valid in any term.
    let is_old = term < before && word != MessageKind::Snapshot;
    let is_news = |note: &MessageSummary| {
        (note.peer, note.term) == (peer, before)
            && matches!(
                note.word,
                MessageKind::Refused | MessageKind::Rejected(_) | MessageKind::HeartbeatAnswer(0)
            )
    };
    let asks = is_of_a_leader(word) || matches!(word, MessageKind::PreVote(_));
    let may_stay = matches!(
        word,
        MessageKind::PreVote(_)
            | MessageKind::PreVoteGranted
            | MessageKind::Vote { transfer: false, .. }
    );
    cases.add(checks::TERMS_KEPT, is_old || term > before && !may_stay);
    let wrong = if is_old && (after != before || !outgoing.iter().all(is_news)) {
        "acted on the stale message"
    } else if is_old && asks && outgoing.is_empty() {
        "did not respond with its higher term"
    } else if after < term && !may_stay {
        "did not adopt the higher term"
    } else {
        return None;
    };
    Some((
        checks::TERMS_KEPT,
        format!("received {word:?} of term {term} while in term {before}, and {wrong}"),
    ))
}

/// Checks that a follower sends a valid response to an append or a heartbeat.
fn check_response(step: &Step, outgoing: &[MessageSummary], cases: &mut Cases) -> MaybeViolation {
    let Step { incoming, own, .. } = step;
    let fits = |note: &MessageSummary| match (incoming.word, note.word) {
        (MessageKind::Heartbeat { round, .. }, MessageKind::HeartbeatAnswer(answered)) => {
            round == answered
        }
        (MessageKind::Append { last, .. }, MessageKind::Accepted(index)) => {
            index == last || index == own.commit
        }
        (MessageKind::Append { prev, .. }, MessageKind::Rejected(hint)) => {
            hint <= prev.min(own.last)
        }
        _ => false,
    };
    let is_due =
        matches!(incoming.word, MessageKind::Append { .. } | MessageKind::Heartbeat { .. })
            && incoming.term >= own.term;
    cases.add(checks::LEADER_ANSWERED, is_due);
    (is_due && !outgoing.iter().any(fits)).then(|| {
        let (word, term, last) = (incoming.word, incoming.term, own.last);
        let sent: Vec<MessageKind> = outgoing.iter().map(|note| note.word).collect();
        (
            checks::LEADER_ANSWERED,
            format!(
                "sent no valid response to its leader: it received {word:?} in term {term} with \
                 last index {last}, and sent {sent:?}"
            ),
        )
    })
}

impl Check for ProtocolChecks {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        match event {
            Event::Starting => self.starts(at.member),
            Event::Raft(event) => return self.hear(at.member, event),
            _ => {}
        }
        None
    }

    fn cases(&self) -> Option<&Cases> {
        Some(&self.cases)
    }
}
