//! Each rule with a talk that keeps the rule and a talk that breaks it.

use super::leading::{BEATS, CATCHES_UP, GOES_BY_ANSWERS, READS_CONFIRMED};
use super::voting::{HEIR_KNOWN, LEADER_KEPT, VOTES_EARNED};
use super::*;

const FOLLOWS: Own<'static> = Own {
    id: 1,
    term: 5,
    leader: 2,
    first: 1,
    last: 9,
    last_term: 5,
    durable: 9,
    commit: 3,
    voters: &[1, 2, 3, 4, 5],
    election_ticks: 2,
    heartbeat_ticks: 1,
};
const LEADS: Own<'static> = Own { leader: 1, ..FOLLOWS };
const BEAT: Word = Word::Heartbeat { commit: 0, round: 0 };

type Part = Vec<Talk<'static>>;

fn says(peer: u64, term: u64, word: Word) -> Part {
    vec![Talk::Says(Note { peer, term, word })]
}

/// A step that changes no term.
fn step(own: Own<'static>, (peer, term, word): (u64, u64, Word), said: Part) -> Part {
    [vec![Talk::Hears(own, Note { peer, term, word })], said, vec![Talk::Acted(own.term)]].concat()
}

fn broken(parts: &[Part]) -> Option<&'static str> {
    let mut talks = Talks::default();
    parts.iter().flatten().find_map(|talk| talks.hear(Member::new(1), talk)).map(|(rule, _)| rule)
}

#[test]
fn a_leader_is_kept_for_an_election_timeout() {
    let beat = || step(FOLLOWS, (2, 5, BEAT), says(2, 5, Word::HeartbeatAnswer(0)));
    let ticks = |count| vec![Talk::Tick(FOLLOWS); count];
    let grants = |log| step(FOLLOWS, (3, 6, Word::PreVote(log)), says(3, 6, Word::PreVoteGranted));
    assert_eq!(broken(&[beat(), ticks(1), grants((5, 9))]), Some(LEADER_KEPT));
    assert_eq!(broken(&[beat(), ticks(2), grants((5, 9))]), None);
    assert_eq!(broken(&[beat(), ticks(2), grants((5, 8))]), Some(VOTES_EARNED));
    assert_eq!(broken(&[beat(), ticks(1), says(3, 6, Word::PreVote((5, 9)))]), Some(LEADER_KEPT));
}

#[test]
fn leaders_are_answered_in_any_term() {
    let answer = says(3, 5, Word::HeartbeatAnswer(0));
    assert_eq!(broken(&[step(FOLLOWS, (3, 4, BEAT), answer)]), None);
    assert_eq!(broken(&[step(FOLLOWS, (3, 4, BEAT), vec![])]), Some(TERMS_KEPT));
    assert_eq!(broken(&[step(FOLLOWS, (3, 6, Word::Refused), vec![])]), Some(TERMS_KEPT));
    assert_eq!(broken(&[step(FOLLOWS, (2, 5, BEAT), vec![])]), Some(LEADER_ANSWERED));
}

#[test]
fn only_an_heir_names_the_leader() {
    let asks = |transfer| says(3, 6, Word::Vote { log: (5, 9), transfer });
    let told = |said| step(FOLLOWS, (2, 5, Word::TimeoutNow), said);
    assert_eq!(broken(&[told(asks(true)), asks(true)]), None);
    assert_eq!(broken(&[told(asks(false))]), Some(HEIR_KNOWN));
    assert_eq!(broken(&[asks(true)]), Some(HEIR_KNOWN));
}

#[test]
fn a_leader_goes_by_its_followers() {
    let append = |prev, last| says(2, 5, Word::Append { prev, last });
    let heard = |word, said| step(LEADS, (2, 5, word), said);
    assert_eq!(broken(&[heard(Word::Rejected(4), append(4, 6))]), None);
    assert_eq!(broken(&[heard(Word::Rejected(4), append(7, 9))]), Some(CATCHES_UP));
    assert_eq!(broken(&[append(4, 6), heard(Word::Accepted(6), append(6, 9))]), None);
    assert_eq!(broken(&[append(4, 6), heard(Word::Accepted(6), vec![])]), Some(CATCHES_UP));
    assert_eq!(broken(&[append(4, 9), says(2, 5, Word::TimeoutNow)]), Some(GOES_BY_ANSWERS));
    assert_eq!(broken(&[vec![Talk::Tick(LEADS); 2]]), Some(BEATS));
}

#[test]
fn a_read_needs_a_round_that_began_later() {
    let question = (2, &b"a"[..]);
    let asked = || vec![Talk::Asked(LEADS, question)];
    let confirms = |index| vec![Talk::Confirms(LEADS, question, index)];
    let round = || says(3, 5, Word::Heartbeat { commit: 0, round: 1 });
    let answer = || step(LEADS, (3, 5, Word::HeartbeatAnswer(1)), vec![]);
    assert_eq!(broken(&[asked(), round(), answer(), confirms(3)]), None);
    assert_eq!(broken(&[asked(), round(), answer(), confirms(2)]), Some(READS_CONFIRMED));
    assert_eq!(broken(&[round(), asked(), answer(), confirms(3)]), Some(READS_CONFIRMED));
}
