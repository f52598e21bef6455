//! Startup repair: recovers a lost store or WAL from the peers, without operator action.
//!
//! A process that detects damage writes a marker file and exits. The next boot repairs before it does anything else.
//!
//! **The store** is derived from the log, so it is rebuilt by replay if the WAL starts at the first entry. Otherwise
//! its corrupt records are fetched from peers, and if that is not enough it is replaced by a peer's snapshot.
//!
//! **The WAL** held the member's votes and acknowledged entries. A member without it asks the cluster to readmit it
//! with a new incarnation, which the cluster does by committing a [`Rejoin`] entry. The old incarnation does not count
//! toward that commit, so a quorum of the *other* members holds the entry and all entries before it. A candidate that
//! lacks the entry therefore cannot win, regardless of how the old incarnation voted. The member then fetches a
//! snapshot that includes the entry, and starts a new WAL after it.
//!
//! A two-member cluster cannot commit without both members, so it cannot recover a lost WAL.
//!
//! Old data that the fetched snapshot may not include is set aside, not deleted.
//!
//! [`Rejoin`]: mettle_core::command::Rejoin

mod local_store;
mod sources;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use mettle_core::command::MemberRecord;
use mettle_core::config::Config;
use mettle_core::consensus::types::{HardState, NodeId};
use mettle_core::identity::{BootId, Identity};
use mettle_core::mvcc::{AppliedMark, Store};
use mettle_core::node::integrity::markers_in;
use mettle_core::node::integrity::repair_stats::RepairMethod;
use mettle_core::node::membership::initial_members::others;
use mettle_core::node::membership::members_file::MembersFile;
use mettle_core::node::wait_reasons::{Reminder, Wait};
use mettle_core::node::{Fatal, storage::snapshot};
use mettle_core::peer::{
    self, BootState, Condition, FirstIncarnations, History, PeerHello, Position, Report,
};
use mettle_core::platform::{Platform, blocking};
use tokio::sync::mpsc;

use super::data_dir::{DataDir, Marker};
use super::decision::{PeerResponses, is_running};
use super::kind_check;
use super::listeners::PeerPort;
use super::storage::{begin_log, history, open_log};
use crate::probe::{Fact, fact};
use crate::{planted, probe};
use local_store::Progress;
use sources::Discovery;

/// Delay between two requests to the peers.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// After this many failed snapshot requests the member rechecks its own store, in case no peer has an intact one.
const REQUESTS_BEFORE_OWN: u32 = 20;
/// Number of snapshot chunks buffered between the network and the disk.
const CHUNKS_MAX: usize = 4;

pub(super) struct Repair<'a> {
    config: &'a Config,
    platform: &'a Platform,
    port: &'a PeerPort,
    identity: Identity,
    others: BTreeMap<NodeId, SocketAddr>,
    /// The member's own store, if it can be opened. Its intact records are served to peers.
    own: Option<Arc<Store>>,
}

/// The progress of a request to rejoin with a new incarnation, after the WAL was lost.
pub(super) struct Rejoining {
    incarnation: Option<u64>,
    life: BootId,
    requests: usize,
}

impl Rejoining {
    pub(super) fn new() -> Rejoining {
        Rejoining { incarnation: None, life: BootId::default(), requests: 0 }
    }

    /// Returns whether a rejoin request may already have been sent.
    pub(super) fn has_asked(&self) -> bool {
        self.incarnation.is_some()
    }

    /// Returns the next peer to send the rejoin request to, and the incarnation to request.
    pub(super) fn request(&mut self, heard: &PeerResponses) -> Option<(NodeId, BootId)> {
        let running: Vec<_> = heard.responses.iter().filter(|(_, it)| is_running(it)).collect();
        self.requests += 1;
        Some((*running.get(self.requests % running.len().max(1))?.0, self.life))
    }
}

/// Builds the `History` of a store that has no WAL.
fn history_of(store: &Store) -> History {
    let AppliedMark { index, term } = store.applied();
    History {
        lineage: store.lineage(),
        committed: Position { term, index },
        last: Position { term, index },
    }
}

