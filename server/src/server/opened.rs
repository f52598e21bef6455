//! What lies on the disk, opened and checked: log and state, and whether they belong together.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join;

use super::roster::Known;
use crate::command::{Body, Command, Header, Lineage, MemberRecord, ProposalId, Tenure};
use crate::config::Config;
use crate::consensus::types::{
    AppendBatch, AppendToken, Entry, HardState, Membership, NodeId, Payload, SnapshotMark, Stored,
};
use crate::consensus::{self, Core};
use crate::identity::{Identity, Life};
use crate::mvcc::{Cluster, Store};
use crate::node::event_loop::markers_in;
use crate::node::{Fatal, snapshot};
use crate::peer::{Acquaintances, Beginning, FirstLives, History, Own, Position, Register, Report};
use crate::planted;
use crate::platform::Platform;
use crate::probe::{self, Fact};
use crate::wal::{self, Recovered, Wal};

/// Log and state as they were left.
pub(super) struct Opened {
    wal: Wal,
    pub(super) store: Store,
    pub(super) stored: Stored,
    /// The life before this one.
    before: Life,
    /// Set if the member resumes with an old copy: the newest log among all voters.
    vote_floor: Option<Position>,
}

/// The same in use, with the core that was made from it.
pub(super) struct Storage {
    pub(super) wal: Wal,
    pub(super) store: Store,
    pub(super) core: Core,
    pub(super) beginning: Beginning,
    /// The markers in the log.
    pub(super) markers: Vec<Lineage>,
}

impl Opened {
    pub(super) async fn open(
        config: &Config,
        platform: &Platform,
        known: &mut Known,
    ) -> Result<Opened, Fatal> {
        let identity = known.identity;
        let log = open_log(config, platform, identity);
        let state = snapshot::open_state(platform, identity, config.limits.store);
        let has_log = wal::owner(&*platform.disk).await.is_ok_and(|owner| owner.is_some());
        let (log, store) = if has_log {
            // Both take long, and neither needs the other.
            join(log, state).await
        } else {
            // A state whose log was never begun would belong to nobody.
            (Ok(log.await?), state.await)
        };
        let (mut wal, recovered) = log?;
        tell(&recovered);
        let store = store?;
        store.tell_standing();
        let before = recovered.life;
        let is_fresh = recovered.is_fresh();
        let applied = store.applied().index;
        if is_fresh && applied > 0 && !planted!("S12") {
            // Whatever a snapshot brought: this log promised nothing, and its member did.
            return Err(Fatal::LogBehindState { applied, last: 0 });
        }
        let start = recovered.snapshot.index;
        if applied < start {
            if planted!("S31") {
                known.learn(config, &store.cluster(), &recovered.entries)?;
            }
            // Before the log is asked for members: without the state before it, it names some that are gone.
            return Err(Fatal::StateBehindLog { applied, start });
        }
        check_life(&store, identity, before)?;
        let membership = known.learn(config, &store.cluster(), &recovered.entries)?;
        let stored = stored(recovered, membership, &store, &mut wal).await?;
        Ok(Opened { wal, store, stored, before, vote_floor: None })
    }

    /// Begins a term of its own, with the change that removes the other members. Every entry counts as committed then,
    /// since its client may have been told so.
    pub(super) async fn force(&mut self, known: &mut Known, nonce: u64) -> Result<(), Fatal> {
        let (own, change) = known.stand_alone();
        let (term, index) = (self.stored.hard_state.term + 1, self.last_index() + 1);
        let marker = self.history().lineage.begin(Tenure { term, index, nonce, is_forced: true });
        let mut entries = vec![Entry { index, term, payload: Payload::Command(marker) }];
        entries.extend(change.map(|change| {
            let id = ProposalId { member: Lineage::SLOT, boot: term, sequence: 2 };
            let command = Command { header: Header::of(id), body: Body::Member(change) }.encode();
            let membership = Box::new(Membership { voters: vec![own], ..Membership::default() });
            Entry { index: index + 1, term, payload: Payload::Membership { membership, command } }
        }));
        // The log of an old copy may have received proposals of later processes.
        let ids = self
            .stored
            .entries
            .iter()
            .filter_map(command_of)
            .filter_map(|command| Command::id(command));
        let boots = ids
            .chain(self.store.latest_proposals())
            .filter(|id| id.member == own)
            .map(|id| id.boot);
        self.before.boot = boots.fold(self.before.boot, u64::max);
        let commit = index - 1 + entries.len() as u64;
        self.append(HardState { term, vote: own, commit }, entries).await
    }

