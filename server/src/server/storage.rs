//! Opens the WAL and the store, and checks that they are consistent with each other.

use std::time::Duration;

use bytes::Bytes;
use mettle_core::command::{
    Body, Command, Header, Lineage, MemberChange, MemberChangeKind, MemberRecord, ProposalId,
    RevisionSkip,
};
use mettle_core::config::Config;
use mettle_core::consensus::types::{
    AppendBatch, AppendToken, Entry, HardState, MemberKind, Membership, NodeId, Payload,
    SnapshotMark, Stored,
};
use mettle_core::consensus::{self, Core};
use mettle_core::identity::{BootId, Identity};
use mettle_core::mvcc::Store;
use mettle_core::node::integrity::markers_in;
use mettle_core::node::membership::initial_members;
use mettle_core::node::membership::members_file::MembersFile;
use mettle_core::node::{Fatal, storage::sim_report, storage::snapshot};
use mettle_core::peer::{
    AdvertisedState, BootState, FirstIncarnations, History, KnownPeers, PeerRegistry, Position,
    Report,
};
use mettle_core::platform::Platform;
use mettle_core::wal::{self, Recovered, Wal};

use super::contents::latest_write;
use super::startup::Boot;
use crate::planted;
use crate::probe::{self, Fact};

/// The WAL and the store as the previous process left them.
pub(super) struct Opened {
    wal: Wal,
    pub(super) store: Store,
    pub(super) stored: Stored,
    /// The last boot in the WAL.
    boot: BootId,
    /// If the member resumes from an old copy, the newest log position among all voters. It votes for no older log.
    vote_floor: Option<Position>,
    /// For how long a first start was put off.
    delay: Duration,
}

/// The WAL and the store, ready for this process to use, with the Raft core built from them.
pub(super) struct Storage {
    pub(super) wal: Wal,
    pub(super) store: Store,
    pub(super) core: Core,
    pub(super) beginning: BootState,
    /// The lineage markers in the log: entries with which each new leader identifies its term.
    pub(super) markers: Vec<Lineage>,
}

impl Opened {
    /// Opens the WAL and the store for a first start, and creates what is missing.
    pub(super) async fn create(
        config: &Config,
        platform: &Platform,
        identity: Identity,
    ) -> Result<Opened, Fatal> {
        // Create the WAL first: its header identifies the member that owns the data directory.
        let (mut wal, recovered) = open_log(config, platform, identity).await?;
        report_recovered(&recovered);
        let store = snapshot::open_state(platform, identity, config.limits.store).await?;
        store.tell_standing();
        let boot = recovered.life;
        let stored = reconcile(recovered, &store, &mut wal).await?;
        Ok(Opened::new(wal, store, stored, boot))
    }

    pub(super) fn new(wal: Wal, store: Store, stored: Stored, boot: BootId) -> Opened {
        Opened { wal, store, stored, boot, vote_floor: None, delay: Duration::ZERO }
    }

    /// Durably records the member's next boot in the WAL.
    pub(super) async fn boot(
        &mut self,
        how: Boot,
        founders: &[MemberRecord],
        config: &Config,
        platform: &Platform,
    ) -> Result<BootId, Fatal> {
        self.assume(founders);
        match how.clone() {
            Boot::First { delay } => self.delay = delay,
            Boot::Again => {}
            Boot::Force { former, own } => {
                let skip = (!config.limits.reuses_revisions).then(|| RevisionSkip::new(platform));
                self.force(former, own, platform.entropy.next_u64(), skip).await?;
            }
            Boot::Resume { floor, term, .. } => self.resume(floor, term).await?,
        }
        self.boot = match self.boot.incarnation {
            // Incarnation 0 is reserved to mean "none".
            0 => BootId { incarnation: platform.entropy.next_u64().max(1), boot: 1 },
            _ => how.after(self.boot),
        };
        self.wal.begin_life(self.boot).await?;
        Ok(self.boot)
    }

    /// Makes the initial members the voters, if the store has none yet. A joining member passes none: it is not a voter
    /// until its own log says so, or two new members could elect each other.
    pub(super) fn assume(&mut self, founders: &[MemberRecord]) {
        if self.stored.snapshot.membership.voters.is_empty() {
            self.stored.snapshot.membership = initial_members::membership(founders);
        }
    }

