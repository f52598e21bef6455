//! Operator actions on machines, flags and data directories.
//!
//! A plan with one of these is a *maintenance run*. `members` then counts machines, of which the cluster may use
//! some. One operator performs the actions in turn, and the epoch checker decides which writes had to survive.

use serde::{Deserialize, Serialize};

use super::kind::{Family, Kind, Lasts, Meanwhile, Targets};
use super::{Fault, Hinders};
use crate::settings::Value;
use crate::time::{Draw, SECOND};

/// An operator action.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum Maintenance {
    /// Only the first machines found the cluster.
    Found {
        /// How many.
        founders: u32,
    },
    /// A member is added on a free machine, which may have held a member before.
    AddMember {
        /// It joins as a learner.
        learner: bool,
        /// Its process is never started.
        absent: bool,
    },
    /// A member is removed.
    RemoveMember {
        /// Its supervisor keeps starting it.
        left_running: bool,
    },
    /// A member gets another peer URL.
    ChangeUrl,
    /// Members restart with other cluster flags.
    SetFlags {
        /// What the flags say.
        flags: ClusterFlags,
    },
    /// Data directories are copied.
    CopyData {
        /// The member keeps running, so log and state are copied at different moments.
        hot: bool,
    },
    /// Data directories are replaced by their latest copies.
    PutBack,
    /// Members start before their log disks are mounted.
    MountLate,
    /// Data directories are deleted.
    WipeData,
    /// A snapshot is saved.
    SaveBackup {
        /// It is saved from the data directory of the stopped member.
        offline: bool,
    },
    /// Members are restored from the latest snapshot.
    RestoreBackup {
        /// They get a new `--initial-cluster-token`.
        new_token: bool,
        /// The restored cluster lists only them.
        alone: bool,
    },
    /// A member restarts with `--force-new-cluster`.
    ForceNewCluster {
        /// The flag stays on its command line.
        keep_flag: bool,
        /// The other members are stopped for good first.
        stop_others: bool,
    },
}

/// What a command line says of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClusterFlags {
    /// `--initial-cluster` names the member alone, as after `kubeadm upgrade`.
    Own,
    /// There is no `--initial-cluster`.
    Absent,
    /// The current members, and `--initial-cluster-state existing`.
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
    ],
    parse: |json| serde_json::from_value(json).map(Fault::Maintenance),
};

const INSTANT: Kind = Kind {
    targets: Targets { strikes_stopped: true, ..Targets::RUNNING },
    only_simulated: Some("real members keep their flags and directories"),
    ..Kind::USUAL
};

/// The members are down for the duration.
const DOWNTIME: Kind = Kind {
    effect: "the members were started again",
    meanwhile: Meanwhile::Down,
    lasts: Lasts::Usually(Draw::between(SECOND / 10, 3 * SECOND)),
    ..INSTANT
};

static FOUND: Kind = Kind {
    word: "found",
    about: "Only the first `founders` machines found the cluster, whatever `at` says. The others are free for \
            `add_member`.",
    effect: "the founders were started",
    hinders: Hinders::Nothing,
    read: |keys| Ok(Maintenance::Found { founders: keys.count("founders", 1..=5, 1)? }.into()),
    ..INSTANT
};

static ADD_MEMBER: Kind = Kind {
    word: "add_member",
    about: "A member is added on a free machine, and started with the flags that kubeadm writes, unless it is \
            `absent`.",
    effect: "the cluster listed the member",
    hinders: Hinders::Nothing,
    read: |keys| {
        let (learner, absent) = (keys.flag("learner", false)?, keys.flag("absent", false)?);
        Ok(Maintenance::AddMember { learner, absent }.into())
    },
    ..INSTANT
};

static REMOVE_MEMBER: Kind = Kind {
    word: "remove_member",
    about: "A member is removed, and its machine and peer URL become free.",
    effect: "the cluster no longer listed the member",
    read: |keys| {
        Ok(Maintenance::RemoveMember { left_running: keys.flag("left_running", false)? }.into())
    },
    ..INSTANT
};

static CHANGE_URL: Kind = Kind {
    word: "change_url",
    about: "A member gets another peer URL, or its earlier one back. The flags of the other members go stale.",
    read: |_| Ok(Maintenance::ChangeUrl.into()),
    ..DOWNTIME
};

static SET_FLAGS: Kind = Kind {
    word: "set_flags",
    about: "Members restart with an `--initial-cluster` that names only the member (`own`), the `current` \
            members, or is `absent`.",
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
    about: "Data directories are copied one after the other. Each member is stopped for its copy, unless the \
            copy is `hot`.",
    effect: "the copies were made",
    read: |keys| Ok(Maintenance::CopyData { hot: keys.flag("hot", false)? }.into()),
    ..INSTANT
};

static PUT_BACK: Kind = Kind {
    word: "put_back",
    about: "Data directories are replaced by their latest copies from `copy_data`.",
    read: |_| Ok(Maintenance::PutBack.into()),
    ..DOWNTIME
};

static MOUNT_LATE: Kind = Kind {
    word: "mount_late",
    about: "Members run with an empty log directory for the duration. Then the log disk is mounted, and they \
            restart.",
    lasts: Lasts::Usually(Draw::between(SECOND, 6 * SECOND)),
    read: |_| Ok(Maintenance::MountLate.into()),
    ..DOWNTIME
};

static WIPE_DATA: Kind = Kind {
    word: "wipe_data",
    about: "Data directories are deleted, and the members start with the flags that they had. Unlike `wipe`, it \
            may remove any number of copies.",
    read: |_| Ok(Maintenance::WipeData.into()),
    ..DOWNTIME
};

static SAVE_BACKUP: Kind = Kind {
    word: "save_backup",
    about: "A snapshot is saved from a running member, or `offline` from the directory of a stopped one.",
    effect: "the snapshot was saved",
    read: |keys| Ok(Maintenance::SaveBackup { offline: keys.flag("offline", false)? }.into()),
    ..INSTANT
};

static RESTORE_BACKUP: Kind = Kind {
    word: "restore_backup",
    about: "Members are restored from the latest snapshot, which is saved first if there is none. The other \
            members keep running.",
    read: |keys| {
        let (new_token, alone) = (keys.flag("new_token", false)?, keys.flag("alone", false)?);
        Ok(Maintenance::RestoreBackup { new_token, alone }.into())
    },
    ..DOWNTIME
};

static FORCE_NEW_CLUSTER: Kind = Kind {
    word: "force_new_cluster",
    about: "One member restarts with `--force-new-cluster`.",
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

    /// Whether a fault of this word makes a run a maintenance run.
    pub fn has_word(word: &str) -> bool {
        FAMILY.kinds.iter().any(|kind| kind.word == word)
    }
}

impl<T: Value> From<Maintenance> for Fault<T> {
    fn from(action: Maintenance) -> Fault<T> {
        Fault::Maintenance(action)
    }
}
