//! What a member has lost it gets back from the others, and nobody has to act.
//!
//! Whoever finds a log or a state damaged ends, and leaves word in the data directory. The next process of
//! the member mends before it does anything else.
//!
//! **The state** grows from the log: it is made anew from a log that begins at the first entry. Else its damaged
//! records are fetched from the others, and where that is not enough it is taken from another member.
//!
//! **The log** held what the member promised: entries that it acknowledged, and votes. A member without it
//! asks the others to take it in anew, in a later life. They say so through the log ([`Rejoin`]), and
//! nothing of the old life counts for that entry: a quorum of the *other* members holds it. So each
//! entry committed before it is on that quorum too, and no candidate without it finds a quorum, whomever the old
//! life voted for. The member takes a state that includes the entry, and begins a new log behind that state.
//!
//! A cluster of two cannot commit without both: there a lost log stays lost.
//!
//! Data that the new state may not include is set aside.
//!
//! [`Rejoin`]: crate::command::Rejoin

mod own_state;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;

use super::data_dir::{DataDir, Marker};
use super::decision::{Heard, is_running};
use super::listeners::PeerPort;
use super::opened::{begin_log, history, open_log};
use crate::command::MemberRecord;
use crate::config::Config;
use crate::consensus::types::{HardState, NodeId};
use crate::identity::{Identity, Life};
use crate::mvcc::{AppliedMark, Store};
use crate::node::declared::others;
use crate::node::event_loop::markers_in;
use crate::node::repairs::Means;
use crate::node::waiting::{Reminder, Wait};
use crate::node::{Fatal, snapshot};
use crate::peer::{self, Beginning, Condition, FirstLives, History, Position, Report, Speaker};
use crate::platform::{Platform, blocking};
use crate::probe::{Fact, fact};
use crate::{planted, probe};
use own_state::Progress;

/// Pause between two requests to the others.
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(200);
/// After this many requests without a state, the member checks its own again: every member may be waiting for the others.
const REQUESTS_BEFORE_OWN: u32 = 20;
/// Chunks of a state between the wire and the disk.
const CHUNKS_MAX: usize = 4;

pub(super) struct Repair<'a> {
    config: &'a Config,
    platform: &'a Platform,
    port: &'a PeerPort,
    identity: Identity,
    others: BTreeMap<NodeId, SocketAddr>,
    /// The member's own state, if it can be opened. Peers get its intact records.
    own: Option<Arc<Store>>,
}

/// The request of a member without a log for a new incarnation.
pub(super) struct Rejoining {
    incarnation: Option<u64>,
    life: Life,
    requests: usize,
}

impl Rejoining {
    pub(super) fn new() -> Rejoining {
        Rejoining { incarnation: None, life: Life::default(), requests: 0 }
    }

    /// Whether the cluster may have been asked.
    pub(super) fn has_asked(&self) -> bool {
        self.incarnation.is_some()
    }

    /// The peer to ask next, and the incarnation to ask for.
    pub(super) fn request(&mut self, heard: &Heard) -> Option<(NodeId, Life)> {
        let running: Vec<_> = heard.responses.iter().filter(|(_, it)| is_running(it)).collect();
        self.requests += 1;
        Some((*running.get(self.requests % running.len().max(1))?.0, self.life))
    }
}

