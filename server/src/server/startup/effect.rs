//! The outputs of the startup decision. Each effect is durable before the next one begins.

use std::time::Duration;

use mettle_core::command::MemberRecord;
use mettle_core::config::ConfigError;
use mettle_core::consensus::types::{Index, NodeId, Term};
use mettle_core::identity::{BootId, Identity};
use mettle_core::mvcc::StoreError;
use mettle_core::node::Fatal;
use mettle_core::node::integrity::repair_stats::RepairMethod;
use mettle_core::node::membership::members_file::MembersFile;
use mettle_core::node::wait_reasons::Wait;
use mettle_core::peer::{Position, Report, Stake};
use mettle_core::remedy::ForceRefusal;
use mettle_core::wal::{self, WalError};

use super::Record;

/// The last effect of a step yields the next event, or ends the process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::server) enum Effect {
    /// Yields `Listed`.
    List,
    /// Yields `Opened`. Creates no WAL.
    Open(Identity, Reading),
    /// Yields `Surveyed`, after exactly `window` if there is one. `rejoin` also asks the peers to readmit this member.
    Survey {
        identity: Identity,
        contacts: Vec<Contact>,
        window: Option<Duration>,
        rejoin: Option<BootId>,
    },
    /// Yields `Surveyed` when a member dials this one.
    Listen,
    /// Yields `Checked`: fetches the store's corrupt records from `peers`, and rereads all of it if it `scrubs`.
    Check {
        peers: Vec<Contact>,
        start: Index,
        scrubs: bool,
    },
    /// Yields `Fetched`.
    Fetch(Contact, BootId),
    /// Yields `Booted`, once the WAL has the new boot.
    Boot(Boot, ClusterView),

    /// Removes the markers that the record lacks, writes it, and creates the others.
    Save(Record),
    SaveMembers(MembersFile),
    /// Moves the WAL, if `with_log`, and then the store into `set-aside/SLOT`.
    SetAside {
        slot: u8,
        with_log: bool,
    },
    RemoveState,
    /// Replaces the store with the fetched one.
    InstallState,
    /// Replaces the WAL with one that starts after the installed store.
    BeginLog(BootId, Position),
    /// Removes the store, the WAL, the `members` and `met` files, the markers and the record, in that order.
    Erase,

    /// Answers the peers' queries with this report.
    Show(Identity, Report, Stake),
    /// Explains the wait in the log, the health endpoints and the metrics.
    Wait(Wait),
    Sleep(Duration),
    Repaired(RepairMethod),
    /// Takes part in Raft. The remaining effects run beside it.
    Serve(ClusterView),
    /// Waits until an operator stops the process.
    Halt(Wait),
    Exit(Exit),
}

/// The ids and the members with which a member takes part in Raft.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::server) struct ClusterView {
    pub identity: Identity,
    pub founders: Vec<MemberRecord>,
    pub members: Vec<MemberRecord>,
}

/// How to open the WAL and the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::server) enum Reading {
    /// To start from them, if they agree.
    Together,
    /// Only to learn what each holds.
    Separately,
    /// The WAL is left untouched, and counts as unreadable.
    StateOnly,
}

