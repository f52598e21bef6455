//! Brings a member from its data directory to an open log and state: it gathers what [`decide`] needs, and acts on it.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;

use super::data_dir::{DataDir, Marker};
use super::decision::{Decision, Heard, Local, Stored, decide};
use super::listeners::PeerPort;
use super::opened::Opened;
use super::repair::{Rejoining, Repair};
use super::rival::{Rival, Seeker};
use super::roster::{self, Known};
use crate::command::MemberRecord;
use crate::config::Config;
use crate::consensus::types::NodeId;
use crate::identity::{Identity, Life};
use crate::node::declared::others;
use crate::node::members_file::Kept;
use crate::node::repairs::{Means, Repairs};
use crate::node::waiting::Reminder;
use crate::node::{Fatal, Loss, met_file};
use crate::peer::{self, Beginning, Condition, Report, Speaker};
use crate::platform::{Platform, blocking};
use crate::probe::{Fact, fact};
use crate::{planted, probe};

/// Pause between two rounds of requests.
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(200);
/// A log that could not be opened is tried again after this many rounds without a repair.
const ROUNDS_PER_LOOK: u32 = 25;

pub(super) struct Startup<'a> {
    /// `joins` is that of the flags.
    pub(super) config: &'a Config,
    pub(super) platform: &'a Platform,
    pub(super) port: &'a PeerPort,
    pub(super) repairs: &'a Repairs,
    pub(super) dir: DataDir,
    pub(super) reminder: Reminder,
    /// Set once this process has joined a rival cluster. True if that cluster had a leader.
    pub(super) joined: Option<bool>,
}

/// What one pass over the data directory has found.
struct Found {
    known: Known,
    /// `known` before log and state were read.
    founders: Known,
    opened: Option<Opened>,
    local: Local,
}

