//! Startup: examines the data directory, queries the peers, and carries out the decision of [`decide`].

mod peers;

use std::time::Duration;

use mettle_core::command::MemberRecord;
use mettle_core::config::Config;
use mettle_core::identity::Identity;
use mettle_core::internal::RepairsInternals as _;
use mettle_core::mvcc::StoreError;
use mettle_core::node::integrity::repair_stats::{RepairMethod, Repairs};
use mettle_core::node::membership::members_file::MembersFile;
use mettle_core::node::wait_reasons::Reminder;
use mettle_core::node::{Fatal, Loss};
use mettle_core::platform::{Platform, blocking};

use super::data_dir::{DataDir, Marker};
use super::decision::{Decision, Enrollment, Local, PeerResponses, Stored, decide};
use super::identity_lookup::Known;
use super::listeners::PeerPort;
use super::repair::{Rejoining, Repair};
use super::rival_cluster::{Rival, RivalGrace, url_successor};
use super::storage::{Opened, open_log};
use super::{kind_check, machine_check};
use crate::probe::{Fact, fact};
use crate::{planted, probe};

/// Delay between two rounds of requests.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// A WAL that failed to open is tried again after this many rounds of requests without a repair.
const ROUNDS_PER_REOPEN: u32 = 25;

pub(super) struct Startup<'a> {
    /// The configuration, with `joins` still as the flags set it.
    pub(super) config: &'a Config,
    pub(super) platform: &'a Platform,
    pub(super) port: &'a PeerPort,
    pub(super) repairs: &'a Repairs,
    pub(super) dir: DataDir,
    pub(super) reminder: Reminder,
    /// `Some` once this process has joined another cluster that lists this member; `true` if that cluster had a leader.
    pub(super) joined: Option<bool>,
}

/// The result of examining the data directory.
struct Found {
    known: Known,
    /// The value of `known` before the WAL and the store were read.
    founders: Known,
    opened: Option<Opened>,
    local: Local,
}

impl<'a> Startup<'a> {
    /// Returns once the member may take part in Raft.
    pub(super) async fn run(mut self) -> Result<(Known, Opened), Fatal> {
        let is_forced = self.config.stands_alone && !self.dir.has(Marker::Forced);
        if !self.config.stands_alone {
            self.dir.clear(&[Marker::Forced]).await?;
        } else if !is_forced {
            tracing::warn!(
                "ignoring --force-new-cluster: it was already applied, and takes effect again only after a start \
                 without it"
            );
        }
        loop {
            let is_forced = is_forced && !self.dir.has(Marker::Forced);
            let found = match self.examine(is_forced).await {
                Err(fatal @ Fatal::Store(StoreError::OfArbiter)) => {
                    if !kind_check::remove_unused_state(self.config, self.platform, &self.dir)
                        .await?
                    {
                        return Err(fatal);
                    }
                    self.dir = DataDir::read(&self.platform.disk).await?;
                    continue;
                }
                found => found?,
            };
            match self.settle(found).await {
                Ok(Some(ready)) => return Ok(ready),
                Ok(None) => {}
                Err(fatal) => return Err(self.start_over(fatal).await),
            }
        }
    }

