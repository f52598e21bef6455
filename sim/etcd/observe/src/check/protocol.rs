//! Checks the Raft protocol message by message: what a member sends must follow from what it has received.
//!
//! Raft masks many bugs: a needless election or slow log probing only delays clients briefly. These checks detect the
//! bug directly. They use each member's own ticks and never compare two members, so they need no exemptions for faults.

mod following;
mod leading;
mod quorums;
mod serving;
#[cfg(test)]
mod tests;
mod transfers;
mod voting;

use mettle_platform::hook::MessageKind::{
    self, Accepted, Append, Committed, Heartbeat, HeartbeatAnswer, PreVote, PreVoteGranted,
    Refused, Rejected, Vote,
};
use mettle_platform::hook::{Fact, MessageSummary, RaftEvent, RaftState};
use mettle_scenarios::checks::{self, Cases};

use self::following::FollowerChecks;
use self::leading::LeaderChecks;
use self::quorums::QuorumChecks;
use self::serving::ServingChecks;
use self::transfers::TransferChecks;
use self::voting::VoteChecks;
use crate::check::{Check, Context, Event, register};
use crate::violation::{MaybeViolation, report_if};

/// The protocol checks' state for one process.
#[derive(Debug, Default)]
struct ProtocolChecks {
    step: Option<Step>,
    /// The messages that the member has sent during the current step.
    outgoing: Vec<MessageSummary>,
    voting: VoteChecks,
    leading: LeaderChecks,
    serving: ServingChecks,
    quorums: QuorumChecks,
    following: FollowerChecks,
    transfers: TransferChecks,
}

/// A received message that is being handled, and the member's state before it.
#[derive(Clone, Copy, Debug)]
struct Step {
    incoming: MessageSummary,
    /// The member's state, with the voter list left empty.
    own: RaftState<'static>,
    is_from_voter: bool,
}

register!(ProtocolChecks, Process, rank = 250);

impl Check for ProtocolChecks {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        if let Event::Fact(Fact::Other { what: "announces durable", number }) = event {
            self.leading.announces(number);
        }
        let of_message = if let Event::Raft(it) = event { self.check(it, at.cases) } else { None };
        let (rule, reason) = of_message
            .or_else(|| self.quorums.on(event, at.cases))
            .or_else(|| self.following.on(event, at.cases))
            .or_else(|| self.transfers.on(event, at.cases))?;
        Some((rule, format!("{} {reason}", at.member)))
    }

    fn reports_once(&self) -> bool {
        true
    }
}

impl ProtocolChecks {
    fn check(&mut self, event: &RaftEvent<'_>, cases: &mut Cases) -> MaybeViolation {
        match *event {
            RaftEvent::Tick(own) => {
                self.voting.tick(&own);
                self.leading.tick(&own, cases).or(self.serving.tick(&own, cases))
            }
            RaftEvent::Hears(own, incoming) => {
                self.voting.receive(&own, incoming);
                self.leading.receive(&own, incoming);
                let is_from_voter = own.voters.contains(&incoming.peer);
                let own = RaftState { voters: &[], ..own };
                self.step = Some(Step { incoming, own, is_from_voter });
                self.outgoing.clear();
                None
            }
            RaftEvent::Says(note) => {
                if self.step.is_some() {
                    self.outgoing.push(note);
                }
                self.voting.send(self.step.as_ref(), note, cases).or(self.leading.send(note, cases))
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
            RaftEvent::BeginsReads | RaftEvent::Seeks(_) | RaftEvent::Finds(_) => {
                self.serving.read(event, cases)
            }
            RaftEvent::Chooses(own, transferee) => self.leading.chooses(&own, transferee, cases),
        }
    }
}

/// Returns whether this is one of the messages that a leader sends continually, and that no other member sends.
fn is_of_a_leader(word: MessageKind) -> bool {
    matches!(word, Append { .. } | Committed(_) | Heartbeat { .. })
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
            && matches!(note.word, Refused | Rejected(_) | HeartbeatAnswer(0))
    };
    let asks = is_of_a_leader(word) || matches!(word, PreVote(_));
    let may_stay = matches!(word, PreVote(_) | PreVoteGranted | Vote { transfer: false, .. });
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
    let word = describe(word);
    let reason = format!("received {word} of term {term} while in term {before}, and {wrong}");
    Some((checks::TERMS_KEPT, reason))
}

/// Describes a message for a violation.
fn describe(message: MessageKind) -> String {
    match message {
        PreVote((term, index)) => format!("a pre-vote request with log {index}@{term}"),
        Vote { log: (term, index), transfer } => {
            let cause = if transfer { " after a transfer" } else { "" };
            format!("a vote request with log {index}@{term}{cause}")
        }
        PreVoteGranted => "a pre-vote".to_owned(),
        MessageKind::VoteGranted => "a vote".to_owned(),
        Refused => "a refusal".to_owned(),
        Append { prev, last } => format!("an append after index {prev} up to {last}"),
        Committed(index) => format!("a commit notice for index {index}"),
        Accepted(index) => format!("an acknowledgement of index {index}"),
        Rejected(hint) => format!("a rejection with hint {hint}"),
        Heartbeat { commit, round } => format!("heartbeat {round} with commit index {commit}"),
        HeartbeatAnswer(round) => format!("a response to heartbeat {round}"),
        MessageKind::TimeoutNow => "TimeoutNow".to_owned(),
        MessageKind::Snapshot => "a snapshot".to_owned(),
        MessageKind::Other => "another message".to_owned(),
    }
}

/// Checks that a follower sends a valid response to an append or a heartbeat.
fn check_response(step: &Step, outgoing: &[MessageSummary], cases: &mut Cases) -> MaybeViolation {
    let Step { incoming, own, .. } = step;
    let fits = |note: &MessageSummary| match (incoming.word, note.word) {
        (Heartbeat { round, .. }, HeartbeatAnswer(answered)) => round == answered,
        (Append { last, .. }, Accepted(index)) => index == last || index == own.commit,
        (Append { prev, .. }, Rejected(hint)) => hint <= prev.min(own.last),
        _ => false,
    };
    let is_due =
        matches!(incoming.word, Append { .. } | Heartbeat { .. }) && incoming.term >= own.term;
    cases.add(checks::LEADER_ANSWERED, is_due);
    report_if(is_due && !outgoing.iter().any(fits), checks::LEADER_ANSWERED, || {
        let (word, term, last) = (describe(incoming.word), incoming.term, own.last);
        let sent = outgoing.iter().map(|note| describe(note.word)).collect::<Vec<_>>().join(", ");
        format!(
            "sent no valid response to its leader: it received {word} in term {term} with \
             last index {last}, and sent [{sent}]"
        )
    })
}
