//! The identity record: whose directory this is, and what has happened to it.
//!
//! Earlier releases keep the same facts in empty *marker* files and the `members` file. Those are still written, so
//! that a rollback works and a damaged record can be imported again.

use std::collections::BTreeSet;

use mettle_core::command::MemberRecord;
use mettle_core::identity::{BootId, Identity};
use serde::{Deserialize, Serialize};

use super::{Files, Flags};

/// The contents of the `identity` file. The order of the fields and variants is part of its format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::server) struct Record {
    /// These never change once the directory has held a write.
    pub identity: Identity,
    /// The initial members; empty if this member is not known to be one.
    pub founders: Vec<MemberRecord>,
    pub phase: Phase,
    /// Why the store must be repaired.
    pub state: Option<StateFault>,
    /// `--force-new-cluster` was applied, and the member has not been started without the flag since.
    pub is_forced: bool,
    /// The WAL's boot when the markers were written, or the one that was about to begin. A later one shows that an earlier release has run since.
    pub boot: BootId,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::server) enum Phase {
    /// The member has never taken part in Raft from this directory.
    Blank,
    /// Written before the first vote. From then on, a missing WAL is a loss.
    Active,
    /// The directory is blank, but a peer knows an earlier disk of this member.
    Wiped,
    /// The WAL was missing or could not be opened. It is trusted again if it opens.
    WalUnread,
    /// The WAL is consistent, but lacks votes or entries that the member has acknowledged.
    OldCopy,
    /// The WAL was found corrupt while it was in use.
    WalDamaged,
    /// The files are moving into this subdirectory of `set-aside/`.
    SettingAside(u8),
    /// The files are being replaced by a peer's snapshot and a new WAL.
    Installing,
    /// The files have never held a write, and are being removed so that the member can join another cluster.
    Erasing,
    /// So many peers have forked from this member that it could not reach a quorum.
    Forked,
    /// This peer contradicted the member while it was the only voter.
    Conflict(Identity),
    Removed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::server) enum StateFault {
    Damaged,
    /// The store is readable, but its digest differs from the quorum's.
    Differs,
}

/// In the order of creation: a marker that adds detail to another precedes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::server) enum Marker {
    LogDamaged,
    LogLost,
    LogUnread,
    Removed,
    Superseded,
    Forked,
    StateDiffers,
    StateLost,
    Forced,
}

impl Marker {
    pub(in crate::server) const FILES: [(Marker, &str); 9] = [
        (Marker::LogDamaged, "log.damaged"),
        (Marker::LogLost, "log.lost"),
        (Marker::LogUnread, "log.unread"),
        (Marker::Removed, "member.removed"),
        (Marker::Superseded, "cluster.found"),
        (Marker::Forked, "history.differs"),
        (Marker::StateDiffers, "state.differs"),
        (Marker::StateLost, "state.lost"),
        (Marker::Forced, "cluster.forced"),
    ];
}

/// The ids of a joining member until a peer supplies them.
const UNKNOWN: Identity = Identity { cluster_id: 0, member_id: 0 };

impl Record {
    pub(in crate::server) fn new(
        identity: Identity,
        founders: Vec<MemberRecord>,
        phase: Phase,
    ) -> Record {
        Record { identity, founders, phase, state: None, is_forced: false, boot: BootId::default() }
    }

    /// Returns the record of an empty directory. `--initial-cluster-state existing` yields no ids.
    pub(super) fn blank(flags: &Flags) -> Record {
        match flags.declared.filter(|_| !flags.joins) {
            Some(identity) => Record::new(identity, flags.founders.clone(), Phase::Blank),
            None => Record::new(UNKNOWN, Vec::new(), Phase::Blank),
        }
    }

    pub(super) fn has_ids(&self) -> bool {
        self.identity != UNKNOWN
    }

    /// Stands for a peer of this cluster whose id was not recorded.
    pub(super) fn unknown_peer(own: Identity) -> Identity {
        Identity { member_id: 0, ..own }
    }

