//! What an operator can do about a member that waits or exits.
//!
//! Messages are printed from these values, and the model of startup carries out the same steps. So a message cannot
//! advise anything that the model has not tried.

use std::fmt;

/// One alternative that a message offers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Remedy {
    pub when: When,
    pub steps: &'static [Step],
    pub discards: Discards,
}

/// The situation or the choice that a remedy is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    PeersAreDown,
    WalIsUnmounted,
    QuorumIsLostButOneIsIntact,
    QuorumIsLost,
    ClusterWasReplaced,
    NeverAdded,
    FlagsAreWrong,
    ClusterRuns,
    KeepingTheirs,
    KeepingTheirsWithoutQuorum,
    KeepingOwn,
    ReusingMachine,
    ForceIsMistake,
    ReadingData,
    DirectoryIsMisplaced,
    DirectoryWasMoved,
    SetAsideIsFull,
    RoleFlagIsWrong,
    ChangingRole,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Step {
    StartPeers,
    StopThis,
    StopAll,
    Restart,
    MountWal,
    MoveAway(Whose),
    ForceThis,
    ForceNewest,
    UpdateUrl,
    Restore,
    AddThis,
    AddOthers,
    StartExisting,
    DropForce,
    CorrectFlags,
    SaveSnapshot,
    ReturnDirectory,
    RemoveStamp,
    EmptySetAside,
    SetArbiter(bool),
    RemoveThis,
}

/// The members whose directories a step concerns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Whose {
    This,
    /// All but the member that was forced.
    Others,
    All,
}

/// The acknowledged writes that leave service. Their files are moved, never deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Discards {
    Nothing,
    OnlyHere,
    NotInForced,
    NotInSnapshot,
}

use Step::{
    AddOthers, AddThis, CorrectFlags, DropForce, EmptySetAside, ForceNewest, ForceThis, MountWal,
    MoveAway, RemoveStamp, RemoveThis, Restart, Restore, ReturnDirectory, SaveSnapshot, SetArbiter,
    StartExisting, StartPeers, StopAll, StopThis, UpdateUrl,
};

const fn harmless(when: When, steps: &'static [Step]) -> Remedy {
    Remedy { when, steps, discards: Discards::Nothing }
}

const fn join(when: When) -> Remedy {
    let steps = &[StopThis, MoveAway(Whose::This), AddThis, StartExisting];
    Remedy { when, steps, discards: Discards::OnlyHere }
}

const fn restore(when: When) -> Remedy {
    let steps = &[StopAll, MoveAway(Whose::All), Restore];
    Remedy { when, steps, discards: Discards::NotInSnapshot }
}

pub(crate) const START_PEERS: Remedy = harmless(When::PeersAreDown, &[StartPeers]);
pub(crate) const MOUNT_WAL: Remedy = harmless(When::WalIsUnmounted, &[StopThis, MountWal, Restart]);
pub const ADD_MEMBER: Remedy = harmless(When::NeverAdded, &[AddThis, StartExisting]);
pub(crate) const CORRECT_FLAGS: Remedy = harmless(When::FlagsAreWrong, &[CorrectFlags]);
pub(crate) const USE_EXISTING: Remedy = harmless(When::ClusterRuns, &[AddThis, StartExisting]);
pub(crate) const DROP_FORCE: Remedy = harmless(When::ForceIsMistake, &[DropForce]);
pub(crate) const READ_DATA: Remedy = harmless(When::ReadingData, &[SaveSnapshot]);
pub(crate) const RETURN_DIRECTORY: Remedy =
    harmless(When::DirectoryIsMisplaced, &[ReturnDirectory]);
