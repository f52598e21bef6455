//! Each rule with a talk that keeps the rule and a talk that breaks it.

use mettle_scenarios::checks;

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
    applied: 3,
    idle_ticks: 0,
    voters: &[1, 2, 3, 4, 5],
    election_ticks: 2,
    heartbeat_ticks: 1,
};
const LEADS: Own<'static> = Own { leader: 1, ..FOLLOWS };
const BEAT: Word = Word::Heartbeat { commit: 0, round: 0 };

type Part = Vec<Talk<'static>>;

fn note(peer: u64, term: u64, word: Word) -> Note {
    Note { peer, term, word }
}

fn says(peer: u64, term: u64, word: Word) -> Part {
    vec![Talk::Says(Note { peer, term, word })]
}

/// A step that changes no term.
fn step(own: Own<'static>, heard: Note, said: Part) -> Part {
    [vec![Talk::Hears(own, heard)], said, vec![Talk::Acted(own.term)]].concat()
}

fn broken(parts: &[Part]) -> Option<&'static str> {
    let mut talks = Talks::default();
    parts.iter().flatten().find_map(|talk| talks.hear(Member::new(1), talk)).map(|(rule, _)| rule)
}

#[test]
fn a_leader_is_kept_for_an_election_timeout() {
    let beat = || step(FOLLOWS, note(2, 5, BEAT), says(2, 5, Word::HeartbeatAnswer(0)));
    let ticks = |count| vec![Talk::Tick(FOLLOWS); count];
    let grants =
        |log| step(FOLLOWS, note(3, 6, Word::PreVote(log)), says(3, 6, Word::PreVoteGranted));
    assert_eq!(broken(&[beat(), ticks(1), grants((5, 9))]), Some(checks::LEADER_KEPT));
    assert_eq!(broken(&[beat(), ticks(2), grants((5, 9))]), None);
    assert_eq!(broken(&[beat(), ticks(2), grants((5, 8))]), Some(checks::VOTES_EARNED));
    assert_eq!(
        broken(&[beat(), ticks(1), says(3, 6, Word::PreVote((5, 9)))]),
        Some(checks::LEADER_KEPT)
    );
}

#[test]
fn leaders_are_answered_in_any_term() {
    let answer = says(3, 5, Word::HeartbeatAnswer(0));
    assert_eq!(broken(&[step(FOLLOWS, note(3, 4, BEAT), answer)]), None);
    assert_eq!(broken(&[step(FOLLOWS, note(3, 4, BEAT), vec![])]), Some(checks::TERMS_KEPT));
    assert_eq!(
        broken(&[step(FOLLOWS, note(3, 6, Word::Refused), vec![])]),
        Some(checks::TERMS_KEPT)
    );
    assert_eq!(broken(&[step(FOLLOWS, note(2, 5, BEAT), vec![])]), Some(checks::LEADER_ANSWERED));
}

#[test]
fn only_an_heir_names_the_leader() {
    let asks = |transfer| says(3, 6, Word::Vote { log: (5, 9), transfer });
    let told = |said| step(FOLLOWS, note(2, 5, Word::TimeoutNow), said);
    assert_eq!(broken(&[told(asks(true)), asks(true)]), None);
    assert_eq!(broken(&[told(asks(false))]), Some(checks::TRANSFER_VOTE));
    assert_eq!(broken(&[asks(true)]), Some(checks::TRANSFER_VOTE));
}

#[test]
fn a_leader_goes_by_its_followers() {
    let append = |prev, last| says(2, 5, Word::Append { prev, last });
    let heard = |word, said| step(LEADS, note(2, 5, word), said);
    assert_eq!(broken(&[heard(Word::Rejected(4), append(4, 6))]), None);
    assert_eq!(broken(&[heard(Word::Rejected(4), append(7, 9))]), Some(checks::CATCHES_UP));
    assert_eq!(broken(&[append(4, 6), heard(Word::Accepted(6), append(6, 9))]), None);
    assert_eq!(broken(&[append(4, 6), heard(Word::Accepted(6), vec![])]), Some(checks::CATCHES_UP));
    assert_eq!(broken(&[append(4, 9), says(2, 5, Word::TimeoutNow)]), Some(checks::MATCH_INDEX));
    assert_eq!(broken(&[vec![Talk::Tick(LEADS); 2]]), Some(checks::HEARTBEATS));
}