    /// Returns the directory's record, or imports one if it is missing or the other files show that it is out of date.
    pub(in crate::server) fn load(files: &Files, flags: &Flags) -> Record {
        let listed = files.members.as_ref().and_then(|file| file.identity);
        let is_current = |record: &Record| {
            files.markers.is_subset(&record.markers())
                && listed.is_none_or(|it| it == record.identity)
        };
        files.record.clone().filter(is_current).unwrap_or_else(|| Record::import(files, flags))
    }

    /// Builds the record from the files of any release. `Blank` stands until the WAL or the store proves otherwise.
    pub(super) fn import(files: &Files, flags: &Flags) -> Record {
        let blank = Record::blank(flags);
        let listed = files.members.as_ref().and_then(|file| file.identity);
        let stored = files.owner.or(listed).or(files.record.as_ref().map(|it| it.identity));
        let identity = stored.unwrap_or(blank.identity);
        let earlier = files.record.as_ref().filter(|it| it.identity == identity);
        let file = files
            .members
            .as_ref()
            .filter(|it| stored.is_some() && it.identity.is_none_or(|it| it == identity));
        // Many deployments pass `--initial-cluster-state existing` to initial members too.
        let declared = (flags.declared == Some(identity)).then_some(&flags.founders);
        let founders = [file.map(|it| &it.founders), earlier.map(|it| &it.founders), declared];
        let founders = founders.into_iter().flatten().find(|it| !it.is_empty());
        // The store stays empty until its first checkpoint, but the `members` file is written at once.
        let has_run = file.is_some_and(|file| {
            let voters = file.members.iter().filter(|it| !it.is_learner).map(|it| it.id);
            let has_changed = !file.founders.is_empty() && file.members != file.founders;
            has_changed || files.owner.is_none() && voters.eq([identity.member_id])
        });
        let has = |marker| files.markers.contains(&marker);
        let phase = match () {
            // A join has set the files aside.
            () if has(Marker::Superseded)
                && !files.has_log
                && !files.has_state
                && files.free_slot != Some(1) =>
            {
                Phase::Erasing
            }
            () if has(Marker::Superseded) => Phase::Conflict(Record::unknown_peer(identity)),
            () if has(Marker::LogDamaged) => Phase::WalDamaged,
            () if has(Marker::Removed) => Phase::Removed,
            () if has(Marker::LogLost) => Phase::OldCopy,
            () if has(Marker::Forked) => Phase::Forked,
            () if has(Marker::LogUnread) => Phase::WalUnread,
            () if has_run || earlier.is_some_and(|it| it.phase != Phase::Blank) => Phase::Active,
            () => Phase::Blank,
        };
        let damaged = has(Marker::StateLost).then_some(StateFault::Damaged);
        Record {
            state: has(Marker::StateDiffers).then_some(StateFault::Differs).or(damaged),
            is_forced: has(Marker::Forced),
            ..Record::new(identity, founders.cloned().unwrap_or_default(), phase)
        }
    }

    /// Returns the markers that tell an earlier release the same.
    pub(in crate::server) fn markers(&self) -> BTreeSet<Marker> {
        let phase: &[Marker] = match self.phase {
            Phase::Blank | Phase::Active => &[],
            Phase::Wiped | Phase::WalUnread => &[Marker::LogUnread],
            Phase::OldCopy => &[Marker::LogLost],
            Phase::WalDamaged | Phase::SettingAside(_) | Phase::Installing => {
                &[Marker::LogDamaged, Marker::LogLost]
            }
            Phase::Erasing | Phase::Conflict(_) => &[Marker::Superseded],
            Phase::Forked => &[Marker::Forked],
            Phase::Removed => &[Marker::Removed],
        };
        let state = self.state.map(|fault| match fault {
            StateFault::Damaged => Marker::StateLost,
            StateFault::Differs => Marker::StateDiffers,
        });
        phase.iter().copied().chain(state).chain(self.is_forced.then_some(Marker::Forced)).collect()
    }
}
