//! What an operator does while the cluster serves. Each act is right by itself, and struck by faults
//! as any other call.

use serde::{Deserialize, Serialize};

use super::Hinders;
use super::kind::{Family, Kind, Lasts, Meanwhile, Targets};
use super::{Fault, Group};
use crate::settings::Value;
use crate::time::{Draw, MILLISECOND, SECOND};

/// An act of an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum OperatorAct {
    /// A leader is told to hand its office to another member, as by `etcdctl move-leader`.
    MoveLeader,
    /// All history is compacted that no watcher of the judge still needs, as by `etcdctl compact --physical`.
    Compact,
    /// Members write their state anew, without the space that nothing needs, as by `etcdctl defrag`.
    Defragment,
    /// The alarm NOSPACE is raised, and disarmed after the duration: meanwhile no write may grow the store.
    AlarmNospace,
    /// The alarm CORRUPT is raised, and disarmed after the duration: meanwhile nobody writes.
    AlarmCorrupt,
    /// A snapshot is saved, as by `etcdctl snapshot save`, and looked at.
    SnapshotSave,
    /// A snapshot is saved and restored on a spare machine, which then serves it as a cluster of its own.
    SnapshotRestore,
    /// A machine is lost with its disk. Its member is removed, and another one is added in its place.
    ReplaceMember,
    /// A member that runs is removed. Once its process has ended, another member is added in its place.
    RetireMember,
    /// The cluster is told that a member moves to another port, and the member starts there. It moves once.
    MoveMember,
    /// A downgrade is enabled. Members go back to the earlier format one by one, and are upgraded after the duration.
    Downgrade,
}

/// The family.
pub(super) static FAMILY: Family = Family {
    name: "operator",
    kinds: &[
        &MOVE_LEADER,
        &COMPACT,
        &DEFRAGMENT,
        &ALARM_NOSPACE,
        &ALARM_CORRUPT,
        &SNAPSHOT_SAVE,
        &SNAPSHOT_RESTORE,
        &REPLACE_MEMBER,
        &RETIRE_MEMBER,
        &MOVE_MEMBER,
        &DOWNGRADE,
    ],
    parse: |json| serde_json::from_value(json).map(Fault::Operator),
};

static MOVE_LEADER: Kind = Kind {
    word: "move_leader",
    about: "The leader is told to hand its office to another member.",
    effect: "the leader said that it had done so",
    targets: Targets { needs_peers: true, ..Targets::RUNNING },
    usual_target: Group::Leader,
    lasts: Lasts::Instant,
    read: |_| Ok(OperatorAct::MoveLeader.into()),
    hinders: Hinders::GroupSlowed,
    ..Kind::USUAL
};

static COMPACT: Kind = Kind {
    word: "compact",
    about: "A member is told to compact all history that may go, and to answer once it is removed.",
    effect: "the member said that it had done so",
    lasts: Lasts::Instant,
    read: |_| Ok(OperatorAct::Compact.into()),
    hinders: Hinders::Nothing,
    ..Kind::USUAL
};

static DEFRAGMENT: Kind = Kind {
    word: "defragment",
    about: "Members are told to write their state anew, without the space that nothing needs.",
    effect: "a member said that it had done so",
    lasts: Lasts::Instant,
    read: |_| Ok(OperatorAct::Defragment.into()),
    hinders: Hinders::EachInTurn,
    ..Kind::USUAL
};

/// An alarm is raised and disarmed.
const ALARM: Kind = Kind {
    effect: "the alarm was raised",
    lasts: Lasts::Usually(Draw::between(200 * MILLISECOND, 3 * SECOND)),
    hinders: Hinders::Everybody,
    ..Kind::USUAL
};

static ALARM_NOSPACE: Kind = Kind {
    word: "alarm_nospace",
    about: "The alarm NOSPACE is raised and disarmed: meanwhile no write may grow the store.",
    read: |_| Ok(OperatorAct::AlarmNospace.into()),
    ..ALARM
};

static ALARM_CORRUPT: Kind = Kind {
    word: "alarm_corrupt",
    about: "The alarm CORRUPT is raised and disarmed: meanwhile nobody writes.",
    read: |_| Ok(OperatorAct::AlarmCorrupt.into()),
    ..ALARM
};