#[test]
fn a_read_needs_a_round_that_began_later() {
    let question = (2, &b"a"[..]);
    let asked = || vec![Talk::Asked(LEADS, question)];
    let confirms = |index| vec![Talk::Confirms(LEADS, question, index)];
    let round = || says(3, 5, Word::Heartbeat { commit: 0, round: 1 });
    let answer = || step(LEADS, note(3, 5, Word::HeartbeatAnswer(1)), vec![]);
    assert_eq!(broken(&[asked(), round(), answer(), confirms(3)]), None);
    assert_eq!(broken(&[asked(), round(), answer(), confirms(2)]), Some(checks::READS_CONFIRMED));
    assert_eq!(broken(&[round(), asked(), answer(), confirms(3)]), Some(checks::READS_CONFIRMED));
}

#[test]
fn a_term_is_promised_once() {
    let voted = || says(3, 6, Word::VoteGranted);
    assert_eq!(broken(&[voted(), voted(), says(4, 7, Word::PreVoteGranted)]), None);
    assert_eq!(broken(&[voted(), says(4, 6, Word::PreVoteGranted)]), Some(checks::TERM_TAKEN));
}

#[test]
fn a_leader_knows_who_answers() {
    let answer = || step(LEADS, note(3, 5, Word::HeartbeatAnswer(0)), vec![]);
    let ticks = |count| [Talk::Tick(LEADS), says(3, 5, BEAT)[0]].repeat(count);
    let chooses = || vec![Talk::Chooses(LEADS, 3)];
    assert_eq!(broken(&[answer(), ticks(2), chooses()]), None);
    assert_eq!(broken(&[chooses()]), Some(checks::TRANSFEREE_ALIVE));
    assert_eq!(broken(&[answer(), ticks(3)]), Some(checks::CHECK_QUORUM));
}

#[test]
fn a_round_of_reads_takes_only_its_own_answers() {
    let round = |name: &'static [u8]| vec![Talk::BeginsReads, Talk::Seeks(name)];
    assert_eq!(broken(&[round(b"a"), vec![Talk::Seeks(b"b"), Talk::Finds(b"a")]]), None);
    assert_eq!(
        broken(&[round(b"a"), round(b"b"), vec![Talk::Finds(b"a")]]),
        Some(checks::READS_FRESH)
    );
}

#[test]
fn only_a_standstill_is_counted() {
    let tick = |applied, idle_ticks| vec![Talk::Tick(Own { applied, idle_ticks, ..FOLLOWS })];
    assert_eq!(broken(&[tick(1, 0), tick(1, 0), tick(2, 1)]), None);
    assert_eq!(broken(&[tick(1, 0), tick(2, 0), tick(2, 1)]), Some(checks::PROGRESS_SEEN));
}

#[test]
fn cases_are_counted_behind_the_guards_and_over_restarts() {
    let (m1, mut talks) = (Member::new(1), Talks::default());
    let beat = step(FOLLOWS, note(2, 5, BEAT), says(2, 5, Word::HeartbeatAnswer(0)));
    let refuses = step(FOLLOWS, note(3, 5, Word::Vote { log: (5, 9), transfer: false }), vec![]);
    let life = [says(2, 5, Word::VoteGranted), beat, vec![Talk::Tick(FOLLOWS)], refuses].concat();
    for _ in 0..2 {
        assert_eq!(life.iter().find_map(|talk| talks.hear(m1, talk)), None);
        talks.starts(m1);
    }
    let cases: Vec<_> = talks.cases.counts().collect();
    assert_eq!(cases, [(checks::LEADER_ANSWERED, 2), (checks::TERM_TAKEN, 2)]);
}
