//! Tests each protocol check with a legal and an illegal sequence of Raft events.

use mettle_platform::hook::MessageKind::{TimeoutNow, VoteGranted};

use super::*;
use crate::fixture::{FOLLOWS, Fixture, M1, message, sends};

const LEADS: RaftState<'static> = RaftState { leader: 1, ..FOLLOWS };
const BEAT: MessageKind = Heartbeat { commit: 0, round: 0 };

type Part = Vec<RaftEvent<'static>>;

/// Returns the events of a step that handles `incoming`, sends `outgoing`, and keeps the term.
fn step(own: RaftState<'static>, incoming: MessageSummary, outgoing: Part) -> Part {
    [vec![RaftEvent::Hears(own, incoming)], outgoing, vec![RaftEvent::Acted(own.term)]].concat()
}

fn broken(parts: &[Part]) -> Option<&'static str> {
    Fixture::of::<ProtocolChecks>().raft(&parts.concat()).first().copied()
}

#[test]
fn a_leader_is_kept_for_an_election_timeout() {
    let beat = || step(FOLLOWS, message(2, 5, BEAT), sends(2, 5, HeartbeatAnswer(0)));
    let ticks = |count| vec![RaftEvent::Tick(FOLLOWS); count];
    let grants = |log| step(FOLLOWS, message(3, 6, PreVote(log)), sends(3, 6, PreVoteGranted));
    assert_eq!(broken(&[beat(), ticks(1), grants((5, 9))]), Some(checks::LEADER_KEPT));
    assert_eq!(broken(&[beat(), ticks(2), grants((5, 9))]), None);
    assert_eq!(broken(&[beat(), ticks(2), grants((5, 8))]), Some(checks::VOTES_EARNED));
    assert_eq!(
        broken(&[beat(), ticks(1), sends(3, 6, PreVote((5, 9)))]),
        Some(checks::LEADER_KEPT)
    );
}

#[test]
fn leaders_get_a_response_in_any_term() {
    let answer = sends(3, 5, HeartbeatAnswer(0));
    assert_eq!(broken(&[step(FOLLOWS, message(3, 4, BEAT), answer)]), None);
    assert_eq!(broken(&[step(FOLLOWS, message(3, 4, BEAT), vec![])]), Some(checks::TERMS_KEPT));
    assert_eq!(broken(&[step(FOLLOWS, message(3, 6, Refused), vec![])]), Some(checks::TERMS_KEPT));
    assert_eq!(
        broken(&[step(FOLLOWS, message(2, 5, BEAT), vec![])]),
        Some(checks::LEADER_ANSWERED)
    );
}

#[test]
fn only_a_transferee_sets_the_transfer_flag() {
    let asks = |transfer| sends(3, 6, Vote { log: (5, 9), transfer });
    let told = |outgoing| step(FOLLOWS, message(2, 5, TimeoutNow), outgoing);
    assert_eq!(broken(&[told(asks(true)), asks(true)]), None);
    assert_eq!(broken(&[told(asks(false))]), Some(checks::TRANSFER_VOTE));
    assert_eq!(broken(&[asks(true)]), Some(checks::TRANSFER_VOTE));
}

#[test]
fn a_leader_uses_its_followers_responses() {
    let append = |prev, last| sends(2, 5, Append { prev, last });
    let incoming = |word, outgoing| step(LEADS, message(2, 5, word), outgoing);
    assert_eq!(broken(&[incoming(Rejected(4), append(4, 6))]), None);
    assert_eq!(broken(&[incoming(Rejected(4), append(7, 9))]), Some(checks::CATCHES_UP));
    assert_eq!(broken(&[append(4, 6), incoming(Accepted(6), append(6, 9))]), None);
    assert_eq!(broken(&[append(4, 6), incoming(Accepted(6), vec![])]), Some(checks::CATCHES_UP));
    assert_eq!(broken(&[append(4, 9), sends(2, 5, TimeoutNow)]), Some(checks::MATCH_INDEX));
    assert_eq!(broken(&[vec![RaftEvent::Tick(LEADS); 2]]), Some(checks::HEARTBEATS));
}

