//! Randomized simulation of a cluster of Raft cores, with safety checked after every event.
//!
//! Messages are dropped, duplicated and reordered, disks are slow, and members lose power with writes in flight. At the
//! end all faults are healed, and the cluster must converge and make progress. `joint` adds joint consensus changes.

mod joint;

use proptest::prelude::*;

use super::cluster::Setup;
use crate::consensus::testbed::Case;
use crate::consensus::testbed::run::{Event, Run};

fn event(members: u64) -> impl Strategy<Value = Event> {
    let id = || 0..members;
    prop_oneof![
        6 => (id(), 1..12_u8).prop_map(|(id, ticks)| Event::Tick { id, ticks }),
        20 => id().prop_map(Event::Ready),
        10 => id().prop_map(Event::Persist),
        40 => any::<usize>().prop_map(Event::Deliver),
        3 => any::<usize>().prop_map(Event::Double),
        3 => any::<usize>().prop_map(Event::Drop),
        8 => id().prop_map(Event::Propose),
        5 => id().prop_map(Event::Read),
        2 => id().prop_map(Event::Campaign),
        2 => id().prop_map(Event::Overthrow),
        1 => (id(), any::<bool>()).prop_map(|(id, flush)| Event::Crash { id, flush }),
        2 => id().prop_map(Event::Restart),
        1 => id().prop_map(Event::Compact),
        1 => (id(), id()).prop_map(|(at, id)| Event::Unreachable { at, id }),
        3 => (id(), any::<usize>()).prop_map(|(id, pick)| Event::Change { id, pick }),
        1 => (id(), id()).prop_map(|(from, to)| Event::Cut { from, to }),
        2 => Just(Event::Heal),
        2 => Just(Event::Stabilize),
    ]
}

/// Input of one simulation: the cluster configuration and the sequence of events.
type Scenario = (Setup, Vec<Event>);

pub(super) fn story() -> impl Strategy<Value = Scenario> {
    let setup = (
        prop_oneof![Just(1_u64), Just(3), Just(3), Just(5)],
        1..4_usize,
        prop_oneof![Just(1_usize), Just(40), Just(1 << 20)],
        any::<u64>(),
        0..4_u64,
    )
        .prop_map(|(voters, inflight_max, append_bytes_max, seed, spares)| Setup {
            voters,
            learners: 0,
            spares,
            inflight_max,
            append_bytes_max,
            seed,
        });
    (setup, prop::collection::vec(event(5), 0..600))
}

/// Runs one simulation. Panics on a safety violation or if the healed cluster does not converge.
pub(super) fn play(story: Scenario) {
    let (setup, events) = story;
    let mut run = Run::begin(&setup);
    for event in events {
        run.happen(event);
    }
    run.end();
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(56))]

    #[test]
    fn safety_holds_and_a_healed_cluster_converges(story in story()) {
        play(story);
    }
}

/// Regression test: the leader promotes a learner, then loses power while an entry is durable only on the new voter.
#[test]
fn a_voter_unaware_of_its_promotion_does_not_block_elections() {
    let setup = Setup {
        voters: 1,
        learners: 0,
        spares: 1,
        append_bytes_max: 1 << 20,
        inflight_max: 3,
        seed: 0,
    };
    let change = |pick| Event::Change { id: 0, pick };
    let events = vec![
        change(1),
        Event::Stabilize,
        change(2),
        Event::Ready(0),
        Event::Propose(0),
        Event::Persist(0),
        Event::Deliver(0),
        Event::Ready(0),
        change(0),
        Event::Deliver(0),
        Event::Ready(0),
        Event::Persist(0),
        Event::Crash { id: 0, flush: false },
        Event::Deliver(11_383_798),
        Event::Ready(1),
        Event::Persist(1),
    ];
    play((setup, events));
}

/// Two of five disks are stalled and the others are slow, so both rivals need the pre-vote of the same voter.
#[test]
fn rivals_that_wait_for_one_slow_voter_do_not_split_every_vote() {
    let case = Case::draw(670_879_972_514_363_897);
    assert!(case.to_string().contains("[(0, DiskStalled), (4, DiskStalled)], sync_ticks: 25"));
    case.play();
}

#[test]
fn drawn_cases_pass() {
    for seed in 0..40 {
        Case::draw(seed).play();
    }
}
