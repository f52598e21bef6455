//! Randomized simulation of joint consensus. It tracks coverage, so that the test cannot pass vacuously.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};

use super::{Event, Run, Scenario, event};
use crate::consensus::testbed::run::MEMBERS;
use crate::consensus::tests::cluster::Setup;
use crate::consensus::{NodeId, Role, Term};

/// A joint consensus situation that at least one run must cover.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Coverage {
    Joint,
    NewLeader,
    OutgoingLeader,
    Restart,
    Snapshot,
    Retirement,
}

impl Run {
    /// Returns the joint consensus situations present after an event. `led` holds the terms already seen with a leader.
    fn covered_situations(
        &self,
        restarted: Option<NodeId>,
        led: &mut BTreeSet<Term>,
    ) -> Vec<Coverage> {
        let mut met = Vec::new();
        let snapshots =
            self.cluster.members.values().filter_map(|member| {
                member.writing.iter().find_map(|batch| batch.snapshot.as_ref())
            });
        met.extend(snapshots.filter(|mark| mark.membership.is_joint()).map(|_| Coverage::Snapshot));
        for (id, member) in &self.cluster.members {
            let (membership, leads) =
                (member.core.membership(), member.core.role() == Role::Leader);
            let is_new = leads && led.insert(member.core.status().term);
            let is_joint = member.is_up && membership.is_joint();
            let all = [
                (is_joint, Coverage::Joint),
                (is_joint && is_new, Coverage::NewLeader),
                (is_joint && leads && !membership.voters.contains(id), Coverage::OutgoingLeader),
                (is_joint && restarted == Some(*id), Coverage::Restart),
                (member.has_left_a_joint_membership(), Coverage::Retirement),
            ];
            met.extend(all.into_iter().filter(|(is, _)| *is).map(|(_, what)| what));
        }
        met
    }
}

fn story() -> impl Strategy<Value = Scenario> {
    let bytes = prop_oneof![Just(1_usize), Just(40), Just(1 << 20)];
    let setup = (1..5_u64, 1..4_usize, bytes, any::<u64>()).prop_map(
        |(voters, inflight_max, append_bytes_max, seed)| {
            let spares = MEMBERS - voters;
            Setup { voters, learners: 0, spares, append_bytes_max, inflight_max, seed }
        },
    );
    let id = || 0..MEMBERS;
    let event = prop_oneof![
        60 => event(MEMBERS),
        5 => any::<usize>().prop_map(Event::Replace),
        16 => prop::bool::weighted(0.2).prop_map(|compacts| Event::Round { compacts }),
        2 => id().prop_map(Event::Overthrow),
        2 => (id(), any::<bool>()).prop_map(|(id, flush)| Event::Crash { id, flush }),
        5 => id().prop_map(Event::Restart),
        5 => id().prop_map(Event::Compact),
        2 => (id(), id()).prop_map(|(from, to)| Event::Cut { from, to }),
    ];
    (setup, prop::collection::vec(event, 100..300))
}

/// Runs one simulation and returns the situations it covered.
fn play((setup, events): Scenario) -> BTreeSet<Coverage> {
    let mut run = Run::begin(&setup);
    let (mut met, mut led) = (BTreeSet::new(), BTreeSet::from([1]));
    for event in events {
        let is_restart = matches!(event, Event::Restart(_));
        let restarted = run.live_target(&event).filter(|_| is_restart);
        run.happen(event);
        met.extend(run.covered_situations(restarted, &mut led));
    }
    run.end();
    met
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn several_voters_change_at_once_whatever_happens() {
    let config = Config { failure_persistence: None, ..Config::default() };
    let (cases, runs) = (config.cases, RefCell::new(BTreeMap::<Coverage, u32>::new()));
    let outcome = TestRunner::new(config).run(&story(), |story| {
        for met in play(story) {
            *runs.borrow_mut().entry(met).or_default() += 1;
        }
        Ok(())
    });
    if let Err(failure) = outcome {
        panic!("{failure}");
    }
    let runs = runs.into_inner();
    println!("coverage over {cases} runs: {runs:?}");
    let in_joint =
        [Coverage::NewLeader, Coverage::OutgoingLeader, Coverage::Restart, Coverage::Snapshot];
    for wanted in [Coverage::Joint, Coverage::Retirement].into_iter().chain(in_joint) {
        assert!(runs.contains_key(&wanted), "none of {cases} runs covered {wanted:?}: {runs:?}");
    }
}