#[test]
fn a_read_needs_a_round_that_began_later() {
    let request = (2, &b"a"[..]);
    let asked = || vec![RaftEvent::Asked(LEADS, request)];
    let confirms = |index| vec![RaftEvent::Confirms(LEADS, request, index)];
    let round = || sends(3, 5, Heartbeat { commit: 0, round: 1 });
    let answer = || step(LEADS, message(3, 5, HeartbeatAnswer(1)), vec![]);
    assert_eq!(broken(&[asked(), round(), answer(), confirms(3)]), None);
    assert_eq!(broken(&[asked(), round(), answer(), confirms(2)]), Some(checks::READS_CONFIRMED));
    assert_eq!(broken(&[round(), asked(), answer(), confirms(3)]), Some(checks::READS_CONFIRMED));
}

#[test]
fn a_term_is_promised_once() {
    let voted = || sends(3, 6, VoteGranted);
    assert_eq!(broken(&[voted(), voted(), sends(4, 7, PreVoteGranted)]), None);
    assert_eq!(broken(&[voted(), sends(4, 6, PreVoteGranted)]), Some(checks::TERM_TAKEN));
}

#[test]
fn a_leader_tracks_responsive_followers() {
    let answer = || step(LEADS, message(3, 5, HeartbeatAnswer(0)), vec![]);
    let ticks = |count| [RaftEvent::Tick(LEADS), sends(3, 5, BEAT)[0]].repeat(count);
    let chooses = || vec![RaftEvent::Chooses(LEADS, 3)];
    assert_eq!(broken(&[answer(), ticks(2), chooses()]), None);
    assert_eq!(broken(&[chooses()]), Some(checks::TRANSFEREE_ALIVE));
    let elected =
        vec![RaftEvent::Hears(RaftState { leader: 0, ..LEADS }, message(3, 5, VoteGranted))];
    assert_eq!(broken(&[elected, answer(), ticks(3)]), Some(checks::CHECK_QUORUM));
}

#[test]
fn an_added_voter_has_two_election_timeouts_to_respond() {
    let alone = RaftState { voters: &[1], ..LEADS };
    let grown = RaftState { voters: &[1, 2], heartbeat_ticks: 99, ..LEADS };
    let ticks = |count| [vec![RaftEvent::Tick(alone); 9], vec![RaftEvent::Tick(grown); count]];
    let limit = 2 * LEADS.election_ticks as usize;
    assert_eq!(broken(&ticks(limit)), None);
    assert_eq!(broken(&ticks(limit + 1)), Some(checks::CHECK_QUORUM));
}

#[test]
fn a_read_batch_uses_only_its_own_read_index() {
    let round = |name: &'static [u8]| vec![RaftEvent::BeginsReads, RaftEvent::Seeks(name)];
    assert_eq!(broken(&[round(b"a"), vec![RaftEvent::Seeks(b"b"), RaftEvent::Finds(b"a")]]), None);
    assert_eq!(
        broken(&[round(b"a"), round(b"b"), vec![RaftEvent::Finds(b"a")]]),
        Some(checks::READS_FRESH)
    );
}

#[test]
fn only_a_real_stall_is_counted() {
    let tick =
        |applied, idle_ticks| vec![RaftEvent::Tick(RaftState { applied, idle_ticks, ..FOLLOWS })];
    assert_eq!(broken(&[tick(1, 0), tick(1, 0), tick(2, 1)]), None);
    assert_eq!(broken(&[tick(1, 0), tick(2, 0), tick(2, 1)]), Some(checks::PROGRESS_SEEN));
}

#[test]
fn cases_need_their_preconditions_and_survive_restarts() {
    let mut run = Fixture::of::<ProtocolChecks>();
    let beat = step(FOLLOWS, message(2, 5, BEAT), sends(2, 5, HeartbeatAnswer(0)));
    let refuses = step(FOLLOWS, message(3, 5, Vote { log: (5, 9), transfer: false }), vec![]);
    let life = [sends(2, 5, VoteGranted), beat, vec![RaftEvent::Tick(FOLLOWS)], refuses].concat();
    for _ in 0..2 {
        assert!(run.raft(&life).is_empty());
        run.rules.starts(M1, &run.disks);
    }
    let cases: Vec<_> = run.rules.examined().into_iter().collect();
    assert_eq!(cases, [(checks::LEADER_ANSWERED, 2), (checks::TERM_TAKEN, 2)]);
}