    /// Lets an old copy take part again, as if the cluster had given it a new incarnation. `term` is the highest term
    /// of the peers, and `disks_lost` the highest count that they know for this member.
    pub(super) async fn resume(
        &mut self,
        floor: Position,
        term: u64,
        disks_lost: u64,
        own: NodeId,
    ) -> Result<(), Fatal> {
        // One more, in case the member's own request for an incarnation is still on its way.
        self.before.boot = (self.before.disks_lost().max(disks_lost) + 2) << 32;
        self.vote_floor = Some(floor);
        // The member may have voted in any of these terms.
        let HardState { term: stored, commit, .. } = self.stored.hard_state;
        self.append(HardState { term: term.max(stored) + 1, vote: own, commit }, Vec::new()).await
    }

    async fn append(&mut self, hard_state: HardState, entries: Vec<Entry>) -> Result<(), Fatal> {
        self.stored.hard_state = hard_state;
        self.stored.entries.extend(entries.iter().cloned());
        let (token, hard_state) = (AppendToken(0), Some(hard_state));
        self.wal.append(&AppendBatch { token, hard_state, entries, snapshot: None }).await?;
        Ok(self.wal.sync().await?)
    }

    /// The incarnation and the start of the last process.
    pub(super) fn life(&self) -> Life {
        self.before
    }

    /// Whether the store has been written to, or the log has a write.
    pub(super) fn has_data(&self) -> bool {
        let is_write =
            |command: &Bytes| Command::decode(command).is_ok_and(|command| command.body.is_write());
        self.store.revision() > 1 || self.stored.entries.iter().filter_map(command_of).any(is_write)
    }

    pub(super) fn history(&self) -> History {
        let Stored { hard_state, snapshot, entries, .. } = &self.stored;
        let lineage = markers_in(entries).last().unwrap_or_else(|| self.store.lineage());
        history(lineage, snapshot, entries, hard_state.commit.max(self.store.applied().index))
    }

    /// Whether no process ever used this log.
    pub(super) fn is_fresh(&self) -> bool {
        self.before.incarnation == 0
    }

    /// What the state knows of the cluster.
    pub(super) fn cluster(&self) -> Arc<Cluster> {
        self.store.cluster()
    }

    /// What is known of the peers from the state, and of those that were `met`.
    pub(super) fn register(
        &self,
        own: NodeId,
        met: FirstLives,
        members: &[MemberRecord],
        random: u64,
    ) -> Register {
        let (term, members) = (self.stored.hard_state.term, members.to_vec());
        let report = Report { term, history: self.history(), members, ..Report::default() };
        let register = Register::new(Acquaintances::new(met)).showing(Own::new(
            random,
            report,
            self.vote_floor,
        ));
        register.note_proposals(self.store.latest_proposals());
        let cluster = self.cluster();
        register.publish(cluster.lives());
        register.remove(&cluster.members.removed);
        register.set_empty(self.last_index() == 0);
        // A founder, a member that joins, or a restored one. A vote, an entry and a published life come after the introduction.
        let has_promised = self.stored.hard_state.vote != 0 || !self.stored.entries.is_empty();
        let is_published = cluster.lives().any(|(member, _)| member == own);
        register.acquaintances().set_newcomer(!has_promised && !is_published && !planted!("S48"));
        register
    }

    fn last_index(&self) -> u64 {
        let start = self.stored.snapshot.index;
        self.stored.entries.last().map_or(start, |entry| entry.index)
    }

    /// Begins the member's next life, durably, and makes the core.
    pub(super) async fn begin(
        self,
        core: consensus::types::Config,
        platform: &Platform,
    ) -> Result<Storage, Fatal> {
        let last_index = self.last_index();
        let Opened { mut wal, store, stored, before, .. } = self;
        let markers = markers_in(&stored.entries).collect();
        let life = if before.incarnation == 0 {
            // 0 says that there is none.
            Life { incarnation: platform.entropy.next_u64().max(1), boot: 1 }
        } else {
            Life { boot: before.boot + 1, ..before }
        };
        let beginning = Beginning { life, term: stored.hard_state.term, last_index };
        wal.begin_life(life).await?;
        tracing::info!(%life, term = beginning.term, last_index, "the member begins");
        Ok(Storage { wal, store, core: Core::new(core, stored), beginning, markers })
    }
}

