//! The checks. `docs/design/recovery.md` states their bounds.

use expect_test::{Expect, expect};
use mettle_core::node::wait_reasons::Wait;
use stateright::{Checker, HasDiscoveries, Model, Property};

use super::incidents::Incident::{
    self, Add, AddLearner, CutOff, DamageState, DamageWal, EarlierRelease, FindDamagedState,
    FindDamagedWal, Force, Found, LoseState, LoseWal, Move, OldCopy, Remove, Restore, RestoreAll,
    Stop, StopAll, StrayAdd, Swap, Wipe,
};
use super::process::LONG;
use super::properties::{Assumption, Promise};
use super::rules::Rule;
use super::shapes::{Cluster, Shape, directories};
use super::{Action, Budget, CURABLE, Machine, Recovery, SAFE, World};

const INCIDENTS: [Incident; 22] = [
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
    Swap,
    Force,
    Restore,
    RestoreAll,
    Found,
    Add,
    AddLearner,
    Remove,
    Move,
    StrayAdd,
    EarlierRelease,
];

fn cluster(clusters: &[Cluster], incidents: &[Incident], left: Budget) -> Recovery {
    let beginnings = clusters.iter().map(|it| it.build(left)).collect();
    Recovery { beginnings, incidents: incidents.to_vec(), ..Recovery::default() }
}

/// The most actions in a story that a test looks for.
const DEPTH_MAX: usize = 12;

const fn budget(incidents: u8, crashes: u8, writes: u8) -> Budget {
    Budget { incidents, crashes, writes }
}

