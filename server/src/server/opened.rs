//! What lies on the disk, opened and checked: log and state, and whether they belong together.

use std::sync::Arc;

use futures_util::future::join;

use super::roster::Known;
use crate::command::{Body, Command, Header, MemberChange, ProposalId};
use crate::config::Config;
use crate::consensus::types::{
    AppendBatch, AppendToken, Entry, HardState, Membership, NodeId, Payload, SnapshotMark, Stored,
};
use crate::consensus::{self, Core};
use crate::identity::{Identity, Life};
use crate::mvcc::{Cluster, Store};
use crate::node::{Fatal, snapshot};
use crate::peer::{Acquaintances, Beginning, FirstLives, Register};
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
}

/// The same in use, with the core that was made from it.
pub(super) struct Storage {
    pub(super) wal: Wal,
    pub(super) store: Store,
    pub(super) core: Core,
    pub(super) beginning: Beginning,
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
        Ok(Opened { wal, store, stored, before })
    }

    /// Puts a change of members into the log, as committed: only for a member that asks nobody any more. Every entry
    /// counts as committed then, since its client may have been told so.
    pub(super) async fn decide(&mut self, change: MemberChange, own: NodeId) -> Result<(), Fatal> {
        // Behind whatever the last process proposed.
        let id = ProposalId { member: own, boot: self.before.boot, sequence: u64::MAX / 2 };
        let command = Command { header: Header::of(id), body: Body::Member(change) }.encode();
        let (index, hard_state) = (self.last_index() + 1, &mut self.stored.hard_state);
        hard_state.commit = index;
        let membership = Box::new(Membership { voters: vec![own], ..Membership::default() });
        let payload = Payload::Membership { membership, command };
        let entry = Entry { index, term: hard_state.term, payload };
        let (hard_state, entries) = (Some(*hard_state), vec![entry.clone()]);
        let token = AppendToken(0);
        self.wal.append(&AppendBatch { token, hard_state, entries, snapshot: None }).await?;
        self.wal.sync().await?;
        self.stored.entries.push(entry);
        Ok(())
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
    pub(super) fn register(&self, own: NodeId, met: FirstLives) -> Register {
        let register = Register::new(Acquaintances::new(met));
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
        let Opened { mut wal, store, stored, before } = self;
        let life = if before.incarnation == 0 {
            // 0 says that there is none.
            Life { incarnation: platform.entropy.next_u64().max(1), boot: 1 }
        } else {
            Life { boot: before.boot + 1, ..before }
        };
        let beginning = Beginning { life, term: stored.hard_state.term, last_index };
        wal.begin_life(life).await?;
        tracing::info!(%life, term = beginning.term, last_index, "the member begins");
        Ok(Storage { wal, store, core: Core::new(core, stored), beginning })
    }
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
    if state.incarnation != log.incarnation || log.boot < state.boot {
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
