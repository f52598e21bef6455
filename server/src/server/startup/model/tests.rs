//! The checks. `docs/design/recovery.md` states their bounds.

use mettle_core::node::wait_reasons::Wait;
use stateright::{Checker, HasDiscoveries, Model, Property};

use super::incidents::Incident::{
    self, Add, AddAgain, AddLearner, ChangeKind, CutOff, DamageState, DamageWal, EarlierRelease,
    FileCopy, FindDamagedState, FindDamagedWal, Force, ForceAll, Found, LoseState, LoseWal, Move,
    OldCopy, Remove, Restore, RestoreAll, RestoreAlone, Reuse, Stop, StopAll, StrayAdd, Swap, Wipe,
};
use super::properties::Assumption;
use super::shapes::{Cluster, Shape, directories};
use super::{Budget, CURABLE, Machine, Recovery, SAFE, World};

const INCIDENTS: [Incident; 28] = [
    Stop,
    StopAll,
    CutOff,
    Wipe,
    LoseWal,
    DamageWal,
    LoseState,
    DamageState,
    FindDamagedWal,
    FindDamagedState,
    OldCopy,
    FileCopy,
    Swap,
    Force,
    ForceAll,
    ChangeKind,
    Restore,
    RestoreAll,
    RestoreAlone,
    Found,
    Add,
    AddLearner,
    AddAgain,
    Remove,
    Move,
    StrayAdd,
    Reuse,
    EarlierRelease,
];

pub(super) fn cluster(clusters: &[Cluster], incidents: &[Incident], left: Budget) -> Recovery {
    let beginnings = clusters.iter().map(|it| it.build(left)).collect();
    Recovery { beginnings, incidents: incidents.to_vec(), ..Recovery::default() }
}

/// The most actions in a story that a test looks for.
const DEPTH_MAX: usize = 12;

pub(super) const fn budget(incidents: u8, crashes: u8, writes: u8) -> Budget {
    Budget { incidents, crashes, writes, pauses: 0 }
}

/// Explores every state. Fails with a story if a property does not hold, and if a goal is not reached.
pub(super) fn check(what: &str, model: Recovery) {
    let checker = Recovery { checks_remedies: true, ..model }
        .checker()
        .finish_when(HasDiscoveries::AnyFailures)
        .spawn_bfs()
        .join();
    for property in [SAFE, CURABLE] {
        if let Some(path) = checker.discovery(property) {
            panic!(
                "it is not true that {property}:\n{}",
                checker.model().story(&path.into_states())
            );
        }
    }
    checker.assert_properties();
    println!("{what}: {} states", checker.unique_state_count());
}

/// Returns the shortest way to a state that `property` picks out, and that state.
pub(super) fn find(model: Recovery, property: &'static str) -> (String, World) {
    // The checker reports the last way that it has found, so deepen the search step by step.
    let path = (2..DEPTH_MAX).find_map(|depth| {
        let checker = model.clone().checker().target_max_depth(depth).spawn_bfs().join();
        checker.discovery(SAFE).or_else(|| checker.discovery(property))
    });
    let worlds = path.expect("some run gets there").into_states();
    (model.story(&worlds), World::clone(worlds.last().unwrap()))
}

/// A goal: some machine gets into such a state.
macro_rules! reaches {
    ($name:expr, $condition:expr) => {
        Property::<Recovery>::sometimes($name, |_, world| world.machines.iter().any($condition))
    };
}

macro_rules! waits {
    ($($reason:ident),*) => {
        vec![$(reaches!(stringify!($reason), |it: &Machine| matches!(it.reason(), Some(Wait::$reason { .. })))),*]
    };
}

fn repairs() -> [Property<Recovery>; 3] {
    [
        reaches!("rejoins", |it: &Machine| it.serves() && it.wal().boot.disks_lost() > 0),
        reaches!("sets files aside", |it: &Machine| it.serves() && !it.disk.set_aside.is_empty()),
        reaches!("is forced", |it: &Machine| it.serves()
            && it.log().history.lineage.tenures.iter().any(|it| it.is_forced)),
    ]
}

fn one_directory(stride: usize, left: Budget) -> Recovery {
    let mut goals = waits!(Log, OldCopy, State, Conflict, SetAsideFull);
    goals.extend(repairs());
    let beginnings = directories(stride, left);
    Recovery {
        beginnings,
        incidents: vec![EarlierRelease],
        is_one_directory: true,
        goals,
        ..Recovery::default()
    }
}

/// The stride is a prime, so the sample mixes all dimensions.
#[test]
fn a_sample_of_directories_is_safe_at_every_crash() {
    check("one directory, sampled", one_directory(1303, budget(0, 1, 0)));
}

#[test]
fn every_incident_alone_is_survived() {
    // The slow tests have the other shapes.
    let shapes = [Shape::Sole, Shape::WithLearner, Shape::WithArbiter];
    check("one incident", cluster(&shapes.map(Cluster::new), &INCIDENTS, budget(1, 0, 0)));
}

#[test]
fn a_copy_can_be_forced_after_a_refused_force() {
    let clusters = [Cluster::new(Shape::WithLearner)];
    check("a forced copy", cluster(&clusters, &[FileCopy, Force], budget(2, 0, 0)));
}

