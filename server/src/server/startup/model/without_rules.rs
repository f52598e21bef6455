//! Shows that each rule of `docs/design/recovery.md` is needed: without it, the model finds a counterexample.

use expect_test::{Expect, expect};
use stateright::{Checker, Model};

use super::Action::{self, Start, Suffer, Write};
use super::incidents::Incident::{
    self, AddAgain, CutOff, DamageWal, FileCopy, Force, ForceAll, LoseWal, OldCopy, RestoreAlone,
    Reuse, Stop, StopAll, StrayAdd, Wipe,
};
use super::properties::Promise;
use super::rules::Rule;
use super::shapes::{Cluster, Shape};
use super::tests::{budget, cluster, find};
use super::{Budget, CURABLE, Recovery, Run, SAFE, World, tell};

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

/// Checks that the promise holds after `script`, whatever follows within the budget, and is violated without the rule.
fn breaking_after(
    rule: Rule,
    (shape, script): (Shape, &[(usize, Action)]),
    (incidents, left): (&[Incident], Budget),
    promise: Promise,
    expected: Expect,
) {
    let model = |broken| {
        let (who, world) = Cluster::new(shape).build(budget(9, 0, 1));
        let mut run = Run { world, broken, story: Some(vec![who]), ..Run::default() };
        for &(m, action) in script {
            run.act(m, action).expect("the action is possible");
        }
        let beginning = (tell(&run.story.unwrap_or_default()), World { left, ..run.world });
        let checks_remedies = promise == Promise::WaitsHaveARemedy;
        Recovery {
            beginnings: vec![beginning],
            incidents: incidents.to_vec(),
            broken,
            checks_remedies,
            ..Recovery::default()
        }
    };
    model(None).checker().spawn_bfs().join().assert_properties();
    let (story, _) = find(model(Some(rule)), CURABLE);
    assert!(story.contains(&format!("This violates {promise:?}")), "{story}");
    expected.assert_eq(&story);
}

/// m1 gets the flag by mistake and is refused, while the others acknowledge a write.
const FORCED_BY_MISTAKE: [(usize, Action); 3] = [(0, Suffer(Force)), (0, Start), (1, Write)];

