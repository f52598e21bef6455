//! Operator actions on machines, flags and data directories.
//!
//! `members` is the number of machines, and the cluster may use only some of them. The actions run one at a time,
//! beside all other faults. Some, such as a restore, may lose writes and so start a new epoch.

use crate::kinds::{ANY_RUNNING, Need, Requirement, UNDOCUMENTED, shipped};
use serde::{Deserialize, Serialize};

use super::kind::{Family, Kind, Lasts, ProcessState, Targets};
use super::{Fault, FaultImpact};
use crate::settings::{MEMBERS_MAX, Value};
use crate::time::{Draw, SECOND};

/// An operator action.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum Maintenance {
    /// Bootstraps the cluster on only the first few machines.
    Found {
        /// The number of initial members.
        founders: u32,
    },
    /// Adds a member on a free machine, which may have hosted another member before.
    AddMember {
        /// Whether the member joins as a learner.
        learner: bool,
        /// Whether the member is added but never started.
        absent: bool,
    },
    /// Removes a member.
    RemoveMember {
        /// Whether the supervisor keeps restarting the removed member.
        left_running: bool,
    },
    /// Changes a member's peer URL.
    ChangeUrl,
    /// Restarts members with different `--initial-cluster` flags.
    SetFlags {
        /// The new flags.
        flags: ClusterFlags,
    },
    /// Copies data directories.
    CopyData {
        /// Whether the member keeps running, so that its WAL and state are copied at different times.
        hot: bool,
    },
    /// Replaces data directories with their latest copies.
    PutBack,
    /// Starts members before their WAL disks are mounted.
    MountLate,
    /// Deletes data directories.
    WipeData,
    /// Saves a snapshot.
    SaveBackup {
        /// Whether the snapshot is taken from the data directory of a stopped member.
        offline: bool,
    },
    /// Restores members from the latest snapshot.
    RestoreBackup {
        /// Whether the restored members get a new `--initial-cluster-token`.
        new_token: bool,
        /// Whether the restored cluster consists of only the restored members.
        alone: bool,
    },
    /// Restarts a member with `--force-new-cluster`.
    ForceNewCluster {
        /// Whether the flag stays on the command line for later restarts.
        keep_flag: bool,
        /// Whether the other members are permanently stopped first.
        stop_others: bool,
    },
}

/// The cluster flags with which a member restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClusterFlags {
    /// `--initial-cluster` lists only the member itself, as after `kubeadm upgrade`.
    Own,
    /// There is no `--initial-cluster`.
    Absent,
    /// `--initial-cluster` lists the current members, with `--initial-cluster-state existing`.
    Current,
}

pub(super) static FAMILY: Family = Family {
    name: "maintenance",
    kinds: &[
        &FOUND,
        &ADD_MEMBER,
        &REMOVE_MEMBER,
        &CHANGE_URL,
        &SET_FLAGS,
        &COPY_DATA,
        &PUT_BACK,
        &MOUNT_LATE,
        &WIPE_DATA,
        &SAVE_BACKUP,
        &RESTORE_BACKUP,
        &FORCE_NEW_CLUSTER,
        &Kind::of(&shipped::RECOVERY_DRILL),
    ],
    parse: |json| serde_json::from_value(json).map(Fault::Maintenance),
};

const INSTANT: Kind = Kind {
    targets: Targets { strikes_stopped: true, ..ANY_RUNNING },
    only_simulated: Some("a run with real processes cannot change their flags or data directories"),
    ..Kind::DEFAULTS
};

/// Defaults for actions that keep the members down for the fault's duration.
const DOWNTIME: Kind = Kind {
    effect: "the members restarted",
    process_state: ProcessState::Down,
    lasts: Lasts::Range(Draw::between(SECOND / 10, 3 * SECOND)),
    ..INSTANT
};

static FOUND: Kind = Kind {
    word: "found",
    about: "Bootstraps the cluster on only the first `founders` machines, at time 0. The other voters' machines are \
            free for `add_member`. Read replicas join at the start.",
    effect: "the initial members started",
    hinders: FaultImpact::Nothing,
    read: |keys| {
        Ok(Maintenance::Found { founders: keys.count("founders", 1..=MEMBERS_MAX, 1)? }.into())
    },
    ..INSTANT
};

static ADD_MEMBER: Kind = Kind {
    word: "add_member",
    about: "Adds a member on a free machine, and starts it with the flags that kubeadm would write. With `absent`, the \
            member is never started.",
    effect: "the cluster listed the member",
    hinders: FaultImpact::Nothing,
    read: |keys| {
        let (learner, absent) = (keys.flag("learner", false)?, keys.flag("absent", false)?);
        Ok(Maintenance::AddMember { learner, absent }.into())
    },
    ..INSTANT
};

static REMOVE_MEMBER: Kind = Kind {
    word: "remove_member",
    about: "Removes a member, which frees its machine and peer URL. With `left_running`, it keeps being restarted.",
    effect: "the cluster no longer listed the member",
    read: |keys| {
        Ok(Maintenance::RemoveMember { left_running: keys.flag("left_running", false)? }.into())
    },
    ..INSTANT
};