    fn repair(&self, known: &Known) -> Repair<'a> {
        Repair::new(self.config, self.platform, self.port, known.identity)
    }

    /// Repairs a damaged store, and opens the WAL and the store if they can be trusted.
    async fn examine(&mut self, is_forced: bool) -> Result<Found, Fatal> {
        let (port, has_state) = (Some(self.port), self.dir.has_state());
        let mut known = Known::find_through(self.config, self.platform, port, has_state).await?;
        log_ids(known.identity);
        let founders = known.clone();
        let config = Config { joins: known.joins, ..self.config.clone() };
        let is_suspect =
            [Marker::LogUnread, Marker::LogLost].iter().any(|marker| self.dir.has(*marker));
        if known.is_alone_without_header && !is_suspect {
            self.dir.require_log().await?;
        }
        let differs = self.dir.has(Marker::StateDiffers);
        let mut is_kept = false;
        if !is_suspect && (differs || self.dir.has(Marker::StateLost)) {
            let (began, members) = (self.platform.clock.now(), self.members(&mut known).await?);
            let mut repair = self.repair(&known);
            repair.set_members(&members);
            let means = repair.state(&self.dir, differs && !is_forced, is_forced).await?;
            is_kept = matches!(means, RepairMethod::StateKept);
            self.repairs.found(means, began);
            self.dir.clear(&[Marker::StateLost, Marker::StateDiffers]).await?;
        }
        let is_leaving = self.dir.has(Marker::Superseded) && !is_forced;
        let mut opened = match self.open(&config, &mut known, is_suspect).await {
            // An interrupted `join` leaves only some of the files. The next one sets them aside.
            Err(fatal) if is_leaving && fatal.loss().is_some() => None,
            // An empty WAL cannot rebuild the store, so only a rejoin repairs this member.
            Err(fatal)
                if is_kept
                    && fatal.loss() == Some(Loss::State)
                    && self.is_log_empty(&known).await =>
            {
                None
            }
            opened => opened?,
        };
        let stored = self.classify(opened.as_ref(), is_leaving);
        let members = match &opened {
            Some(_) => known.members(self.config, self.platform, port).await?.to_vec(),
            None => self.members(&mut known).await?,
        };
        if let Some(Opened { stored, .. }) = opened.as_mut().filter(|it| !it.is_fresh()) {
            known.recover_founders(&*self.platform.disk, &mut stored.snapshot.membership).await?;
        }
        let enrollment = match &opened {
            Some(opened) if opened.is_removed() => Enrollment::Removed,
            _ if self.config.joins => Enrollment::Joining,
            _ => Enrollment::Initial,
        };
        let local = Local {
            enrollment,
            stored,
            id: known.identity.member_id,
            incarnation: opened.as_ref().map_or(0, |opened| opened.life().incarnation),
            history: opened.as_ref().map(Opened::history).unwrap_or_default(),
            members,
            has_data: opened.as_ref().map_or(is_leaving, Opened::has_data),
            is_forced,
        };
        Ok(Found { known, founders, opened, local })
    }

    /// Opens the WAL and the store, or returns `None` if the WAL needs a repair. `is_suspect` means that an earlier
    /// process found a problem with the WAL.
    async fn open(
        &mut self,
        config: &Config,
        known: &mut Known,
        is_suspect: bool,
    ) -> Result<Option<Opened>, Fatal> {
        if self.dir.has(Marker::LogDamaged) {
            return Ok(None);
        }
        match Opened::open(config, self.platform, known).await {
            Ok(opened) if is_suspect && opened.is_fresh() => {
                self.close(Some(opened)).await;
                Ok(None)
            }
            Ok(opened) => Ok(Some(opened)),
            Err(fatal) => match fatal.loss() {
                Some(Loss::Log) if is_suspect => Ok(None),
                Some(Loss::State) if self.dir.has(Marker::LogLost) => Ok(None),
                Some(Loss::State) => {
                    // The WAL opened successfully; only the store is damaged.
                    self.dir.clear(&[Marker::LogUnread]).await?;
                    Err(fatal)
                }
                _ => Err(fatal),
            },
        }
    }

    async fn is_log_empty(&self, known: &Known) -> bool {
        if planted!("damaged_state_kept_with_empty_wal") {
            return false;
        }
        open_log(self.config, self.platform, known.identity)
            .await
            .is_ok_and(|(_, log)| log.is_fresh())
    }

    fn classify(&self, opened: Option<&Opened>, is_leaving: bool) -> Stored {
        let marked = [
            (Marker::Superseded, Stored::Superseded),
            (Marker::Removed, Stored::Removed),
            (Marker::LogLost, Stored::OldCopy),
            (Marker::Forked, Stored::Forked),
        ];
        match opened {
            None if is_leaving => Stored::Superseded,
            None => Stored::Lost,
            Some(opened) if opened.is_fresh() => Stored::Empty,
            Some(_) => marked
                .iter()
                .find(|(marker, _)| self.dir.has(*marker))
                .map_or(Stored::Intact, |it| it.1),
        }
    }

    /// Returns the members as far as they are known without the WAL and the store.
    async fn members(&self, known: &mut Known) -> Result<Vec<MemberRecord>, Fatal> {
        let kept = MembersFile::read(&*self.platform.disk).await.unwrap_or_default().members;
        if !kept.is_empty() {
            return Ok(kept);
        }
        Ok(known.members(self.config, self.platform, Some(self.port)).await?.to_vec())
    }

    /// Closes the storage on a blocking thread, because closing a store writes and fsyncs.
    async fn close(&self, opened: Option<Opened>) {
        blocking(&self.platform.disk, move || drop(opened)).await;
    }

    /// Polls the peers until there is a decision to act on. Returns `None` if the directory must be examined again.
    async fn settle(&mut self, mut found: Found) -> Result<Option<(Known, Opened)>, Fatal> {
        let mut decision = decide(&found.local, None);
        let (mut heard, mut rival, mut repair) =
            (PeerResponses::default(), None, self.repair(&found.known));
        let (mut rejoining, mut grace) = (Rejoining::new(), RivalGrace::default());
        let (began, identity) = (self.platform.clock.now(), found.known.identity);
        if decision == Decision::Ask {
            self.show(&found).await;
            if found.opened.is_none() {
                repair.open_own(&self.dir).await?;
            }
        } else {
            machine_check::ask(self.config, self.platform, identity, &found.local).await?;
        }
        for round in 0u32.. {
            match &decision {
                Decision::Repair(wait) => {
                    self.reminder.say(self.platform.clock.now(), self.config.kind(), wait);
                    repair.set_members(&found.local.members);
                    if let Some(new) = repair.fetch_rejoined(&mut rejoining, &heard).await? {
                        let old = found.opened.as_ref().map(Opened::history);
                        self.close(found.opened.take()).await;
                        repair.replace_log(&mut self.dir, new, &rejoining, old).await?;
                        self.repairs.found(RepairMethod::LogFromPeer, began);
                        return Ok(None);
                    }
                }
                // Do not warn at once: initial members rarely all start at the same time.
                Decision::Wait(wait) if round > 1 => {
                    self.reminder.say(self.platform.clock.now(), self.config.kind(), wait);
                }
                Decision::Ask | Decision::Wait(_) => {}
                _ => break,
            }
            if found.opened.is_none()
                && !self.dir.has(Marker::LogLost)
                && round >= ROUNDS_PER_REOPEN
                && !rejoining.has_asked()
            {
                repair.close_own().await;
                return Ok(None);
            }
            if round > 0 {
                self.platform.clock.sleep(RETRY_DELAY).await;
            }
            let wanted =
                rejoining.request(&heard).filter(|_| matches!(decision, Decision::Repair(_)));
            self.survey(&mut found, &mut heard, wanted).await;
            machine_check::check(self.config, identity, &found.local, &heard)?;
            // A silent voter is the better witness, so give it time to respond.
            if self.platform.clock.now() - began < 2 * self.config.election_timeout {
                heard.awaited_by.clear();
            }
            rival = self
                .find_rival(&found)
                .await
                .or_else(|| url_successor(self.config, identity, &found.local));
            heard.rival = rival.as_ref().map(|rival| rival.state);
            let (now, timeout) = (self.platform.clock.now(), self.config.election_timeout);
            decision = grace.apply(decide(&found.local, Some(&heard)), now, timeout);
        }
        repair.close_own().await;
        self.act(decision, found, &heard, rival).await
    }

    async fn act(
        &mut self,
        decision: Decision,
        Found { mut known, founders, opened, local }: Found,
        heard: &PeerResponses,
        rival: Option<Rival>,
    ) -> Result<Option<(Known, Opened)>, Fatal> {
        let disk = &*self.platform.disk;
        if local.is_forced && local.stored == Stored::Empty {
            tracing::warn!("--force-new-cluster has no effect: the data directory is empty");
            self.dir.mark(&[Marker::Forced]).await?;
        }
        let mut opened = match (decision.clone(), opened, rival) {
            (Decision::Removed(by), ..) => return Err(Fatal::Removed { by }),
            (Decision::NotForced(why), ..) => return Err(Fatal::NotForced(why)),
            (Decision::DiskLost(peer, life), ..) => {
                probe!("wiped member does not bootstrap");
                Known::of_cluster(known.identity, local.members).keep_members(disk).await?;
                return Err(Fatal::DiskLost { peer, life });
            }
            (Decision::Join, opened, Some(rival)) => {
                self.close(opened).await;
                self.join(&local, rival).await?;
                return Ok(None);
            }
            (_, opened, _) => opened.expect("a member without a WAL must wait or be repaired"),
        };
        match decision {
            Decision::Force => {
                tracing::warn!("--force-new-cluster: removing all other members from the cluster");
                opened.force(&mut known, self.platform.entropy.next_u64()).await?;
                self.dir.mark(&[Marker::Forced]).await?;
            }
            Decision::Resume { floor, term } => {
                probe!("member resumes from an old data directory");
                tracing::warn!(
                    index = floor.index,
                    "no quorum has intact data: resuming from an old copy to elect the voter with the newest log"
                );
                let known_ranks =
                    heard.responses.values().map(|(standing, _)| standing.life.disks_lost());
                opened.resume(floor, term, known_ranks.max().unwrap_or(0), local.id).await?;
                // The `LogLost` marker stays until the member has caught up.
                self.dir.clear(&[Marker::LogUnread, Marker::Forked]).await?;
                return Ok(Some((known, opened)));
            }
            _ if opened.is_fresh() && known.joins => {
                fact(Fact::BeginsNewLog);
                known.keep_members(disk).await?;
            }
            _ => founders.keep(disk, opened.is_fresh()).await?,
        }
        self.dir.clear(&Marker::FINDINGS).await?;
        Ok(Some((known, opened)))
    }

    /// Sets any data aside, clears the data directory, and initializes it for this member's identity in `rival`.
    async fn join(&mut self, local: &Local, rival: Rival) -> Result<(), Fatal> {
        tracing::warn!(identity = %rival.identity, "joining another cluster that lists this member's peer URL");
        self.joined = Some(rival.state.has_leader());
        if local.stored == Stored::Intact {
            self.dir.mark(&[Marker::Superseded]).await?;
        }
        if local.has_data {
            self.dir.set_aside(true).await?;
        }
        self.dir.forget_member().await?;
        Known::of_cluster(rival.identity, rival.members).keep_members(&*self.platform.disk).await
    }

    /// Clears the data directory if a joining member without a WAL is reported as removed. It may have been given the
    /// id of a removed predecessor at the same URL, so the next boot must look up its id again.
    async fn start_over(&mut self, fatal: Fatal) -> Fatal {
        let has_log = self.dir.has(Marker::Removed)
            || self.dir.has(Marker::LogLost) && !self.dir.has(Marker::LogDamaged);
        if !self.config.joins || has_log || !matches!(fatal, Fatal::Removed { .. }) {
            return fatal;
        }
        let emptied = async {
            let disk = &self.platform.disk;
            let identity = MembersFile::read(&**disk).await.and_then(|kept| kept.identity);
            let has_state = match identity.filter(|_| self.dir.has_state()) {
                Some(identity) => {
                    Repair::new(self.config, self.platform, self.port, identity)
                        .has_data(&self.dir)
                        .await
                }
                None => false,
            };
            if has_state {
                self.dir.set_aside(true).await?;
            }
            self.dir.forget_member().await
        };
        emptied.await.err().unwrap_or(Fatal::StartsAnew(Box::new(fatal)))
    }
}

fn log_ids(identity: Identity) {
    tracing::info!(
        member = format_args!("{:x}", identity.member_id),
        cluster = format_args!("{:x}", identity.cluster_id),
        "determined the member and cluster ids"
    );
}

#[cfg(not(madsim))]
#[cfg(test)]
mod tests;