#[test]
fn without_a_look_at_the_peers_writes_a_refused_force_applies_later() {
    breaking_after(
        Rule::NoForceBesideNewerWrites,
        (Shape::Three, &FORCED_BY_MISTAKE),
        (&[Stop], budget(1, 0, 0)),
        Promise::ForceKeepsReachableWrites,
        expect![[r"
            1. m1, m2 and m3 serve, with write 1. m1 is stopped and given --force-new-cluster. m1 starts. m1 exits: NotForced. m2 acknowledges write 2.
            2. m3 is stopped.
            3. m1 starts. m1 applies the force. This violates ForceKeepsReachableWrites. m1 takes part in Raft. m1 is elected. m2 is rejected: Removed. m2 records the phase Removed. m2 exits: Fail.
        "]],
    );
}

#[test]
fn without_a_record_a_refused_force_applies_after_an_outage() {
    breaking_after(
        Rule::RefusedForceIsSpent,
        (
            Shape::Three,
            &[&FORCED_BY_MISTAKE[..], &[(0, Suffer(StopAll)), (1, Suffer(CutOff))]].concat(),
        ),
        (&[], budget(0, 0, 0)),
        Promise::ForceKeepsReachableWrites,
        expect![[r"
            1. m1, m2 and m3 serve, with write 1. m1 is stopped and given --force-new-cluster. m1 starts. m1 exits: NotForced. m2 acknowledges write 2. All members are stopped. m2 is cut off.
            2. m1 starts. m1 applies the force. This violates ForceKeepsReachableWrites. m1 takes part in Raft. m1 is elected.
        "]],
    );
}

#[test]
fn without_a_look_at_the_flags_a_new_member_joins_an_old_cluster() {
    breaking_after(
        Rule::FlagsNameTheCluster,
        (Shape::Three, &[(2, Suffer(Reuse))]),
        (&[], budget(0, 0, 0)),
        Promise::NewClusterIsSeparate,
        expect![[r"
            1. m1, m2 and m3 serve, with write 1. m3 is wiped, and its flags now name a new cluster with m4.
            2. m4 starts.
            3. m3 starts. m3 records the phase Wiped. m3 exits: Wiped.
            4. m3 starts. m3 waits: Wiped. m2 readmits m3. m3 records the phase Installing. m3 installs a peer's state. m3 starts its WAL after that state. m3 takes part in Raft. This violates NewClusterIsSeparate.
        "]],
    );
}

#[test]
fn without_a_look_at_the_peers_flag_two_forces_apply() {
    breaking_after(
        Rule::NoForceBesideAForce,
        (Shape::Pair, &[(0, Suffer(ForceAll))]),
        (&[], Budget { pauses: 1, ..budget(0, 0, 0) }),
        Promise::OneForceAtATime,
        expect![[r"
            1. m1 and m2 serve, with write 1. m1 is stopped and given --force-new-cluster. m2 is stopped and given --force-new-cluster.
            2. m2 starts. m2 is slow.
            3. m1 starts. m1 applies the force. m1 takes part in Raft. m1 is elected.
            4. m2 asks again. m2 applies the force. This violates OneForceAtATime. m2 takes part in Raft. m2 is elected.
        "]],
    );
}

#[test]
fn without_a_wait_for_callers_an_empty_quorum_forms_beside_a_learner() {
    breaking_after(
        Rule::EmptyQuorumWaitsForCallers,
        (Shape::PairWithLearner, &[(0, Suffer(Wipe)), (1, Suffer(Wipe))]),
        (&[], budget(0, 0, 0)),
        Promise::LeadersHaveAllWrites,
        expect![[r"
            1. m1, m2 and their learner m3 serve, with write 1. m1 is wiped. m2 is wiped.
            2. m2 starts.
            3. m1 starts. m1 takes part in Raft.
            4. m2 asks again. m2 takes part in Raft.
            5. m1 is elected. m1 lacks write 1. This violates LeadersHaveAllWrites. m3 is rejected: Forked. m3 records the phase Forked. m3 exits: Restart.
        "]],
    );
}

#[test]
fn without_all_founders_an_empty_majority_founds_the_cluster_again() {
    breaking_after(
        Rule::AllFoundersAnswer,
        (Shape::Three, &[(0, Suffer(Wipe)), (1, Suffer(Wipe)), (2, Suffer(Stop))]),
        (&[], budget(0, 0, 0)),
        Promise::LeadersHaveAllWrites,
        expect![[r"
            1. m1, m2 and m3 serve, with write 1. m1 is wiped. m2 is wiped. m3 is stopped.
            2. m2 starts.
            3. m1 starts. m1 takes part in Raft.
            4. m2 asks again. m2 takes part in Raft.
            5. m1 is elected. m1 lacks write 1. This violates LeadersHaveAllWrites.
        "]],
    );
}

#[test]
fn without_the_birth_stamp_a_copied_directory_loses_a_write() {
    let (rule, cluster) = (Rule::CopiesAreOld, Cluster::new(Shape::Sole));
    breaking(
        rule,
        cluster,
        &[FileCopy],
        Promise::LeadersHaveAllWrites,
        expect![[r"
        1. m1 serves alone, with write 1.
        2. m1 gets an old copy of its directory.
        3. m1 starts. m1 takes part in Raft. m1 is elected. m1 lacks write 1. This violates LeadersHaveAllWrites.
    "]],
    );
}

/// m2 has learnt of its wipe. Then m1 is restored alone, and adds m2 without emptying its directory.
const WIPED_BEFORE_A_RESTORE: [(usize, Action); 5] =
    [(1, Suffer(Wipe)), (1, Start), (0, Suffer(RestoreAlone)), (0, Start), (1, Suffer(AddAgain))];

#[test]
fn without_a_new_lookup_a_wiped_member_never_joins_a_restored_cluster() {
    breaking_after(
        Rule::WipedMemberLooksUpItsIds,
        (Shape::Pair, &WIPED_BEFORE_A_RESTORE),
        (&[], budget(0, 0, 0)),
        Promise::WaitsHaveARemedy,
        expect![[r"
            1. m1 and m2 serve, with write 1. m2 is wiped. m2 starts. m2 records the phase Wiped. m2 exits: Wiped. All members are stopped. m1 is restored from a snapshot. m1 starts. m1 takes part in Raft. m1 is elected. m2 is added as a voter.
            2. The message Leader of m1 has the remedy PeersAreDown. m2 starts. m2 waits: Wiped. This violates WaitsHaveARemedy.
        "]],
    );
}

#[test]
fn without_the_leaders_guard_a_restored_cluster_readmits_a_stranger() {
    breaking_after(
        Rule::OnlyMembersRejoin,
        (Shape::WithLearner, &WIPED_BEFORE_A_RESTORE[..4]),
        (&[], budget(0, 0, 0)),
        Promise::OnlyMembersRejoin,
        expect![[r"
            1. m1 and its learner m2 serve, with write 1. m2 is wiped. m2 starts. m2 records the phase Wiped. m2 exits: Wiped. All members are stopped. m1 is restored from a snapshot. m1 starts. m1 takes part in Raft. m1 is elected.
            2. m2 starts. m2 waits: Wiped. m1 readmits m2. This violates OnlyMembersRejoin. m2 records the phase Installing. m2 installs a peer's state. m2 starts its WAL after that state. m2 takes part in Raft. m1 records the phase Conflict. m1 exits: Contradicted.
        "]],
    );
}