pub(crate) const KEEP_MOVED: Remedy = harmless(When::DirectoryWasMoved, &[RemoveStamp, Restart]);
pub(crate) const EMPTY_SET_ASIDE: Remedy = harmless(When::SetAsideIsFull, &[EmptySetAside]);
pub(crate) const DROP_ARBITER: Remedy = harmless(When::RoleFlagIsWrong, &[SetArbiter(false)]);
pub(crate) const JOIN_REPLACEMENT: Remedy = join(When::ClusterWasReplaced);
pub(crate) const JOIN_THEIRS: Remedy = join(When::KeepingTheirs);
pub(crate) const REUSE_MACHINE: Remedy = join(When::ReusingMachine);
pub(crate) const RESTORE: Remedy = restore(When::QuorumIsLost);
pub(crate) const RESTORE_OWN: Remedy = restore(When::KeepingOwn);
pub(crate) const FORCE_NEWEST: Remedy = Remedy {
    when: When::QuorumIsLostButOneIsIntact,
    steps: &[StopAll, ForceNewest, UpdateUrl, MoveAway(Whose::Others), AddOthers],
    discards: Discards::NotInForced,
};
pub(crate) const FORCE_THEIRS: Remedy = Remedy {
    when: When::KeepingTheirsWithoutQuorum,
    steps: &[
        StopAll,
        MoveAway(Whose::This),
        ForceNewest,
        UpdateUrl,
        MoveAway(Whose::Others),
        AddOthers,
    ],
    discards: Discards::NotInForced,
};
pub(crate) const FORCE_OWN: Remedy = Remedy {
    when: When::KeepingOwn,
    steps: &[StopAll, ForceThis, UpdateUrl, MoveAway(Whose::Others), AddOthers],
    discards: Discards::NotInForced,
};
const CHANGE_ROLE: Remedy = Remedy {
    when: When::ChangingRole,
    steps: &[StopThis, RemoveThis, MoveAway(Whose::This), AddThis, StartExisting],
    discards: Discards::OnlyHere,
};

/// For an arbiter that lacks its flag.
pub(crate) const WAS_ARBITER: &[Remedy] = &[
    harmless(When::RoleFlagIsWrong, &[SetArbiter(true)]),
    RETURN_DIRECTORY,
    REUSE_MACHINE,
    RESTORE,
];
/// For a data member that has the flag of an arbiter.
pub(crate) const WAS_DATA_MEMBER: &[Remedy] =
    &[DROP_ARBITER, RETURN_DIRECTORY, CHANGE_ROLE, RESTORE];
/// For a directory that belongs to another member than the flags say.
pub const WRONG_MACHINE: &[Remedy] =
    &[RETURN_DIRECTORY, CORRECT_FLAGS, REUSE_MACHINE, FORCE_NEWEST, RESTORE];

impl Remedy {
    pub fn moves_directories(&self) -> bool {
        self.steps.iter().any(|step| matches!(step, MoveAway(_)))
    }
}

/// Prints remedies after the finding of a message, or nothing if there are none.
pub struct Advice<'a>(pub &'a [Remedy]);

impl fmt::Display for Advice<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().zip(1..).try_for_each(|(remedy, number)| write!(f, ". ({number}) {remedy}"))
    }
}

impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let steps: Vec<_> = self.steps.iter().map(|step| step.text()).collect();
        write!(f, "{}: {}", self.when.text(), steps.join("; "))?;
        let lost = match self.discards {
            Discards::Nothing => return Ok(()),
            Discards::OnlyHere => "only this member holds",
            Discards::NotInForced => "the forced member lacks",
            Discards::NotInSnapshot => "the snapshot lacks",
        };
        write!(f, ". That discards the writes that {lost}")
    }
}

impl When {
    fn text(self) -> &'static str {
        match self {
            When::PeersAreDown => "If other members are down or unreachable",
            When::WalIsUnmounted => "If the WAL's disk is not mounted",
            When::QuorumIsLostButOneIsIntact => {
                "If the quorum is lost for good, and a data member is intact"
            }
            When::QuorumIsLost => "If the quorum is lost for good",
            When::ClusterWasReplaced => {
                "If a restore or a force has parted this member from a cluster that serves"
            }
            When::NeverAdded => {
                "If this member has no data, and the cluster serves but does not list it"
            }
            When::FlagsAreWrong => "If the flags are wrong",
            When::ClusterRuns => "If the cluster exists already",
            When::KeepingTheirs => "To keep the other members' history, if they serve",
            When::KeepingTheirsWithoutQuorum => {
                "To keep the other members' history, if they have no quorum"
            }
            When::KeepingOwn => "To keep this member's history",
            When::ReusingMachine => "To use this machine in the cluster that serves",
            When::ForceIsMistake => "If --force-new-cluster is set by mistake",
            When::ReadingData => "To read this member's data only",
            When::DirectoryIsMisplaced => "If the data directory is from another machine",
            When::DirectoryWasMoved => "If it was copied after the member last ran",
            When::SetAsideIsFull => "To make room",
            When::RoleFlagIsWrong => "If only the flag is wrong",
            When::ChangingRole => "To change its role, if the other members serve",
        }
    }
}