    /// Applies `--force-new-cluster`: starts a new term whose entries remove all other members. All existing entries
    /// become committed, since their clients may have received an acknowledgment.
    async fn force(
        &mut self,
        members: Vec<MemberRecord>,
        record: MemberRecord,
        nonce: u64,
        skip: Option<RevisionSkip>,
    ) -> Result<(), Fatal> {
        let own = record.id;
        let change = (members.len() > 1).then(|| {
            let kind = MemberChangeKind::Alone(record);
            MemberChange { kind, founders: members, is_strict: false, learners_max: 0 }
        });
        let (term, index) = (self.stored.hard_state.term + 1, self.last_index() + 1);
        let History { mut lineage, committed, .. } = self.history();
        let marker = lineage.force(term, index, nonce, committed.index, skip);
        let mut entries = vec![Entry { index, term, payload: Payload::Command(marker) }];
        entries.extend(change.map(|change| {
            let id = ProposalId { member: Lineage::SLOT, boot: term, sequence: 2 };
            let command = Command { header: Header::of(id), body: Body::Member(change) }.encode();
            let membership = Box::new(Membership { voters: vec![own], ..Membership::default() });
            Entry { index: index + 1, term, payload: Payload::Membership { membership, command } }
        }));
        // A member on an old copy may have received its own later proposals, so raise the boot count to match.
        let commands = self.stored.entries.iter().filter_map(command_of);
        let ids = commands.filter_map(|it| Command::id(it)).chain(self.store.latest_proposals());
        let boots = ids.filter(|id| id.member == own).map(|id| id.boot);
        self.boot.boot = boots.fold(self.boot.boot, u64::max);
        let commit = index - 1 + entries.len() as u64;
        self.append(HardState { term, vote: own, commit }, entries).await
    }

    /// Lets a member with an old copy of its data take part again, as if the cluster had readmitted it. `term` is the
    /// highest term among the peers.
    async fn resume(&mut self, floor: Position, term: u64) -> Result<(), Fatal> {
        crate::probe!("member resumes from an old data directory");
        tracing::warn!(
            index = floor.index,
            "no quorum has intact data: resuming from an old copy to elect the voter with the newest log"
        );
        let own = self.store.identity().member_id;
        self.vote_floor = Some(floor);
        // Move to a new term, because the member may have voted in any term so far.
        let HardState { term: stored, commit, .. } = self.stored.hard_state;
        self.append(HardState { term: term.max(stored) + 1, vote: own, commit }, Vec::new()).await
    }

    async fn append(&mut self, hard_state: HardState, entries: Vec<Entry>) -> Result<(), Fatal> {
        self.stored.hard_state = hard_state;
        self.stored.entries.extend(entries.iter().cloned());
        write(&mut self.wal, Some(hard_state), entries, None).await
    }

    fn history(&self) -> History {
        let Stored { hard_state, snapshot, entries, .. } = &self.stored;
        let lineage = markers_in(entries).last().unwrap_or_else(|| self.store.lineage());
        history(lineage, snapshot, entries, hard_state.commit.max(self.store.applied().index))
    }

    /// Builds the peer registry from the store and from the known-peers file, whose contents are `met`.
    pub(super) fn register(
        &self,
        own: NodeId,
        kind: MemberKind,
        met: FirstIncarnations,
        members: &[MemberRecord],
        random: u64,
    ) -> PeerRegistry {
        let (term, members) = (self.stored.hard_state.term, members.to_vec());
        let report = Report { term, history: self.history(), members, ..Report::default() };
        let shown = AdvertisedState::new(random, report, self.vote_floor).of_kind(kind);
        shown.note_write(latest_write(Some(&self.store), &self.stored.entries));
        let register = PeerRegistry::new(KnownPeers::new(met)).showing(shown);
        register.note_proposals(self.store.latest_proposals());
        let cluster = self.store.cluster();
        register.publish(cluster.lives());
        register.remove(&cluster.members.removed);
        register.set_empty(self.last_index() == 0);
        // A member that has voted, appended entries or published itself has already registered with its peers.
        let has_promised = self.stored.hard_state.vote != 0 || !self.stored.entries.is_empty();
        let is_published = cluster.lives().any(|(member, _)| member == own);
        let is_new = !has_promised && !is_published;
        let is_new = if planted!("new_member_votes_unregistered") { false } else { is_new };
        register.acquaintances().set_newcomer(is_new);
        register
    }

    pub(super) fn last_index(&self) -> u64 {
        let start = self.stored.snapshot.index;
        self.stored.entries.last().map_or(start, |entry| entry.index)
    }

    /// Creates the Raft core, after [`Opened::boot`].
    pub(super) fn into_storage(self, core: consensus::types::Config, tick: Duration) -> Storage {
        let last_index = self.last_index();
        let Opened { wal, store, stored, boot: life, delay, .. } = self;
        let markers = markers_in(&stored.entries).collect();
        let beginning = BootState { life, term: stored.hard_state.term, last_index };
        sim_report::opened(&store, &stored);
        tracing::info!(%life, term = beginning.term, last_index, "opened storage: starting Raft");
        let mut core = Core::new(core, stored);
        core.advance_election_timer(delay.div_duration_f64(tick).round() as u32);
        Storage { wal, store, core, beginning, markers }
    }
}

pub(super) fn command_of(entry: &Entry) -> Option<&Bytes> {
    match &entry.payload {
        Payload::Command(command) | Payload::Membership { command, .. } => Some(command),
        Payload::Empty => None,
    }
}

/// Builds the `History` of a log whose entries follow `start`.
pub(super) fn history(
    lineage: Lineage,
    start: &SnapshotMark,
    entries: &[Entry],
    commit: u64,
) -> History {
    let start = Position { term: start.term, index: start.index };
    let position = |entry: &Entry| Position { term: entry.term, index: entry.index };
    let committed = entries.iter().rfind(|entry| entry.index <= commit).map_or(start, position);
    History { lineage, committed, last: entries.last().map_or(start, position) }
}