/// Explores every state. Fails with a story if a property does not hold, and if a goal is not reached.
fn check(what: &str, model: Recovery) {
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
fn find(model: Recovery, property: &'static str) -> (String, World) {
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
    check("one directory, sampled", one_directory(131, budget(0, 1, 0)));
}

#[test]
fn every_incident_alone_is_survived() {
    let shapes = [
        Shape::Unwritten,
        Shape::Sole,
        Shape::WithLearner,
        Shape::Pair,
        Shape::Three,
        Shape::Grown,
    ];
    check("one incident", cluster(&shapes.map(Cluster::new), &INCIDENTS, budget(1, 0, 0)));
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
    let mut goals =
        waits!(Cluster, IdMismatch, Witnesses, Joining, Log, OldCopy, State, Forked, Conflict);
    goals.extend(repairs());
    goals.push(reaches!("resumes", |it: &Machine| it.raft().is_some_and(|it| it.floor.is_some())));
    check("small clusters", Recovery { goals, ..cluster(&clusters, &INCIDENTS, budget(2, 1, 1)) });
}

#[test]
#[cfg(feature = "stateright")]
#[ignore = "slow: `cargo ci all` runs it"]
fn three_voters_survive_two_incidents_and_a_crash() {
    let founded = Cluster { is_compacted: false, ..Cluster::new(Shape::Three) };
    let model = cluster(&[founded, Cluster::new(Shape::Grown)], &INCIDENTS, budget(2, 1, 0));
    check("three voters", Recovery { goals: repairs().to_vec(), ..model });
}

#[test]
fn every_assumption_is_needed() {
    let cases: [(_, _, &[_], _); 6] = [
        (Assumption::SoleVoterIsDialled, Shape::Sole, &[Wipe], budget(1, 0, 0)),
        (Assumption::NoEmptyQuorum, Shape::Pair, &[Wipe], budget(2, 0, 0)),
        (Assumption::WitnessIsReachable, Shape::Pair, &[OldCopy], budget(2, 0, 0)),
        (Assumption::AddedMemberWasSeen, Shape::Pair, &[Wipe], budget(4, 0, 1)),
        (Assumption::ForcedOutMembersStop, Shape::WithLearner, &[Force, CutOff], budget(2, 0, 1)),
        (Assumption::ReplacedMembersStop, Shape::Grown, &[Restore], budget(1, 0, 1)),
    ];
    for (assumption, shape, incidents, left) in cases {
        let goal = Property::<Recovery>::sometimes("loses a write", |model, world| {
            world.ghost.failed == model.doubted
        });
        let mut model = cluster(&[Cluster::new(shape)], incidents, left);
        model.spares_others = shape == Shape::Grown;
        if assumption == Assumption::AddedMemberWasSeen {
            // Four incidents are too many to search, so the first two are given.
            let script = [
                (2, Action::Suffer(Add)),
                (1, Action::Suffer(CutOff)),
                (2, Action::Start),
                (2, Action::Poll(LONG)),
                (0, Action::Write),
            ];
            let mut run = model.run(&model.beginnings[0].1, false);
            script.into_iter().try_for_each(|(m, action)| run.act(m, action)).unwrap();
            model.beginnings = vec![(
                "m1 and m2 add m3. While m2 is cut off, m1 and m3 commit write 2".to_owned(),
                run.world,
            )];
        }
        let (story, world) = find(
            Recovery { goals: vec![goal], doubted: Some(assumption), ..model },
            "loses a write",
        );
        assert_eq!((world.ghost.failed, world.ghost.violated), (Some(assumption), None), "{story}");
        println!("{assumption:?}:\n{story}");
    }
}

/// Checks that the model is safe with the rule, and violates `promise` without it.
fn breaking(
    rule: Rule,
    shape: Cluster,
    incidents: &[Incident],
    promise: Promise,
    expected: Expect,
) {
    let model = cluster(&[shape], incidents, budget(incidents.len() as u8, 0, 0));
    let model = Recovery { spares_others: shape.shape == Shape::Grown, ..model };
    model.clone().checker().spawn_bfs().join().assert_properties();
    let (story, world) = find(Recovery { broken: Some(rule), ..model }, SAFE);
    assert_eq!(world.ghost.violated, Some(promise), "{story}");
    expected.assert_eq(&story);
}

#[test]
fn without_rule_1_a_written_directory_is_erased() {
    let (rule, cluster) = (Rule::WrittenDirectoriesKeepTheirIds, Cluster::new(Shape::Sole));
    breaking(
        rule,
        cluster,
        &[StrayAdd, Stop],
        Promise::LastCopyIsKept,
        expect![[r"
        1. m1 serves alone, with write 1.
        2. m4 runs another cluster, and adds the URL of m1 by mistake.
        3. m1 is stopped.
        4. m1 starts. m1 records the phase Erasing. m1 erases its store. This violates LastCopyIsKept. m1 erases its WAL. m1 erases its record. m1 takes part in Raft.
    "]],
    );
}

#[test]
fn without_rule_2_another_cluster_stops_a_member() {
    let (rule, cluster) = (Rule::OtherClustersAreIgnored, Cluster::new(Shape::Sole));
    breaking(
        rule,
        cluster,
        &[StrayAdd],
        Promise::OtherClustersHaveNoEffect,
        expect![[r"
        1. m1 serves alone, with write 1.
        2. m4 runs another cluster, and adds the URL of m1 by mistake. m1 records the phase Conflict. m1 exits: Contradicted. This violates OtherClustersHaveNoEffect.
    "]],
    );
}

#[test]
fn without_rule_3_a_restart_ends_a_conflict() {
    let (rule, cluster) = (Rule::ConflictsWaitForAnOperator, Cluster::new(Shape::WithLearner));
    breaking(
        rule,
        cluster,
        &[OldCopy, StopAll],
        Promise::ConflictLasts,
        expect![[r"
        1. m1 and its learner m2 serve, with write 1.
        2. m1 gets an old copy of its directory.
        3. m1 starts. m1 records the phase Conflict. m1 waits: Conflict.
        4. All members are stopped.
        5. m1 starts. m1 takes part in Raft. This violates ConflictLasts. m1 is elected. m1 lacks write 1.
    "]],
    );
}

#[test]
fn without_rule_4_a_force_splits_a_cluster() {
    let (rule, cluster) = (Rule::NoForceBesideALeader, Cluster::new(Shape::Grown));
    breaking(
        rule,
        cluster,
        &[OldCopy, Force],
        Promise::NoForceBesideALeader,
        expect![[r"
            1. m1 has added m2 and m3, and they serve, with write 1.
            2. m1 gets an old copy of its directory.
            3. m1 is stopped and given --force-new-cluster.
            4. m2 is elected.
            5. m1 starts. m1 applies the force. This violates NoForceBesideALeader. m1 takes part in Raft. m1 is elected.
        "]],
    );
}

#[test]
fn without_rule_5_a_repair_deletes_the_last_copy() {
    let (rule, cluster) = (Rule::UnreadFilesAreSetAside, Cluster::new(Shape::WithLearner));
    breaking(
        rule,
        cluster,
        &[OldCopy, DamageWal],
        Promise::LastCopyIsKept,
        expect![[r"
        1. m1 and its learner m2 serve, with write 1.
        2. m1 gets an old copy of its directory.
        3. m2 is stopped, and its WAL is damaged.
        4. m1 starts. m1 takes part in Raft. m1 is elected. m1 lacks write 1.
        5. m2 starts. m2 records the phase WalUnread. m2 exits: Restart.
        6. m2 starts. m2 waits: Log. m1 readmits m2. m2 records the phase SettingAside. m2 deletes its WAL. m2 deletes its store. This violates LastCopyIsKept. m2 records the phase Installing. m2 installs a peer's state. m2 starts its WAL after that state. m2 takes part in Raft.
    "]],
    );
}

#[test]
fn without_rule_6_a_member_gives_up_beside_its_cluster() {
    let (rule, cluster) = (Rule::OnlyPeersRuleOutARepair, Cluster::new(Shape::Grown));
    breaking(
        rule,
        cluster,
        &[OldCopy, LoseWal],
        Promise::NobodyGivesUpEarly,
        expect![[r"
        1. m1 has added m2 and m3, and they serve, with write 1.
        2. m1 gets an old copy of its directory.
        3. m1 loses its WAL.
        4. m2 is elected.
        5. m1 starts. m1 records the phase WalUnread. m1 exits: BeyondHelp. This violates NobodyGivesUpEarly.
    "]],
    );
}

#[test]
fn without_rule_7_existing_founds_a_cluster() {
    let (rule, cluster) =
        (Rule::ExistingNeverFounds, Cluster { joins: true, ..Cluster::new(Shape::Sole) });
    breaking(
        rule,
        cluster,
        &[Wipe],
        Promise::ExistingNeverFounds,
        expect![[r"
        1. m1 serves alone, with write 1. The flags say `existing`.
        2. m1 is wiped.
        3. m1 starts. m1 takes part in Raft. m1 is elected. This violates ExistingNeverFounds. m1 lacks write 1.
    "]],
    );
}