fn command_of(entry: &Entry) -> Option<&Bytes> {
    match &entry.payload {
        Payload::Command(command) | Payload::Membership { command, .. } => Some(command),
        Payload::Empty => None,
    }
}

/// The history of a log whose entries begin after `start`.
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

/// Opens the log, or begins one.
pub(super) async fn open_log(
    config: &Config,
    platform: &Platform,
    identity: Identity,
) -> Result<(Wal, Recovered), Fatal> {
    // A follower writes a message as one batch. A leader with smaller batches would fall behind what is committed.
    let message_bytes = if planted!("S50") { 0 } else { config.limits.append_bytes };
    let options = wal::Options {
        segment_bytes: config.wal_segment_bytes,
        batch_bytes: config.limits.wal_batch_bytes.max(message_bytes),
        buffer_bytes: config.limits.wal_buffer_bytes,
        reads_back: config.limits.wal_reads_back,
        spare_segments: config.limits.wal_spare_segments,
    };
    Ok(Wal::open(platform.disk.clone(), wal::DIR, identity, options).await?)
}

/// Begins a log behind a state that came from elsewhere: `stands` names the state's last entry as committed.
pub(super) async fn begin_log(
    config: &Config,
    platform: &Platform,
    identity: Identity,
    life: Life,
    stands: HardState,
) -> Result<(), Fatal> {
    let (mut wal, _) = open_log(config, platform, identity).await?;
    wal.begin_life(life).await?;
    let (index, term) = (stands.commit, stands.term);
    wal.append(&AppendBatch {
        token: AppendToken(0),
        hard_state: Some(stands),
        entries: vec![],
        snapshot: Some(SnapshotMark { index, term, ..SnapshotMark::default() }),
    })
    .await?;
    Ok(wal.sync().await?)
}

/// Tells whoever listens what was read from the log.
fn tell(recovered: &Recovered) {
    if !probe::is_heard() {
        return;
    }
    let HardState { term, vote, commit: _ } = recovered.hard_state;
    let (start, last) = (recovered.snapshot.index, recovered.last_index());
    probe::fact(Fact::Recovered { term, vote, start, last, digest: recovered.digest() });
}

/// The state remembers which life this member published: the log must be of that life or a later one.
fn check_life(store: &Store, own: Identity, log: Life) -> Result<(), Fatal> {
    let published = store.cluster().lives().find(|(member, _)| *member == own.member_id);
    let Some((_, state)) = published.filter(|_| !planted!("S12")) else { return Ok(()) };
    // The state of an old copy that has resumed may not know the new incarnation yet.
    let is_later = log.disks_lost() > state.disks_lost();
    if !is_later && (state.incarnation != log.incarnation || log.boot < state.boot) {
        return Err(Fatal::LogOfAnotherLife { state, log });
    }
    Ok(())
}

/// What storage had, as the core wants it.
///
/// Log and state meet unless a snapshot was put in its place and the log did not learn of it
/// before the end: then the log is told now, and begins after the state. A log that ends before a
/// state which grew from it has lost what it promised, votes included: the member refuses.
async fn stored(
    recovered: Recovered,
    membership: Membership,
    store: &Store,
    wal: &mut Wal,
) -> Result<Stored, Fatal> {
    let applied = store.applied();
    let Recovered { hard_state, mut snapshot, entries, .. } = recovered;
    snapshot.membership = membership;
    let start = snapshot.index;
    let last = entries.last().map_or(start, |entry| entry.index);
    let stored = Stored { hard_state, snapshot, entries, applied: 0 };
    if planted!("X16") && last < store.installed() {
        return Ok(Stored { applied: applied.index, ..stored });
    }
    let stored = stored.settle(applied.index, applied.term)?;
    assert_eq!(stored.applied, applied.index, "the core goes on where the state stands");
    if stored.snapshot.index != start {
        if store.installed() != applied.index {
            return Err(Fatal::LogBehindState { applied: applied.index, last });
        }
        crate::probe!("log restarts after the installed snapshot");
        let snapshot = Some(stored.snapshot.clone());
        let token = AppendToken(0);
        wal.append(&AppendBatch { token, hard_state: None, entries: vec![], snapshot }).await?;
        wal.sync().await?;
    }
    Ok(stored)
}
