//! Routine operator actions on a running cluster. Each is a valid operation, and other faults affect it like any other
//! call.

use crate::kinds::{ANY_RUNNING, Need, Requirement, shipped};
use serde::{Deserialize, Serialize};

use super::FaultImpact;
use super::kind::{Family, Kind, Lasts, ProcessState, Targets};
use super::{Fault, Group};
use crate::settings::Value;
use crate::time::{Draw, MILLISECOND, SECOND};

/// A routine operator action.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum OperatorAction {
    /// Transfers leadership to another member, like `etcdctl move-leader`.
    MoveLeader,
    /// Compacts all history that the checker's watchers no longer need, like `etcdctl compact --physical`.
    Compact,
    /// Rewrites the members' state files to reclaim unused space, like `etcdctl defrag`.
    Defragment,
    /// Raises the NOSPACE alarm for the fault's duration. Writes that would grow the store must be rejected.
    AlarmNospace,
    /// Raises the CORRUPT alarm for the fault's duration. All writes must be rejected.
    AlarmCorrupt,
    /// Saves a snapshot, like `etcdctl snapshot save`, and verifies its content.
    SnapshotSave,
    /// Saves a snapshot and restores it on a spare machine, which then serves it as a separate cluster.
    SnapshotRestore,
    /// Destroys a machine and its disk, removes its member, and adds a replacement.
    ReplaceMember,
    /// Removes a running member, waits for its process to exit, and adds a replacement.
    RetireMember,
    /// Updates a member's peer URL to a new port, and restarts the member there. A member moves at most once.
    MoveMember,
    /// Enables a downgrade and restarts the members one by one in the older format, then upgrades them again.
    Downgrade,
}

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
        &Kind::of(&shipped::ROLLING_RESTART),
        &Kind::of(&shipped::REQUEST_BURST),
        &Kind::of(&shipped::SWAP_SERVER),
    ],
    parse: |json| serde_json::from_value(json).map(Fault::Operator),
};

static MOVE_LEADER: Kind = Kind {
    word: "move_leader",
    is_abrupt: true,
    about: "Transfers leadership to another member, like `etcdctl move-leader`.",
    effect: "the leader confirmed the transfer",
    targets: Targets { needs_peers: true, ..ANY_RUNNING },
    usual_target: Group::Leader,
    lasts: Lasts::Instant,
    needs: &[Need::OneHistory],
    read: |_| Ok(OperatorAction::MoveLeader.into()),
    hinders: FaultImpact::GroupSlowed,
    ..Kind::DEFAULTS
};

static COMPACT: Kind = Kind {
    word: "compact",
    is_abrupt: true,
    about: "Compacts all history that the checker no longer needs, like `etcdctl compact --physical`.",
    effect: "the member confirmed the compaction",
    lasts: Lasts::Instant,
    read: |_| Ok(OperatorAction::Compact.into()),
    hinders: FaultImpact::Nothing,
    ..Kind::DEFAULTS
};

static DEFRAGMENT: Kind = Kind {
    word: "defragment",
    is_abrupt: true,
    about: "Rewrites the members' state files to reclaim unused space, like `etcdctl defrag`.",
    effect: "a member confirmed the defragmentation",
    lasts: Lasts::Instant,
    read: |_| Ok(OperatorAction::Defragment.into()),
    hinders: FaultImpact::EachInTurn,
    ..Kind::DEFAULTS
};

/// Defaults for actions that raise an alarm and later disarm it.
const ALARM: Kind = Kind {
    effect: "the alarm was raised",
    lasts: Lasts::Range(Draw::between(200 * MILLISECOND, 3 * SECOND)),
    hinders: FaultImpact::Everybody,
    ..Kind::DEFAULTS
};

static ALARM_NOSPACE: Kind = Kind {
    word: "alarm_nospace",
    about: "Raises the NOSPACE alarm, and disarms it when the fault ends. Until then, no write may grow the store.",
    needs: &[Need::OneHistory],
    read: |_| Ok(OperatorAction::AlarmNospace.into()),
    ..ALARM
};

static ALARM_CORRUPT: Kind = Kind {
    word: "alarm_corrupt",
    about: "Raises the CORRUPT alarm, and disarms it when the fault ends. Until then, all writes must be rejected.",
    needs: &[Need::OneHistory],
    read: |_| Ok(OperatorAction::AlarmCorrupt.into()),
    ..ALARM
};

static SNAPSHOT_SAVE: Kind = Kind {
    word: "snapshot_save",
    is_abrupt: true,
    about: "Saves a snapshot from a member, and compares it with what clients read from that member.",
    effect: "a complete snapshot was received",
    lasts: Lasts::Instant,
    needs: &[Need::OneHistory],
    read: |_| Ok(OperatorAction::SnapshotSave.into()),
    hinders: FaultImpact::GroupSlowed,
    ..Kind::DEFAULTS
};