/// The history of a state by itself.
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

    /// Repairs the state beside an intact log. One that `differs` is set aside. If `is_alone`, no peer is asked.
    pub(super) async fn state(
        &mut self,
        dir: &DataDir,
        differs: bool,
        is_alone: bool,
    ) -> Result<Means, Fatal> {
        let (_, log) = open_log(self.config, self.platform, self.identity).await?;
        let start = log.snapshot.index;
        if log.is_fresh() && dir.has_state() {
            // The disk of the log may not be mounted. The state is then all that is left.
            return Ok(Means::StateKept);
        }
        if start == 0 {
            if differs {
                dir.set_aside(false).await?;
            }
            dir.remove_state().await?;
            probe!("state made anew from the log");
            tracing::warn!("the state was damaged: it is made anew from the log");
            return Ok(Means::StateFromLog);
        }
        self.open_own(dir).await?;
        let lineage =
            markers_in(&log.entries).last().or_else(|| Some(self.own_from(start)?.lineage()));
        // Without a lineage, any history may be this member's.
        let own = lineage
            .map(|it| history(it, &log.snapshot, &log.entries, log.hard_state.commit))
            .unwrap_or_default();
        let report =
            Report { condition: Condition::Waiting, history: own.clone(), ..Report::default() };
        self.port.show(self.identity, report, FirstLives::new());
        let means = if self.others.is_empty() || is_alone {
            let is_whole = !differs && self.own_state_does(dir, start).await?;
            if is_whole { Ok(Means::StateKept) } else { Err(Fatal::StateLost { start }) }
        } else {
            self.state_from_peers(dir, differs, start, &own).await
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
    ) -> Result<Means, Fatal> {
        let (mut reminder, mut progress) = (Reminder::default(), Progress::default());
        for request in 0.. {
            if !differs && self.mends_records(start, &mut progress).await? {
                probe!("damaged records mended at a start");
                return Ok(Means::RecordsFromPeer);
            }
            reminder.say(self.platform.clock.now(), &Wait::State);
            let is_due = request == REQUESTS_BEFORE_OWN
                || request % (10 * REQUESTS_BEFORE_OWN) == 2 * REQUESTS_BEFORE_OWN;
            if is_due && !differs && self.own_state_does(dir, start).await? {
                return Ok(Means::StateKept);
            }
            let (to, addr) = self.other(request).await;
            let will_do = |store: &Store| {
                store.applied().index >= start && !own.is_forked_from(&history_of(store))
            };
            if self.fetch(Life::default(), to, addr, will_do).await?.is_some() {
                self.close_own().await;
                if differs {
                    dir.set_aside(false).await?;
                }
                self.put_in_place().await?;
                return Ok(Means::StateFromPeer);
            }
            self.platform.clock.sleep(ASK_AGAIN_AFTER).await;
        }
        unreachable!("there is always another request")
    }

    /// Fetches a state once the cluster has given this member the new incarnation, and returns its history.
    pub(super) async fn fetch_rejoined(
        &self,
        rejoining: &mut Rejoining,
        heard: &Heard,
    ) -> Result<Option<History>, Fatal> {
        let incarnation =
            *rejoining.incarnation.get_or_insert_with(|| self.platform.entropy.next_u64().max(1));
        if rejoining.life.incarnation == 0 {
            rejoining.life = Life::default().anew(incarnation);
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

    /// Replaces state and log by the fetched state. `old` is the history of the log, if the log could be opened.
    pub(super) async fn replace_log(
        &mut self,
        dir: &mut DataDir,
        new: History,
        rejoining: &Rejoining,
        old: Option<History>,
    ) -> Result<(), Fatal> {
        let old = old.or_else(|| self.own.as_deref().map(history_of));
        self.close_own().await;
        // Whatever a crash leaves of either log from here on must not be opened.
        dir.mark(&[Marker::LogDamaged, Marker::LogLost]).await?;
        let is_included = |old: History| {
            !old.is_forked_from(&new) && !new.overrules(&old) && old.committed <= new.committed
        };
        if dir.has(Marker::StateDiffers) || !old.is_none_or(is_included) {
            dir.set_aside(true).await?;
        }
        self.put_in_place().await?;
        fact(Fact::BeginsNewLog);
        dir.remove_log().await?;
        let (Position { term, index }, life) = (new.committed, rejoining.life);
        // In this term the old incarnation may have voted for any candidate.
        let stands = HardState { term, vote: self.identity.member_id, commit: index };
        begin_log(self.config, self.platform, self.identity, life, stands).await?;
        probe!("member taken in anew");
        tracing::warn!(%life, index, "the cluster has taken this member in anew");
        dir.clear(&Marker::FINDINGS).await
    }

    fn speaker(&self, life: Life) -> Speaker {
        let beginning = Beginning { life, ..Beginning::default() };
        Speaker { identity: self.identity, beginning }
    }

    /// Whom a question goes to: the others in turn. When all were asked in vain, each round one of them says who they
    /// are by now: another member may have the place of one that this member knows, and lead.
    async fn other(&mut self, question: u32) -> (NodeId, SocketAddr) {
        let others = self.others.len() as u32;
        let (round, turn) = (question / others, question % others);
        if round > 0 && round % others == turn && !planted!("S36") {
            self.learn_from(self.at(turn).1).await;
        }
        self.at(turn % self.others.len() as u32)
    }

    fn at(&self, turn: u32) -> (NodeId, SocketAddr) {
        let other = self.others.iter().nth(turn as usize);
        other.map(|(&to, &addr)| (to, addr)).expect("there are others")
    }

    async fn learn_from(&mut self, addr: SocketAddr) {
        let Identity { cluster_id, member_id } = self.identity;
        let Ok(roster) = peer::ask_members(self.platform, addr).await else { return };
        let is_of_it = roster.members.iter().any(|member| member.id == member_id);
        let found = others(&*self.platform.net, &roster.members, member_id);
        if roster.cluster_id == cluster_id && is_of_it && !found.is_empty() && found != self.others
        {
            probe!("lost member learns who the others are by now");
            self.others = found;
        }
    }

    /// Writes the state of another member beside this one's. Returns its history if it will do.
    async fn fetch(
        &self,
        life: Life,
        to: NodeId,
        addr: SocketAddr,
        will_do: impl FnOnce(&Store) -> bool,
    ) -> Result<Option<History>, Fatal> {
        let Repair { config, platform, identity, .. } = self;
        let state = match peer::ask_state(platform, self.speaker(life), to, addr).await {
            Ok(state) => state,
            Err(status) => {
                tracing::debug!(%status, "member {to:x} does not send its state");
                return Ok(None);
            }
        };
        let (taker, chunks) = mpsc::channel(CHUNKS_MAX);
        let written = snapshot::write(platform, *identity, config.limits.store, chunks, false);
        let (_, written) = tokio::join!(state.hand_on(taker), written);
        let store = match written {
            Err(Fatal::Store(error)) if error.is_of_snapshot() => {
                tracing::warn!(%error, "the state of member {to:x} did not come as a whole");
                return Ok(None);
            }
            written => written?,
        };
        let (new, will_do) = (history_of(&store), will_do(&store));
        blocking(&platform.disk, move || drop(store)).await;
        if !will_do {
            probe!("state of another will not do");
            return Ok(None);
        }
        tracing::warn!(
            from = format_args!("{to:x}"),
            index = new.committed.index,
            "state taken from another member"
        );
        Ok(Some(new))
    }

    async fn put_in_place(&self) -> Result<(), Fatal> {
        snapshot::put_in_place(&self.platform.disk).await?;
        probe!("member takes the state of another");
        Ok(())
    }
}