impl<'a> Startup<'a> {
    /// Returns once the member may take part.
    pub(super) async fn run(mut self) -> Result<(Known, Opened), Fatal> {
        let is_forced = self.config.stands_alone && !self.dir.has(Marker::Forced);
        if !self.config.stands_alone {
            self.dir.clear(&[Marker::Forced]).await?;
        } else if !is_forced {
            tracing::warn!(
                "--force-new-cluster has acted already, and is ignored until a start without it"
            );
        }
        loop {
            let is_forced = is_forced && !self.dir.has(Marker::Forced);
            let found = self.examine(is_forced).await?;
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

    /// Repairs a damaged state, and opens log and state if they can be trusted.
    async fn examine(&mut self, is_forced: bool) -> Result<Found, Fatal> {
        let mut known = Known::find_through(self.config, self.platform, Some(self.port)).await?;
        tell_ids(known.identity);
        let founders = known.clone();
        let config = Config { joins: known.joins, ..self.config.clone() };
        let is_suspect =
            [Marker::LogUnread, Marker::LogLost].iter().any(|marker| self.dir.has(*marker));
        let differs = self.dir.has(Marker::StateDiffers);
        if !is_suspect && (differs || self.dir.has(Marker::StateLost)) {
            let (began, members) = (self.platform.clock.now(), self.members(&mut known).await?);
            let mut repair = self.repair(&known);
            repair.set_members(&members);
            let means = repair.state(&self.dir, differs && !is_forced, is_forced).await?;
            self.repairs.found(means, began);
            self.dir.clear(&[Marker::StateLost, Marker::StateDiffers]).await?;
        }
        let opened = self.open(&config, &mut known, is_suspect).await?;
        let stored = self.classify(opened.as_ref());
        let members = match &opened {
            Some(_) => known.members(self.config, self.platform, Some(self.port)).await?.to_vec(),
            None => self.members(&mut known).await?,
        };
        let local = Local {
            stored,
            id: known.identity.member_id,
            incarnation: opened.as_ref().map_or(0, |opened| opened.life().incarnation),
            history: opened.as_ref().map(Opened::history).unwrap_or_default(),
            members,
            has_data: opened.as_ref().is_some_and(Opened::has_data),
            is_forced,
        };
        Ok(Found { known, founders, opened, local })
    }

    /// `is_suspect` if an earlier process has found fault with the log. The log is then repaired unless it opens.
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
                    // The log has opened.
                    self.dir.clear(&[Marker::LogUnread]).await?;
                    Err(fatal)
                }
                _ => Err(fatal),
            },
        }
    }

    fn classify(&self, opened: Option<&Opened>) -> Stored {
        let marked = [
            (Marker::Superseded, Stored::Superseded),
            (Marker::Removed, Stored::Removed),
            (Marker::LogLost, Stored::OldCopy),
            (Marker::Forked, Stored::Forked),
        ];
        match opened {
            None => Stored::Lost,
            Some(opened) if opened.is_fresh() => Stored::Empty,
            Some(_) => marked
                .iter()
                .find(|(marker, _)| self.dir.has(*marker))
                .map_or(Stored::Intact, |it| it.1),
        }
    }

    /// The members as far as they are known without log and state.
    async fn members(&self, known: &mut Known) -> Result<Vec<MemberRecord>, Fatal> {
        let kept = Kept::read(&*self.platform.disk).await.unwrap_or_default().members;
        if !kept.is_empty() {
            return Ok(kept);
        }
        Ok(known.members(self.config, self.platform, Some(self.port)).await?.to_vec())
    }

    /// Closing a state writes and syncs.
    async fn close(&self, opened: Option<Opened>) {
        blocking(&self.platform.disk, move || drop(opened)).await;
    }

    /// Asks the peers until the decision is one to act on. Returns `None` if the directory must be examined again.
    async fn settle(&mut self, mut found: Found) -> Result<Option<(Known, Opened)>, Fatal> {
        let mut decision = decide(&found.local, None);
        let (mut heard, mut rival, mut repair) =
            (Heard::default(), None, self.repair(&found.known));
        let mut rejoining = Rejoining::new();
        let began = self.platform.clock.now();
        if decision == Decision::Ask {
            self.show(&found).await;
            if found.opened.is_none() {
                repair.open_own(&self.dir).await?;
            }
        }
        for round in 0u32.. {
            match &decision {
                Decision::Repair(wait) => {
                    self.reminder.say(self.platform.clock.now(), wait);
                    repair.set_members(&found.local.members);
                    if let Some(new) = repair.fetch_rejoined(&mut rejoining, &heard).await? {
                        let old = found.opened.as_ref().map(Opened::history);
                        self.close(found.opened.take()).await;
                        repair.replace_log(&mut self.dir, new, &rejoining, old).await?;
                        self.repairs.found(Means::LogFromPeer, began);
                        return Ok(None);
                    }
                }
                // Founders are seldom all there in the first round.
                Decision::Wait(wait) if round > 1 => {
                    self.reminder.say(self.platform.clock.now(), wait);
                }
                Decision::Ask | Decision::Wait(_) => {}
                _ => break,
            }
            if found.opened.is_none()
                && !self.dir.has(Marker::LogLost)
                && round >= ROUNDS_PER_LOOK
                && !rejoining.has_asked()
            {
                repair.close_own().await;
                return Ok(None);
            }
            if round > 0 {
                self.platform.clock.sleep(ASK_AGAIN_AFTER).await;
            }
            let wanted =
                rejoining.request(&heard).filter(|_| matches!(decision, Decision::Repair(_)));
            self.survey(&mut found, &mut heard, wanted).await;
            rival = self.find_rival(&found).await;
            heard.rival = rival.as_ref().map(|rival| rival.has_leader);
            decision = decide(&found.local, Some(&heard));
        }
        repair.close_own().await;
        self.act(decision, found, &heard, rival).await
    }

    /// Lets the peers see why this member does not take part.
    async fn show(&self, Found { known, opened, local, .. }: &Found) {
        let condition = match local.stored {
            Stored::Empty => Condition::Empty,
            Stored::OldCopy => Condition::OldCopy,
            _ => Condition::Waiting,
        };
        let term = opened.as_ref().map_or(0, |opened| opened.stored.hard_state.term);
        let report = Report {
            condition,
            term,
            history: local.history.clone(),
            members: local.members.clone(),
        };
        self.port.show(
            known.identity,
            report,
            met_file::read(&*self.platform.disk, known.identity).await,
        );
    }

    /// Asks all peers at once. One of them may be asked to give this member a new incarnation.
    async fn survey(&self, found: &mut Found, heard: &mut Heard, wanted: Option<(NodeId, Life)>) {
        let (identity, local) = (found.known.identity, &mut found.local);
        let peers = others(&*self.platform.net, &local.members, local.id);
        let ask = async |(&to, &addr)| {
            let life =
                wanted.filter(|(asked, _)| *asked == to).map(|(_, life)| life).unwrap_or_default();
            let own = Speaker { identity, beginning: Beginning { life, ..Beginning::default() } };
            Some((to, peer::ask_report(self.platform, own, to, addr).await.ok()?))
        };
        let responses: BTreeMap<_, _> =
            join_all(peers.iter().map(ask)).await.into_iter().flatten().collect();
        if matches!(local.stored, Stored::Empty | Stored::Lost | Stored::OldCopy)
            && !planted!("S36")
        {
            // The callers of an empty founder are left for the search for a rival.
            let is_founder = local.stored == Stored::Empty && !found.known.joins;
            let callers = if is_founder { Vec::new() } else { self.port.callers().take() };
            if let Some(members) =
                roster::current(self.platform, identity, &peers, &responses, callers).await
                && members != local.members
            {
                probe!("lost member learns who the others are by now");
                local.members = members;
            }
        }
        // What an empty member is told stays true: it has promised nothing since.
        if local.stored != Stored::Empty {
            heard.responses.clear();
        }
        heard.responses.extend(responses);
    }

    async fn find_rival(&self, Found { known, opened, local, .. }: &Found) -> Option<Rival> {
        let opened = opened
            .as_ref()
            .filter(|_| local.is_alone() || local.stored == Stored::Empty && !known.joins)?;
        if local.is_alone() && !self.config.listen_peer.is_empty() {
            self.platform.clock.sleep(peer::dial_period(self.config.election_timeout)).await;
        }
        let (cluster, lineage) = (opened.cluster(), &local.history.lineage);
        let (config, platform, identity) = (self.config, self.platform, known.identity);
        let seeker = Seeker {
            config,
            platform,
            identity,
            members: &local.members,
            cluster: &cluster,
            lineage,
        };
        // Two clusters may list one member. Only a leader is a reason to change sides, or it would never settle.
        let is_better =
            |rival: &Rival| self.joined.is_none_or(|had_leader| !had_leader && rival.has_leader);
        seeker.find(&self.port.callers().take()).await.filter(is_better)
    }

    async fn act(
        &mut self,
        decision: Decision,
        Found { mut known, founders, opened, local }: Found,
        heard: &Heard,
        rival: Option<Rival>,
    ) -> Result<Option<(Known, Opened)>, Fatal> {
        let disk = &*self.platform.disk;
        if local.is_forced && local.stored == Stored::Empty {
            tracing::warn!("--force-new-cluster does nothing: the data directory is empty");
            self.dir.mark(&[Marker::Forced]).await?;
        }
        let mut opened = match (decision.clone(), opened, rival) {
            (Decision::Removed(by), ..) => return Err(Fatal::Removed { by }),
            (Decision::NotForced(why), ..) => return Err(Fatal::NotForced(why)),
            (Decision::DiskLost(peer, life), ..) => {
                probe!("member without its disk does not begin");
                Known::of_cluster(known.identity, local.members).keep_members(disk).await?;
                return Err(Fatal::DiskLost { peer, life });
            }
            (Decision::Join, opened, Some(rival)) => {
                self.close(opened).await;
                self.join(&local, rival).await?;
                return Ok(None);
            }
            (_, opened, _) => opened.expect("a member without a log only waits or is repaired"),
        };
        match decision {
            Decision::Force => {
                tracing::warn!("all other members are removed: this one goes on alone");
                opened.force(&mut known, self.platform.entropy.next_u64()).await?;
                self.dir.mark(&[Marker::Forced]).await?;
            }
            Decision::Resume { floor, term } => {
                probe!("old copy resumes");
                tracing::warn!(
                    index = floor.index,
                    "no quorum is intact: the voters elect the newest log among them"
                );
                let known_ranks =
                    heard.responses.values().map(|(standing, _)| standing.life.disks_lost());
                opened.resume(floor, term, known_ranks.max().unwrap_or(0), local.id).await?;
                // The marker stays until the member has caught up.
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

    /// Empties the directory, but for what is set aside, and makes it that of the rival cluster's member.
    async fn join(&mut self, local: &Local, rival: Rival) -> Result<(), Fatal> {
        tracing::warn!(identity = %rival.identity, "a cluster lists this member's peer URL: the member joins it");
        self.joined = Some(rival.has_leader);
        if local.has_data {
            self.dir.set_aside(true).await?;
        }
        self.dir.remove_state().await?;
        self.dir.remove_log().await?;
        self.dir.forget_member().await?;
        Known::of_cluster(rival.identity, rival.members).keep_members(&*self.platform.disk).await
    }

    /// A member that joins without a log may have been told the id of its removed predecessor at the same URL. The next
    /// process then asks again who it is.
    async fn start_over(&mut self, fatal: Fatal) -> Fatal {
        let has_log = self.dir.has(Marker::Removed)
            || self.dir.has(Marker::LogLost) && !self.dir.has(Marker::LogDamaged);
        if !self.config.joins || has_log || !matches!(fatal, Fatal::Removed { .. }) {
            return fatal;
        }
        let emptied = async {
            let disk = &self.platform.disk;
            let identity = Kept::read(&**disk).await.and_then(|kept| kept.identity);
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
            self.dir.remove_log().await?;
            self.dir.remove_state().await?;
            self.dir.forget_member().await
        };
        emptied.await.err().unwrap_or(Fatal::StartsAnew(Box::new(fatal)))
    }
}

fn tell_ids(identity: Identity) {
    tracing::info!(
        member = format_args!("{:x}", identity.member_id),
        cluster = format_args!("{:x}", identity.cluster_id),
        "this member knows its ids"
    );
}