static SNAPSHOT_RESTORE: Kind = Kind {
    word: "snapshot_restore",
    about: "Restores a snapshot on a spare machine, which loses power and must then serve the keys, history, \
            leases, users and roles of its source. Restoring a copy with a flipped bit must fail.",
    effect: "the spare machine responded",
    lasts: Lasts::Instant,
    needs: &[Need::OneHistory],
    requires: Requirement::BUILT_IN_SERVER,
    read: |_| Ok(OperatorAction::SnapshotRestore.into()),
    hinders: FaultImpact::GroupSlowed,
    only_simulated: Some("real processes use the host's disk"),
    ..Kind::DEFAULTS
};

/// Defaults for actions that replace a member.
const REPLACEMENT: Kind = Kind {
    effect: "the new member started",
    targets: Targets { needs_peers: true, ..ANY_RUNNING },
    damages: true,
    process_state: ProcessState::Down,
    lasts: Lasts::Range(Draw::between(SECOND / 2, 5 * SECOND)),
    only_simulated: Some("real processes use the host's disk"),
    ..Kind::DEFAULTS
};

static REPLACE_MEMBER: Kind = Kind {
    word: "replace_member",
    is_abrupt: true,
    about: "Destroys a machine and its disk, removes its member, and adds a replacement.",
    needs: &[Need::ThreeVoters, Need::OneHistory, Need::IdleOperator],
    read: |_| Ok(OperatorAction::ReplaceMember.into()),
    ..REPLACEMENT
};

static RETIRE_MEMBER: Kind = Kind {
    word: "retire_member",
    is_abrupt: true,
    about: "Removes a running member, waits for it to exit, and adds a replacement with an empty disk.",
    needs: &[Need::ThreeVoters, Need::OneHistory, Need::IdleOperator],
    read: |_| Ok(OperatorAction::RetireMember.into()),
    ..REPLACEMENT
};

static MOVE_MEMBER: Kind = Kind {
    word: "move_member",
    about: "Updates a member's peer URL to a new port, and restarts the member there. A member moves at most once.",
    effect: "the member served requests again",
    targets: Targets { needs_peers: true, ..ANY_RUNNING },
    process_state: ProcessState::Down,
    lasts: Lasts::Range(Draw::between(SECOND / 2, 5 * SECOND)),
    needs: &[Need::OneHistory, Need::StartedMembers],
    read: |_| Ok(OperatorAction::MoveMember.into()),
    only_simulated: Some("each real member is behind a proxy on a fixed port"),
    ..Kind::DEFAULTS
};

static DOWNGRADE: Kind = Kind {
    word: "downgrade",
    about: "Enables a downgrade, at most once per run, and restarts the members one by one with the older WAL format. \
            When the fault ends, they are upgraded one by one and the downgrade is cancelled. With `--server`, \
            the older release is `--swap-server`.",
    effect: "a member started with the older format",
    lasts: Lasts::Range(Draw::between(SECOND, 5 * SECOND)),
    needs: &[Need::OneHistory, Need::NoArbiter, Need::FirstDowngrade],
    requires: Requirement::BUILT_IN_SERVER,
    read: |_| Ok(OperatorAction::Downgrade.into()),
    // Each restart gets its own exemption from the availability checks.
    hinders: FaultImpact::Nothing,
    only_simulated: Some("a run with real processes has only one binary"),
    ..Kind::DEFAULTS
};

impl OperatorAction {
    /// Returns whether the action replaces a member with a new one.
    pub fn changes_members(self) -> bool {
        matches!(self, OperatorAction::ReplaceMember | OperatorAction::RetireMember)
    }

    pub(super) fn kind(self) -> &'static Kind {
        match self {
            OperatorAction::MoveLeader => &MOVE_LEADER,
            OperatorAction::Compact => &COMPACT,
            OperatorAction::Defragment => &DEFRAGMENT,
            OperatorAction::AlarmNospace => &ALARM_NOSPACE,
            OperatorAction::AlarmCorrupt => &ALARM_CORRUPT,
            OperatorAction::SnapshotSave => &SNAPSHOT_SAVE,
            OperatorAction::SnapshotRestore => &SNAPSHOT_RESTORE,
            OperatorAction::ReplaceMember => &REPLACE_MEMBER,
            OperatorAction::RetireMember => &RETIRE_MEMBER,
            OperatorAction::MoveMember => &MOVE_MEMBER,
            OperatorAction::Downgrade => &DOWNGRADE,
        }
    }
}

impl<T: Value> From<OperatorAction> for Fault<T> {
    fn from(act: OperatorAction) -> Fault<T> {
        Fault::Operator(act)
    }
}