impl<'a> Repair<'a> {
    pub(super) fn new(
        config: &'a Config,
        platform: &'a Platform,
        port: &'a PeerPort,
        identity: Identity,
    ) -> Repair<'a> {
        Repair { config, platform, port, identity, others: BTreeMap::new(), own: None }
    }

    pub(super) fn set_members(&mut self, members: &[MemberRecord]) {
        self.others = others(&*self.platform.net, members, self.identity.member_id);
    }

    /// Repairs the store, given an intact WAL. A store whose digest `differs` from the quorum's is never kept.
    /// If `is_alone`, no peer is used.
    pub(super) async fn state(
        &mut self,
        dir: &DataDir,
        differs: bool,
        is_alone: bool,
    ) -> Result<RepairMethod, Fatal> {
        let (_, log) = open_log(self.config, self.platform, self.identity).await?;
        let start = log.snapshot.index;
        if log.is_fresh() && dir.has_state() {
            // The WAL's disk may not be mounted. Keep the store, which may be the only remaining data.
            return Ok(RepairMethod::StateKept);
        }
        if start == 0 {
            if dir.has_state() {
                dir.set_aside(false).await?;
            }
            dir.remove_state().await?;
            probe!("state rebuilt from the log");
            tracing::warn!("the state file was damaged: rebuilding it from the WAL");
            return Ok(RepairMethod::StateFromLog);
        }
        self.open_own(dir).await?;
        let lineage =
            markers_in(&log.entries).last().or_else(|| Some(self.own_from(start)?.lineage()));
        // If this member's cluster history is unknown, accept a snapshot with any history.
        let own = lineage
            .map(|it| history(it, &log.snapshot, &log.entries, log.hard_state.commit))
            .unwrap_or_default();
        let report =
            Report { condition: Condition::Waiting, history: own.clone(), ..Report::default() };
        self.port.show(self.identity, report, FirstIncarnations::new());
        // Without that file the peers come from the flags, which may predate every other member.
        let uses_callers = !is_alone && MembersFile::read(&*self.platform.disk).await.is_none();
        let uses_callers = if planted!("state_repair_trusts_flags") { false } else { uses_callers };
        let discovery = uses_callers.then(|| Discovery {
            named: self.others.keys().copied().collect(),
            last_boot: (self.identity.member_id, log.life),
        });
        if uses_callers {
            self.wait_for_caller(&own).await;
        }
        let means = if self.others.is_empty() || is_alone {
            let is_intact = !differs && self.is_own_state_usable(dir, start).await?;
            if is_intact { Ok(RepairMethod::StateKept) } else { Err(Fatal::StateLost { start }) }
        } else {
            self.state_from_peers(dir, differs, start, &own, discovery.as_ref()).await
        };
        self.close_own().await;
        means
    }

    async fn state_from_peers(
        &mut self,
        dir: &DataDir,
        differs: bool,
        start: u64,
        own: &History,
        discovery: Option<&Discovery>,
    ) -> Result<RepairMethod, Fatal> {
        let (mut reminder, mut progress) = (Reminder::default(), Progress::default());
        for request in 0.. {
            if discovery.is_some() {
                self.add_callers(own);
            }
            if !differs && self.repairs_records(start, &mut progress).await? {
                probe!("damaged records repaired at startup");
                return Ok(RepairMethod::RecordsFromPeer);
            }
            reminder.say(self.platform.clock.now(), self.config.kind(), &Wait::State);
            let is_due = request == REQUESTS_BEFORE_OWN
                || request % (10 * REQUESTS_BEFORE_OWN) == 2 * REQUESTS_BEFORE_OWN;
            if is_due && !differs && self.is_own_state_usable(dir, start).await? {
                return Ok(RepairMethod::StateKept);
            }
            let (to, addr) = self.other(request).await;
            let is_acceptable = |store: &Store| {
                store.applied().index >= start
                    && !own.is_forked_from(&history_of(store))
                    && discovery.is_none_or(|it| it.trusts(to, own, store.cluster().lives()))
            };
            if self.fetch(BootId::default(), to, addr, is_acceptable).await?.is_some() {
                self.close_own().await;
                if dir.has_state() {
                    dir.set_aside(false).await?;
                }
                self.put_in_place().await?;
                return Ok(RepairMethod::StateFromPeer);
            }
            self.platform.clock.sleep(RETRY_DELAY).await;
        }
        unreachable!("the retry loop is endless")
    }

    /// Fetches a snapshot once the cluster has readmitted this member, and returns the snapshot's history.
    pub(super) async fn fetch_rejoined(
        &self,
        rejoining: &mut Rejoining,
        heard: &PeerResponses,
    ) -> Result<Option<History>, Fatal> {
        let incarnation =
            *rejoining.incarnation.get_or_insert_with(|| self.platform.entropy.next_u64().max(1));
        if rejoining.life.incarnation == 0 {
            rejoining.life = BootId::default().anew(incarnation);
        }
        for (to, response) in heard.responses.iter().filter(|(_, it)| is_running(it)) {
            let (known, life) = (response.0.life, rejoining.life);
            if known == life
                && let Some(&addr) = self.others.get(to)
            {
                let includes = |store: &Store| {
                    store.cluster().lives().any(|it| it == (self.identity.member_id, life))
                };
                if let Some(new) = self.fetch(life, *to, addr, includes).await? {
                    return Ok(Some(new));
                }
            } else if known.incarnation != incarnation && known.disks_lost() >= life.disks_lost() {
                rejoining.life = known.anew(incarnation);
            }
        }
        Ok(None)
    }

    /// Installs the fetched snapshot and starts a new WAL. `old` is the old WAL's history, if it could be opened.
    pub(super) async fn replace_log(
        &mut self,
        dir: &mut DataDir,
        new: History,
        rejoining: &Rejoining,
        old: Option<History>,
    ) -> Result<(), Fatal> {
        self.close_own().await;
        // After a crash from here on, neither the old WAL nor the partial new one may be opened.
        dir.mark(&[Marker::LogDamaged, Marker::LogLost]).await?;
        let is_included = |old: History| {
            !old.is_forked_from(&new) && !new.overrules(&old) && old.committed <= new.committed
        };
        if dir.has(Marker::StateDiffers) || !old.is_some_and(is_included) && dir.has_files().await?
        {
            dir.set_aside(true).await?;
        }
        self.put_in_place().await?;
        fact(Fact::BeginsNewLog);
        dir.remove_log().await?;
        let (Position { term, index }, life) = (new.committed, rejoining.life);
        // In this term the old incarnation may have voted for any candidate.
        let hard_state = HardState { term, vote: self.identity.member_id, commit: index };
        begin_log(self.config, self.platform, self.identity, life, hard_state).await?;
        probe!("member rejoined with a new incarnation");
        tracing::warn!(%life, index, "rejoined the cluster with a new incarnation");
        dir.clear(&Marker::FINDINGS).await
    }

    fn speaker(&self, life: BootId) -> PeerHello {
        let beginning = BootState { life, ..BootState::default() };
        PeerHello { identity: self.identity, beginning }
    }

    /// Fetches a peer's snapshot into the temporary state file. Returns its history if `is_acceptable` accepts it.
    async fn fetch(
        &self,
        life: BootId,
        to: NodeId,
        addr: SocketAddr,
        is_acceptable: impl FnOnce(&Store) -> bool,
    ) -> Result<Option<History>, Fatal> {
        let Repair { config, platform, identity, .. } = self;
        let state = match peer::ask_state(platform, self.speaker(life), to, addr).await {
            Ok(state) => state,
            Err(status) => {
                tracing::debug!(%status, "failed to request a snapshot from member {to:x}");
                return Ok(None);
            }
        };
        let (taker, chunks) = mpsc::channel(CHUNKS_MAX);
        let written = snapshot::write(platform, *identity, config.limits.store, chunks, false);
        let (_, written) = tokio::join!(state.hand_on(taker), written);
        let store = match written {
            Err(Fatal::Store(error)) if error.is_of_snapshot() => {
                tracing::warn!(%error, "the snapshot from member {to:x} is incomplete or corrupt");
                return Ok(None);
            }
            written => written?,
        };
        let (new, is_acceptable) = (history_of(&store), is_acceptable(&store));
        let fits = kind_check::check(&store, &[]);
        blocking(&platform.disk, move || drop(store)).await;
        if !is_acceptable {
            probe!("peer's state rejected");
            return Ok(None);
        }
        fits?;
        tracing::warn!(
            from = format_args!("{to:x}"),
            index = new.committed.index,
            "fetched a snapshot from a peer to repair this member"
        );
        Ok(Some(new))
    }

    async fn put_in_place(&self) -> Result<(), Fatal> {
        snapshot::put_in_place(&self.platform.disk).await?;
        probe!("member installs a peer's state");
        Ok(())
    }
}