static CHANGE_URL: Kind = Kind {
    word: "change_url",
    about: "Changes a member's peer URL, or changes it back. The flags of the other members become stale.",
    read: |_| Ok(Maintenance::ChangeUrl.into()),
    ..DOWNTIME
};

static SET_FLAGS: Kind = Kind {
    word: "set_flags",
    about: "Restarts members with an `--initial-cluster` that lists only the member itself (`own`), lists the current \
            members (`current`), or is omitted (`absent`).",
    read: |keys| {
        let words = [
            ("own", ClusterFlags::Own),
            ("absent", ClusterFlags::Absent),
            ("current", ClusterFlags::Current),
        ];
        Ok(Maintenance::SetFlags { flags: keys.word("flags", &words, ClusterFlags::Own)? }.into())
    },
    ..DOWNTIME
};

static COPY_DATA: Kind = Kind {
    word: "copy_data",
    about: "Copies data directories one at a time. Each member is stopped during its copy, unless `hot` is set.",
    effect: "the copies were made",
    requires: Requirement::BuiltInServer(UNDOCUMENTED),
    read: |keys| Ok(Maintenance::CopyData { hot: keys.flag("hot", false)? }.into()),
    ..INSTANT
};

static PUT_BACK: Kind = Kind {
    word: "put_back",
    about: "Replaces data directories with their latest copies from `copy_data`.",
    requires: Requirement::BuiltInServer(UNDOCUMENTED),
    read: |_| Ok(Maintenance::PutBack.into()),
    ..DOWNTIME
};

static MOUNT_LATE: Kind = Kind {
    word: "mount_late",
    about: "Runs members with an empty WAL directory, as if its disk were not mounted. When the fault ends, the disk \
            is mounted and the members restart.",
    lasts: Lasts::Range(Draw::between(SECOND, 6 * SECOND)),
    requires: Requirement::BuiltInServer(UNDOCUMENTED),
    read: |_| Ok(Maintenance::MountLate.into()),
    ..DOWNTIME
};

static WIPE_DATA: Kind = Kind {
    word: "wipe_data",
    about: "Deletes data directories, and restarts the members with the same flags. Unlike `wipe`, it is not limited \
            by the fault budget.",
    requires: Requirement::BuiltInServer(UNDOCUMENTED),
    read: |_| Ok(Maintenance::WipeData.into()),
    ..DOWNTIME
};

static SAVE_BACKUP: Kind = Kind {
    word: "save_backup",
    about: "Saves a snapshot from a running member or, with `offline`, from the data directory of a stopped one.",
    effect: "the snapshot was saved",
    read: |keys| Ok(Maintenance::SaveBackup { offline: keys.flag("offline", false)? }.into()),
    ..INSTANT
};

static RESTORE_BACKUP: Kind = Kind {
    word: "restore_backup",
    about: "Restores members from the latest snapshot, saving one first if there is none. The other members keep \
            running.",
    needs: &[Need::DataTarget],
    requires: Requirement::RestoreTool,
    read: |keys| {
        let (new_token, alone) = (keys.flag("new_token", false)?, keys.flag("alone", false)?);
        Ok(Maintenance::RestoreBackup { new_token, alone }.into())
    },
    ..DOWNTIME
};

static FORCE_NEW_CLUSTER: Kind = Kind {
    word: "force_new_cluster",
    about: "Restarts one member with `--force-new-cluster`.",
    needs: &[Need::DataTarget],
    read: |keys| {
        let keep_flag = keys.flag("keep_flag", false)?;
        Ok(Maintenance::ForceNewCluster { keep_flag, stop_others: keys.flag("stop_others", true)? }
            .into())
    },
    ..DOWNTIME
};

impl Maintenance {
    pub(super) fn kind(self) -> &'static Kind {
        match self {
            Maintenance::Found { .. } => &FOUND,
            Maintenance::AddMember { .. } => &ADD_MEMBER,
            Maintenance::RemoveMember { .. } => &REMOVE_MEMBER,
            Maintenance::ChangeUrl => &CHANGE_URL,
            Maintenance::SetFlags { .. } => &SET_FLAGS,
            Maintenance::CopyData { .. } => &COPY_DATA,
            Maintenance::PutBack => &PUT_BACK,
            Maintenance::MountLate => &MOUNT_LATE,
            Maintenance::WipeData => &WIPE_DATA,
            Maintenance::SaveBackup { .. } => &SAVE_BACKUP,
            Maintenance::RestoreBackup { .. } => &RESTORE_BACKUP,
            Maintenance::ForceNewCluster { .. } => &FORCE_NEW_CLUSTER,
        }
    }

    /// Returns whether `word` is the name of a maintenance action.
    pub(crate) fn has_word(word: &str) -> bool {
        super::named(word).is_some_and(|(family, _)| family.name == FAMILY.name)
    }
}

impl<T: Value> From<Maintenance> for Fault<T> {
    fn from(action: Maintenance) -> Fault<T> {
        Fault::Maintenance(action)
    }
}
