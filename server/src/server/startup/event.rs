//! The inputs of the startup decision: plain summaries of the flags, the disk and the peers.

use std::collections::BTreeSet;
use std::time::Duration;

use mettle_core::command::MemberRecord;
use mettle_core::consensus::types::{Index, MemberKind, NodeId, Term};
use mettle_core::identity::{BootId, Identity};
use mettle_core::node::Loss;
use mettle_core::node::integrity::repair_stats::RepairMethod;
use mettle_core::node::membership::members_file::MembersFile;
use mettle_core::peer::{Caller, History, PeerStatus, Report, Roster, Stake};

use super::{Contact, Marker, Record, StateFault};

/// The result of an effect, or news from the running member.
#[derive(Clone, Debug)]
pub(in crate::server) enum Event {
    Listed(Files),
    Opened(Contents),
    Surveyed(Round),
    /// How the store became usable again, if it did.
    Checked(Option<RepairMethod>),
    /// `None` if the transfer failed.
    Fetched(Option<Snapshot>),
    Booted(BootId),
    /// A member that resumed from an old copy has committed an entry of its own.
    CaughtUp,
    /// The member must stop. A running one passes its latest data.
    Failed(Failure, Option<Data>),
}

/// What the command line says.
#[derive(Clone, Debug)]
pub(in crate::server) struct Flags {
    /// This member's peer URLs.
    pub urls: Vec<String>,
    /// They are not the default.
    pub names_url: bool,
    /// The peer URLs of the other members in `--initial-cluster`.
    pub other_urls: Vec<String>,
    /// The ids that `--initial-cluster` yields, unless it is invalid.
    pub declared: Option<Identity>,
    pub founders: Vec<MemberRecord>,
    /// `--initial-cluster-state existing`.
    pub joins: bool,
    /// `--force-new-cluster`.
    pub forces: bool,
    pub kind: MemberKind,
    /// The time within which a running peer dials this member. Zero if nothing listens for peers.
    pub dial_period: Duration,
    /// For how long an only initial member listens for a cluster that it may have grown into.
    pub founding_wait: Duration,
    /// `--found-with-quorum`.
    pub founds_with_quorum: bool,
    pub election_timeout: Duration,
    /// A random incarnation for a rejoin; never 0.
    pub incarnation: u64,
}

/// What a data directory shows without opening the WAL or the store.
#[derive(Clone, Debug, Default)]
pub(in crate::server) struct Files {
    pub record: Option<Record>,
    pub markers: BTreeSet<Marker>,
    pub members: Option<MembersFile>,
    /// The ids in the WAL's header.
    pub owner: Option<Identity>,
    pub has_log: bool,
    pub has_state: bool,
    /// The files were copied since the member last ran, so they may be out of date.
    pub is_copy: bool,
    /// The first unused subdirectory of `set-aside/`.
    pub free_slot: Option<u8>,
}

/// What the WAL or the store holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server) enum Part {
    /// The file is missing, or has never been used.
    #[default]
    Absent,
    Unreadable,
    /// A WAL has the default history if neither it nor the store has a lineage for it.
    Read(History),
}

impl Part {
    pub(super) fn is_read(&self) -> bool {
        matches!(self, Part::Read(_))
    }
}

/// What the WAL and the store hold.
#[derive(Clone, Debug, Default)]
pub(in crate::server) struct Contents {
    pub log: Part,
    pub state: Part,
    /// The part that is missing, damaged or behind the other. If both are, the WAL.
    pub loss: Option<Loss>,
    /// Both were opened together, and Raft can start from them.
    pub is_sound: bool,
    /// The last boot in the WAL.
    pub boot: BootId,
    pub term: Term,
    /// The index after which the WAL starts.
    pub start: Index,
    /// The members before the first change in the WAL.
    pub founders: Vec<MemberRecord>,
    pub data: Data,
    /// The store is of the other kind, and so was not read.
    pub misfit: Option<Misfit>,
    /// The store is an arbiter's, but the member last published itself as a data member.
    pub was_data_member: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::server) enum Misfit {
    ArbiterStore { is_empty: bool },
    DataStore,
}

/// A summary of the replicated data.
#[derive(Clone, Debug, Default)]
pub(in crate::server) struct Data {
    pub history: History,
    /// Empty if the membership has never changed, or the WAL and the store are not sound.
    pub members: Vec<MemberRecord>,
    pub removed: BTreeSet<NodeId>,
    /// A client has written a key, a lease, a user or a role.
    pub has_writes: bool,
    /// No later entry is such a write.
    pub latest_write: Index,
}

/// One round of requests.
#[derive(Clone, Debug, Default)]
pub(in crate::server) struct Round {
    /// Counts the rounds, so that peers can take turns.
    pub number: usize,
    /// The time since the previous round ended.
    pub took: Duration,
    pub replies: Vec<Reply>,
    /// The members that have dialled this one since the previous round.
    pub callers: Vec<Caller>,
    /// A running member's data, once it has replayed its WAL.
    pub data: Option<Data>,
}

/// What one URL answered.
#[derive(Clone, Debug)]
pub(in crate::server) struct Reply {
    pub from: Contact,
    /// Any member that takes part in Raft sends its list, even to a removed member or to another cluster.
    pub roster: Option<Roster>,
    pub has_leader: bool,
    /// The roster may come from this member's `--initial-cluster-token`.
    pub shares_token: bool,
    /// Only the addressed member of this cluster sends one.
    pub status: Option<PeerStatus>,
    /// Absent for a removed member, and from earlier releases.
    pub report: Option<Report>,
    /// The roster lists this member's peer URLs under another name, or with other client URLs.
    pub lists_other_server: bool,
    pub stake: Option<Stake>,
}

/// A peer's state, in the temporary state file.
#[derive(Clone, Debug)]
pub(in crate::server) struct Snapshot {
    pub history: History,
    /// This member's latest boot in it.
    pub boot: Option<BootId>,
    /// As in [`Contents`].
    pub was_data_member: bool,
}

/// Why the member must stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::server) enum Failure {
    Removed,
    /// Forked peers leave it without a quorum.
    Forked,
    /// This peer, or an unnamed one if 0, remembers votes or entries that the WAL lacks.
    OldCopy(NodeId),
    WalUnreadable,
    WalDamaged,
    State(StateFault),
    /// No peer can help.
    Other,
}