#[cfg(not(madsim))]
#[cfg(test)]
mod tests {
    use std::fs;

    use mettle_core::platform::real::{Security, Syncs, secure_platform};

    use super::*;
    use crate::fixtures::{IDENTITY, history as history_with};
    use crate::flags;

    #[tokio::test]
    async fn replacing_the_log_sets_aside_data_that_the_snapshot_may_lack() {
        let (root, later) = ((1, 2, 11), (3, 51, 33));
        let new = history_with(&[root, later], 90);
        let mut config =
            flags::read(std::iter::empty::<String>(), []).unwrap().flags.config().unwrap();
        config.wal_segment_bytes = 64 << 10;
        let life = BootId { incarnation: 7, boot: 1 };
        let rejoining = Rejoining { life, ..Rejoining::new() };
        for (case, old, marker, is_kept) in [
            ("unreadable", None, Marker::LogUnread, true),
            ("behind", Some(history_with(&[root], 40)), Marker::LogLost, false),
            ("equal", Some(new.clone()), Marker::LogLost, false),
            ("ahead", Some(history_with(&[root, later], 91)), Marker::LogLost, true),
            ("forked", Some(history_with(&[(1, 2, 99)], 40)), Marker::LogLost, true),
            ("overruled", Some(history_with(&[root, (4, 45, 44)], 40)), Marker::LogLost, true),
            ("divergent", Some(new.clone()), Marker::StateDiffers, true),
        ] {
            let name = format!("mettle-replace-log-{}-{case}", std::process::id());
            let folder = std::env::temp_dir().join(name);
            drop(fs::remove_dir_all(&folder));
            let platform = secure_platform(&folder, Security::default(), Syncs::Skipped).unwrap();
            fs::write(folder.join(snapshot::STATE_FILE), "old").unwrap();
            fs::write(folder.join(snapshot::STATE_FILE_NEW), "new").unwrap();
            let mut dir = DataDir::read(&platform.disk).await.unwrap();
            dir.mark(&[marker]).await.unwrap();
            let port = PeerPort::new(platform.clock.clone());
            let mut repair = Repair::new(&config, &platform, &port, IDENTITY);

            repair.replace_log(&mut dir, new.clone(), &rejoining, old).await.unwrap();

            let state_in =
                |path: &str| fs::read_to_string(folder.join(path).join(snapshot::STATE_FILE)).ok();
            assert_eq!(state_in(".").as_deref(), Some("new"), "{case}");
            assert_eq!(state_in("set-aside/1").as_deref(), is_kept.then_some("old"), "{case}");
            assert!(!Marker::FINDINGS.iter().any(|it| folder.join(it.file()).exists()), "{case}");
            let (_, log) = open_log(&config, &platform, IDENTITY).await.unwrap();
            let voted = HardState { term: 3, vote: IDENTITY.member_id, commit: 90 };
            assert_eq!((log.life, log.hard_state, log.snapshot.index), (life, voted, 90), "{case}");
            fs::remove_dir_all(&folder).unwrap();
        }
    }
}