impl Step {
    pub fn text(self) -> &'static str {
        match self {
            StartPeers => "start them, or repair the network",
            StopThis => "stop this member",
            StopAll => "stop all members",
            Restart => "start this member again",
            MountWal => "mount that disk",
            MoveAway(Whose::This) => {
                "move this data directory away, and the files in any --wal-dir"
            }
            MoveAway(Whose::Others) => {
                "move the other members' data directories away, and the files in any --wal-dir"
            }
            MoveAway(Whose::All) => {
                "move all data directories away, and the files in any --wal-dir"
            }
            ForceThis => {
                "start this member with --force-new-cluster (once without that flag first, if its last start had \
                 it), and without --read-replica"
            }
            ForceNewest => {
                "start the data member with the newest data with --force-new-cluster (once without that flag first, if \
                 its last start had it), and without --read-replica"
            }
            UpdateUrl => "run `etcdctl member update` if it lists an old peer URL",
            Restore => {
                "restore one snapshot on each voter (`mettled snapshot save --salvage` makes one from a damaged \
                 directory)"
            }
            AddThis => "run `etcdctl member add`, unless `etcdctl member list` has this peer URL",
            AddOthers => "add and start them one at a time, with `etcdctl member add`",
            StartExisting => {
                "start this member with --initial-cluster-state existing, and the current members in --initial-cluster"
            }
            DropForce => "start this member without that flag",
            CorrectFlags => {
                "restart with the peer URL that the cluster lists, and its members and token in the --initial-cluster \
                 flags"
            }
            SaveSnapshot => "run `mettled snapshot save`, and restore that file elsewhere",
            ReturnDirectory => "start it on that machine, with the files of any --wal-dir",
            RemoveStamp => "delete the file `birth` beside the WAL segments",
            EmptySetAside => "move the subdirectories of set-aside/ out of the data directory",
            SetArbiter(true) => "start this member with --arbiter",
            SetArbiter(false) => "start this member without --arbiter",
            RemoveThis => "remove it with `etcdctl member remove`, if it is listed",
        }
    }
}

/// Why `--force-new-cluster` does not apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForceRefusal {
    NoWal,
    NoData,
    Removed,
    OthersServe,
    IsCopy,
    PeerHasMore,
    PeerIsForced,
}

impl ForceRefusal {
    const ALL: [ForceRefusal; 7] = [
        ForceRefusal::NoWal,
        ForceRefusal::NoData,
        ForceRefusal::Removed,
        ForceRefusal::OthersServe,
        ForceRefusal::IsCopy,
        ForceRefusal::PeerHasMore,
        ForceRefusal::PeerIsForced,
    ];

    pub fn reason(self) -> &'static str {
        match self {
            ForceRefusal::NoWal => "the WAL is missing or damaged",
            ForceRefusal::NoData => "this member has not received the cluster's data yet",
            ForceRefusal::Removed => "this member was removed from the cluster",
            ForceRefusal::OthersServe => {
                "the other members are running and have a quorum, so there would be two clusters"
            }
            ForceRefusal::IsCopy => {
                "the other members are running and have a quorum. They do not use this peer URL, so this directory may be \
                 a copy, which must not start without the flag either"
            }
            ForceRefusal::PeerHasMore => "a running member has writes that this one lacks",
            ForceRefusal::PeerIsForced => {
                "another member has the flag too, so there would be two clusters"
            }
        }
    }

    /// Returns the remedies for the refusal with this reason.
    pub(crate) fn remedies(reason: &str) -> &'static [Remedy] {
        match ForceRefusal::ALL.into_iter().find(|refusal| refusal.reason() == reason) {
            Some(ForceRefusal::NoWal | ForceRefusal::NoData | ForceRefusal::Removed) => {
                &[DROP_FORCE, FORCE_NEWEST, RESTORE]
            }
            Some(ForceRefusal::IsCopy) => &[READ_DATA, FORCE_OWN],
            Some(ForceRefusal::OthersServe) => &[DROP_FORCE, FORCE_OWN, READ_DATA],
            Some(ForceRefusal::PeerHasMore | ForceRefusal::PeerIsForced) => {
                &[DROP_FORCE, FORCE_NEWEST, READ_DATA]
            }
            None => &[],
        }
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    #[test]
    fn advice_numbers_the_alternatives_and_states_each_loss() {
        expect!["lost. (1) If other members are down or unreachable: start them, or repair the network. (2) To keep the other members' history, if they serve: stop this member; move this data directory away, and the files in any --wal-dir; run `etcdctl member add`, unless `etcdctl member list` has this peer URL; start this member with --initial-cluster-state existing, and the current members in --initial-cluster. That discards the writes that only this member holds"].assert_eq(&format!("lost{}", Advice(&[START_PEERS, JOIN_THEIRS])));
        assert_eq!(Advice(&[]).to_string(), "");
    }
}