/// A peer URL, and the member that is expected there.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::server) struct Contact {
    pub url: String,
    /// `None` for a URL from the flags or of another cluster.
    pub id: Option<NodeId>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::server) enum Boot {
    /// Creates the WAL and the store. The time spent on waiting for callers counts towards the first election.
    First {
        delay: Duration,
    },
    Again,
    /// First replaces the `former` members by `own`.
    Force {
        former: Vec<MemberRecord>,
        own: MemberRecord,
    },
    /// Starts from an old copy, above `term` and `disks_lost`, and votes for no log that ends before `floor`.
    Resume {
        floor: Position,
        term: Term,
        disks_lost: u64,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::server) enum Exit {
    /// With the latest error.
    Fail,
    /// With the latest error, and the next process repairs it.
    Restart,
    /// The WAL is lost, and the other members cannot readmit this one.
    BeyondHelp,
    /// This peer knows an earlier boot of the member in an empty directory. The next process rejoins.
    Wiped(NodeId, BootId),
    StateLost(Index),
    BadFlags,
    NotAMember,
    /// The flags name no peer, and a cluster lists another server at the peer URLs.
    AddressTaken,
    /// The only voter's files were copied.
    Copied,
    /// The peer URLs belong to `expected`, and the directory to `found`.
    WrongMachine {
        expected: Identity,
        found: Identity,
    },
    Removed(NodeId),
    NotForced(ForceRefusal),
    /// The flags contradict the member's kind.
    WasArbiter,
    WasDataMember,
    ReplicaVotes,
    ArbiterAlone,
    /// This peer contradicts the running member. The next process joins it or waits.
    Contradicted(NodeId),
}

impl Boot {
    /// Returns the boot that follows `last` on the same disk.
    pub(in crate::server) fn after(&self, last: BootId) -> BootId {
        let before = match self {
            // The rejoin count rises by two, because a request that is still in flight may take the next value.
            Boot::Resume { disks_lost, .. } => (last.disks_lost().max(*disks_lost) + 2) << 32,
            _ => last.boot,
        };
        BootId { boot: before + 1, ..last }
    }
}

impl Exit {
    /// Returns the error of a member with these peer URLs. `cause` is its latest loss or failure.
    pub(in crate::server) fn into_fatal(self, cause: Fatal, urls: &[String]) -> Fatal {
        match self {
            Exit::Fail | Exit::BadFlags => cause,
            Exit::Restart => Fatal::StartsAnew(Box::new(cause)),
            Exit::BeyondHelp => Fatal::BeyondHelp(Box::new(cause)),
            Exit::Wiped(peer, life) => Fatal::StartsAnew(Box::new(Fatal::DiskLost { peer, life })),
            Exit::StateLost(start) => Fatal::StateLost { start },
            Exit::NotAMember => Fatal::NotAMember { urls: urls.join(",") },
            Exit::AddressTaken => Fatal::AddressTaken { urls: urls.join(",") },
            Exit::Copied => Fatal::Copied,
            Exit::WrongMachine { expected, found } => {
                WalError::WrongIdentity { path: wal::DIR.to_owned(), expected, found }.into()
            }
            Exit::Removed(by) => Fatal::Removed { by },
            Exit::NotForced(refusal) => Fatal::NotForced(refusal.reason()),
            Exit::WasArbiter => StoreError::OfArbiter.into(),
            Exit::WasDataMember => StoreError::OfDataMember.into(),
            Exit::ReplicaVotes => ConfigError::ReplicaVotes.into(),
            Exit::ArbiterAlone => ConfigError::ArbiterAlone.into(),
            Exit::Contradicted(by) => Fatal::StartsAnew(Box::new(Fatal::Superseded { by })),
        }
    }
}

impl Effect {
    /// Returns the name under which the simulator learns of an effect that changes the member's files or its role.
    pub(in crate::server) fn name(&self) -> Option<&'static str> {
        Some(match self {
            Effect::Open(..) => "effect open",
            Effect::Fetch(..) => "effect fetch",
            Effect::Boot(..) => "effect boot",
            Effect::Save(_) => "effect save",
            Effect::SaveMembers(_) => "effect save members",
            Effect::SetAside { .. } => "effect set aside",
            Effect::RemoveState => "effect remove state",
            Effect::InstallState => "effect install state",
            Effect::BeginLog(..) => "effect begin log",
            Effect::Erase => "effect erase",
            Effect::Survey { .. } => "effect survey",
            Effect::Check { .. } => "effect check",
            Effect::Serve(_) => "effect serve",
            _ => return None,
        })
    }

    /// Returns whether the WAL and the store must be closed first.
    pub(in crate::server) fn replaces_files(&self) -> bool {
        use Effect::{Erase, InstallState, List, Open, RemoveState, SetAside};
        matches!(self, List | Open(..) | SetAside { .. } | RemoveState | InstallState | Erase)
    }
}