static SNAPSHOT_SAVE: Kind = Kind {
    word: "snapshot_save",
    about: "A snapshot of a member is saved, and held against what its clients read.",
    effect: "a whole snapshot came",
    lasts: Lasts::Instant,
    read: |_| Ok(OperatorAct::SnapshotSave.into()),
    hinders: Hinders::GroupSlowed,
    ..Kind::USUAL
};

static SNAPSHOT_RESTORE: Kind = Kind {
    word: "snapshot_restore",
    about: "A snapshot is restored on a spare machine, which loses power and then must serve the saved keys. A copy \
            in which a bit has rotted must be refused.",
    effect: "the spare machine answered",
    lasts: Lasts::Instant,
    read: |_| Ok(OperatorAct::SnapshotRestore.into()),
    hinders: Hinders::GroupSlowed,
    only_simulated: Some("the disk is the machine's own"),
    ..Kind::USUAL
};

/// Another member comes in the place of one.
const SUCCESSION: Kind = Kind {
    effect: "the new member started",
    targets: Targets { needs_peers: true, ..Targets::RUNNING },
    damages: true,
    meanwhile: Meanwhile::Down,
    lasts: Lasts::Usually(Draw::between(SECOND / 2, 5 * SECOND)),
    only_simulated: Some("the disk is the machine's own"),
    ..Kind::USUAL
};

static REPLACE_MEMBER: Kind = Kind {
    word: "replace_member",
    about: "A machine is lost with its disk. Its member is removed, and another one joins in its place.",
    read: |_| Ok(OperatorAct::ReplaceMember.into()),
    ..SUCCESSION
};

static RETIRE_MEMBER: Kind = Kind {
    word: "retire_member",
    about: "A member that runs is removed, and ends. Another one joins in its place with an empty disk.",
    read: |_| Ok(OperatorAct::RetireMember.into()),
    ..SUCCESSION
};

static MOVE_MEMBER: Kind = Kind {
    word: "move_member",
    about: "A member moves to another port, once: the cluster is told, and the member starts there.",
    effect: "the member served again",
    targets: Targets { needs_peers: true, ..Targets::RUNNING },
    meanwhile: Meanwhile::Down,
    lasts: Lasts::Usually(Draw::between(SECOND / 2, 5 * SECOND)),
    read: |_| Ok(OperatorAct::MoveMember.into()),
    only_simulated: Some("a proxy stands at the member's port"),
    ..Kind::USUAL
};

static DOWNGRADE: Kind = Kind {
    word: "downgrade",
    about: "A downgrade is enabled, once. Members restart one by one with the earlier format of the log. After the \
            duration they are upgraded one by one, and the downgrade is cancelled.",
    effect: "a member started with the earlier format",
    lasts: Lasts::Usually(Draw::between(SECOND, 5 * SECOND)),
    read: |_| Ok(OperatorAct::Downgrade.into()),
    // Each restart is excused by itself.
    hinders: Hinders::Nothing,
    only_simulated: Some("a run has one program"),
    ..Kind::USUAL
};

impl OperatorAct {
    /// Whether a member makes room for another one.
    pub fn changes_members(self) -> bool {
        matches!(self, OperatorAct::ReplaceMember | OperatorAct::RetireMember)
    }

    pub(super) fn kind(self) -> &'static Kind {
        match self {
            OperatorAct::MoveLeader => &MOVE_LEADER,
            OperatorAct::Compact => &COMPACT,
            OperatorAct::Defragment => &DEFRAGMENT,
            OperatorAct::AlarmNospace => &ALARM_NOSPACE,
            OperatorAct::AlarmCorrupt => &ALARM_CORRUPT,
            OperatorAct::SnapshotSave => &SNAPSHOT_SAVE,
            OperatorAct::SnapshotRestore => &SNAPSHOT_RESTORE,
            OperatorAct::ReplaceMember => &REPLACE_MEMBER,
            OperatorAct::RetireMember => &RETIRE_MEMBER,
            OperatorAct::MoveMember => &MOVE_MEMBER,
            OperatorAct::Downgrade => &DOWNGRADE,
        }
    }
}

impl<T: Value> From<OperatorAct> for Fault<T> {
    fn from(act: OperatorAct) -> Fault<T> {
        Fault::Operator(act)
    }
}