/// Opens the WAL, or creates an empty one.
pub(super) async fn open_log(
    config: &Config,
    platform: &Platform,
    identity: Identity,
) -> Result<(Wal, Recovered), Fatal> {
    // A follower writes each message as one batch. A leader with smaller batches would lag behind the commit index.
    let message_bytes = config.limits.append_bytes;
    let message_bytes = if planted!("wal_batch_below_append_size") { 0 } else { message_bytes };
    // With several voters, a peer has what a torn write seems to have lost, and a wrong alarm could cost the quorum.
    let listed = MembersFile::read(&*platform.disk).await.unwrap_or_default().members;
    let is_only_voter =
        listed.iter().filter(|it| !it.is_learner).map(|it| it.id).eq([identity.member_id]);
    let options = wal::Options {
        rejects_rot: is_only_voter && config.limits.has_atomic_sectors,
        segment_bytes: config.wal_segment_bytes,
        batch_bytes: config.limits.wal_batch_bytes.max(message_bytes),
        buffer_bytes: config.limits.wal_buffer_bytes,
        reads_back: config.limits.wal_reads_back,
        spare_segments: config.limits.wal_spare_segments,
    };
    Ok(Wal::open(platform.disk.clone(), wal::DIR, identity, options).await?)
}

/// Creates a WAL that starts after an imported store. `hard_state` has the store's applied index and term.
pub(super) async fn begin_log(
    config: &Config,
    platform: &Platform,
    identity: Identity,
    life: BootId,
    hard_state: HardState,
) -> Result<(), Fatal> {
    let (mut wal, _) = open_log(config, platform, identity).await?;
    wal.begin_life(life).await?;
    let (index, term) = (hard_state.commit, hard_state.term);
    let snapshot = SnapshotMark { index, term, ..SnapshotMark::default() };
    write(&mut wal, Some(hard_state), Vec::new(), Some(snapshot)).await
}

/// Appends a batch that the Raft core did not ask for, and fsyncs it.
async fn write(
    wal: &mut Wal,
    hard_state: Option<HardState>,
    entries: Vec<Entry>,
    snapshot: Option<SnapshotMark>,
) -> Result<(), Fatal> {
    wal.append(&AppendBatch { token: AppendToken(0), hard_state, entries, snapshot }).await?;
    Ok(wal.sync().await?)
}

/// Reports the recovered WAL to the simulator, if one is attached.
pub(super) fn report_recovered(recovered: &Recovered) {
    if !probe::is_installed() {
        return;
    }
    let HardState { term, vote, commit: _ } = recovered.hard_state;
    let (start, last) = (recovered.snapshot.index, recovered.last_index());
    probe::fact(Fact::Recovered { term, vote, start, last, digest: recovered.digest() });
}

/// Checks that the WAL's incarnation and boot count are not older than those that the store records for this member.
fn check_life(store: &Store, own: Identity, log: BootId) -> Result<(), Fatal> {
    if planted!("lost_wal_resumes_from_snapshot") {
        return Ok(());
    }
    let published = store.cluster().lives().find(|(member, _)| *member == own.member_id);
    let Some((_, state)) = published else { return Ok(()) };
    // After resuming from an old copy, the store may not have the new incarnation yet.
    let is_later = log.disks_lost() > state.disks_lost();
    if !is_later && (state.incarnation != log.incarnation || log.boot < state.boot) {
        return Err(Fatal::LogOfAnotherLife { state, log });
    }
    Ok(())
}

/// Checks a WAL against a store, and returns the initial state for the Raft core.
///
/// The WAL covers the store's applied index, unless the process died between installing a snapshot and recording it in
/// the WAL. In that case the snapshot is recorded now. Any other WAL that ends before the applied index has lost
/// acknowledged entries and possibly votes.
///
/// # Errors
/// When one of them is older than the other allows.
#[cfg_attr(not(madsim), expect(unreachable_pub, reason = "only the simulated build exports it"))]
pub async fn reconcile(
    recovered: Recovered,
    store: &Store,
    wal: &mut Wal,
) -> Result<Stored, Fatal> {
    check_life(store, store.identity(), recovered.life)?;
    let applied = store.applied();
    let Recovered { hard_state, mut snapshot, entries, .. } = recovered;
    snapshot.membership = store.cluster().membership.clone();
    let start = snapshot.index;
    let last = entries.last().map_or(start, |entry| entry.index);
    let stored = Stored { hard_state, snapshot, entries, applied: 0 };
    if planted!("snapshot_missing_from_wal") && last < store.installed() {
        return Ok(Stored { applied: applied.index, ..stored });
    }
    let stored = stored.settle(applied.index, applied.term)?;
    assert_eq!(stored.applied, applied.index, "the core must resume at the store's applied index");
    if stored.snapshot.index != start {
        if store.installed() != applied.index {
            return Err(Fatal::LogBehindState { applied: applied.index, last });
        }
        crate::probe!("log restarts after the installed snapshot");
        write(wal, None, Vec::new(), Some(stored.snapshot.clone())).await?;
    }
    Ok(stored)
}