#[test]
fn a_rollback_after_a_crash_is_safe() {
    let incidents = [EarlierRelease, DamageWal];
    let model = cluster(&[Cluster::new(Shape::Three)], &incidents, budget(2, 1, 0));
    check("rollback", Recovery { is_one_directory: true, goals: repairs()[..2].to_vec(), ..model });
}

#[test]
#[cfg(feature = "stateright")]
#[ignore = "slow: `cargo ci all` runs it"]
fn more_directories_are_safe_at_every_crash() {
    check("one directory", one_directory(11, budget(0, 1, 0)));
}

#[test]
#[cfg(feature = "stateright")]
#[ignore = "slow: `cargo ci all` runs it"]
fn small_clusters_survive_two_incidents_a_crash_and_a_write() {
    let sole = Cluster::new(Shape::Sole);
    let clusters = [
        Cluster::new(Shape::Unwritten),
        Cluster { is_compacted: false, ..sole },
        Cluster { joins: true, ..sole },
        Cluster::new(Shape::WithLearner),
        Cluster::new(Shape::Pair),
    ];
    let mut goals = waits!(
        Cluster, IdMismatch, Witnesses, Joining, Wiped, Log, OldCopy, State, Forked, Conflict
    );
    goals.extend(repairs());
    goals.push(reaches!("resumes", |it: &Machine| it.raft().is_some_and(|it| it.floor.is_some())));
    check("small clusters", Recovery { goals, ..cluster(&clusters, &INCIDENTS, budget(2, 1, 1)) });
}

#[test]
#[cfg(feature = "stateright")]
#[ignore = "slow: `cargo ci all` runs it"]
fn three_voters_survive_two_incidents_and_a_crash() {
    check("three voters, a crash", three_voters(budget(2, 1, 0)));
}

#[test]
#[cfg(feature = "stateright")]
#[ignore = "slow: `cargo ci all` runs it"]
fn three_voters_survive_two_incidents_and_a_write() {
    check("three voters, a write", three_voters(budget(2, 0, 1)));
}

#[cfg(feature = "stateright")]
fn three_voters(left: Budget) -> Recovery {
    let founded = Cluster { is_compacted: false, ..Cluster::new(Shape::Three) };
    let model = cluster(&[founded, Cluster::new(Shape::Grown)], &INCIDENTS, left);
    Recovery { goals: repairs().to_vec(), ..model }
}

#[test]
#[cfg(feature = "stateright")]
#[ignore = "slow: `cargo ci all` runs it"]
fn an_arbiter_and_a_learner_survive_two_incidents_and_a_write() {
    let clusters = [Shape::WithArbiter, Shape::PairWithLearner].map(Cluster::new);
    check("an arbiter or a learner", cluster(&clusters, &INCIDENTS, budget(2, 0, 1)));
}

#[test]
#[cfg(feature = "stateright")]
#[ignore = "slow: `cargo ci all` runs it"]
fn members_that_decide_at_the_same_time_are_safe() {
    let clusters = [Shape::Pair, Shape::PairWithLearner, Shape::Three].map(Cluster::new);
    let incidents = [Stop, Wipe, OldCopy, Force, ForceAll, Reuse];
    check(
        "at the same time",
        cluster(&clusters, &incidents, Budget { pauses: 1, ..budget(2, 0, 1) }),
    );
}

#[test]
#[cfg(feature = "stateright")]
#[ignore = "slow: `cargo ci all` runs it"]
fn a_replaced_cluster_takes_its_former_members_back() {
    let clusters = [Shape::WithLearner, Shape::Pair, Shape::Three].map(Cluster::new);
    let incidents = [Wipe, LoseWal, Force, RestoreAlone, AddAgain];
    check("replaced clusters", cluster(&clusters, &incidents, budget(3, 0, 0)));
}

#[test]
fn every_assumption_is_needed() {
    let cases: [(_, _, &[_], _); 5] = [
        (Assumption::SoleVoterIsDialled, Shape::Sole, &[Wipe], budget(1, 0, 0)),
        (Assumption::NotAllFoundersAreEmpty, Shape::Pair, &[Wipe], budget(2, 0, 0)),
        (Assumption::WitnessIsReachable, Shape::Pair, &[OldCopy], budget(2, 0, 0)),
        (Assumption::ForcedOutMembersStop, Shape::WithLearner, &[Force, CutOff], budget(2, 0, 1)),
        (Assumption::ReplacedMembersStop, Shape::Grown, &[Restore], budget(1, 0, 1)),
    ];
    for (assumption, shape, incidents, left) in cases {
        let goal = Property::<Recovery>::sometimes("loses a write", |model, world| {
            world.ghost.failed == model.doubted
        });
        let mut model = cluster(&[Cluster::new(shape)], incidents, left);
        model.spares_others = shape == Shape::Grown;
        let (story, world) = find(
            Recovery { goals: vec![goal], doubted: Some(assumption), ..model },
            "loses a write",
        );
        assert_eq!((world.ghost.failed, world.ghost.violated), (Some(assumption), None), "{story}");
        println!("{assumption:?}:\n{story}");
    }
}
