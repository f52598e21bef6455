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
//! [`Rejoin`]: crate::command::Rejoin

mod own_state;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;

use super::opened::{begin_log, open_log};
use super::roster::Known;
use super::start_over::remove_log;
use crate::config::Config;
use crate::consensus::types::{HardState, NodeId};
use crate::identity::{Identity, Life};
use crate::mvcc::{AppliedMark, Store};
use crate::node::declared::others;
use crate::node::members_file::Kept;
use crate::node::repairs::{Means, Repairs};
use crate::node::snapshot::{self, STATE_FILE};
use crate::node::{Fatal, Loss};
use crate::peer::{self, Beginning, Speaker, Standing};
use crate::platform::{Disk, Open, Platform, blocking};
use crate::probe::{Fact, fact};
use crate::{planted, probe};

/// Says that the log is not to be trusted.
pub(super) const LOG_LOST: &str = "log.lost";
/// Says the same of the state.
pub(super) const STATE_LOST: &str = "state.lost";
/// Says that the state is whole, and another than that of a quorum.
pub(super) const STATE_DIFFERS: &str = "state.differs";

/// Pause between two questions to the others.
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(200);
/// So many questions pass before the member says again for what it waits.
const QUESTIONS_BETWEEN_WORDS: u32 = 50;
/// When so many questions have brought no state, the member's own will do, if it is whole after all: it may be
/// that every member waits for the others.
const QUESTIONS_BEFORE_OWN: u32 = 20;
/// Chunks of a state between the wire and the disk.
const CHUNKS_MAX: usize = 4;

/// Notes what is lost, for the next process of the member, if there is hope for it. The cluster has as many voters as
/// were `declared`, if nobody came or went.
pub(super) async fn leave_word(fatal: Fatal, declared: usize, disk: &Arc<dyn Disk>) -> Fatal {
    let Some(loss) = fatal.loss() else { return fatal };
    let kept = Kept::read(&**disk).await.unwrap_or_default();
    let word = match loss {
        Loss::Log if kept.others_decide(declared) => LOG_LOST,
        Loss::Log => return Fatal::BeyondHelp(Box::new(fatal)),
        Loss::State if matches!(fatal, Fatal::Differs { .. }) => STATE_DIFFERS,
        Loss::State => STATE_LOST,
    };
    let left = async {
        disk.open(word, Open::Truncate).await?.sync_data().await?;
        disk.sync_dir("").await
    };
    if let Err(error) = left.await {
        // The next process finds out by itself.
        tracing::warn!(%error, "no word of the damage is left in the data directory");
    }
    Fatal::StartsAnew(Box::new(fatal))
}

/// Mends what the last process found damaged, and notes the means. The event loop says when the member is whole.
pub(super) async fn mend(
    config: &Config,
    platform: &Platform,
    known: &mut Known,
    repairs: &Repairs,
) -> Result<(), Fatal> {
    let disk = &platform.disk;
    let (log, state) = (is_there(disk, LOG_LOST).await?, is_there(disk, STATE_LOST).await?);
    let differs = is_there(disk, STATE_DIFFERS).await?;
    if !log && !state && !differs {
        return Ok(());
    }
    let began = platform.clock.now();
    let kept = Kept::read(&**disk).await.unwrap_or_default().members;
    let identity = known.identity;
    let others = if kept.is_empty() {
        known.others(config, platform).await?
    } else {
        others(&*platform.net, &kept, identity.member_id)
    };
    let mut repair = Repair { config, platform, identity, others };
    let means = if log {
        repair.log().await?;
        Means::LogFromPeer
    } else {
        repair.state(!differs).await?
    };
    repairs.found(means, began);
    // With a log that is lost, the state has been replaced too.
    for word in [STATE_LOST, STATE_DIFFERS, LOG_LOST] {
        snapshot::remove_if_there(disk, word).await?;
    }
    disk.sync_dir("").await.map_err(Fatal::io("sync the data directory"))
}

pub(super) async fn is_there(disk: &Arc<dyn Disk>, path: &str) -> Result<bool, Fatal> {
    match disk.open(path, Open::Existing).await {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(Fatal::io(format!("open {path}"))(error)),
    }
}

struct Repair<'a> {
    config: &'a Config,
    platform: &'a Platform,
    identity: Identity,
    others: BTreeMap<NodeId, SocketAddr>,
}

impl Repair<'_> {
    /// The log is whole, and says from where on a state is needed. The member's own `may_do` if nobody else
    /// has one.
    async fn state(&mut self, may_do: bool) -> Result<Means, Fatal> {
        let disk = &self.platform.disk;
        let (_, log) = open_log(self.config, self.platform, self.identity).await?;
        let start = log.snapshot.index;
        if start == 0 {
            snapshot::remove_if_there(disk, STATE_FILE).await?;
            disk.sync_dir("").await.map_err(Fatal::io("sync the data directory"))?;
            probe!("state made anew from the log");
            tracing::warn!("the state was damaged: it is made anew from the log");
            return Ok(Means::StateFromLog);
        }
        if self.others.is_empty() {
            let is_whole = may_do && self.own_state_does(start).await?;
            return if is_whole { Ok(Means::StateKept) } else { Err(Fatal::StateLost { start }) };
        }
        if may_do && self.mends_records(start).await? {
            probe!("damaged records mended at a start");
            return Ok(Means::RecordsFromPeer);
        }
        let own = self.speaker(Life::default());
        for question in 0.. {
            self.say(question, "the state is damaged: waiting for another member to send its own");
            if question == QUESTIONS_BEFORE_OWN && may_do && self.own_state_does(start).await? {
                return Ok(Means::StateKept);
            }
            let (to, addr) = self.other(question).await;
            if self
                .take_state(own, to, addr, |store| store.applied().index >= start)
                .await?
                .is_some()
            {
                return Ok(Means::StateFromPeer);
            }
            self.platform.clock.sleep(ASK_AGAIN_AFTER).await;
        }
        unreachable!("there is always another question")
    }

    /// Asks to be taken in anew, until the log has done so and a state came that includes that entry.
    async fn log(&mut self) -> Result<(), Fatal> {
        if self.others.is_empty() {
            return Err(Fatal::LogLost);
        }
        let incarnation = self.platform.entropy.next_u64().max(1);
        let mut life = Life::default().anew(incarnation);
        for question in 0.. {
            self.say(question, "the log is lost: waiting for a quorum of the other members");
            let (to, addr) = self.other(question).await;
            let own = self.speaker(life);
            match peer::ask_standing(self.platform, own, to, addr).await {
                Ok(Standing { is_removed: true, .. }) => return Err(Fatal::Removed { by: to }),
                Ok(Standing { life: known, .. }) if known == life => {
                    let includes = |store: &Store| {
                        store
                            .cluster()
                            .lives()
                            .any(|known| known == (self.identity.member_id, life))
                    };
                    if let Some(mark) = self.take_state(own, to, addr, includes).await? {
                        return self.begin_log(life, mark).await;
                    }
                }
                Ok(Standing { life: known, .. }) => {
                    // Another peer may still know an earlier life.
                    if known.incarnation != incarnation && known.disks_lost() >= life.disks_lost() {
                        life = known.anew(incarnation);
                    }
                }
                Err(status) => tracing::debug!(%status, "member {to:x} does not answer"),
            }
            self.platform.clock.sleep(ASK_AGAIN_AFTER).await;
        }
        unreachable!("there is always another question")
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

    fn say(&self, question: u32, what: &str) {
        if question.is_multiple_of(QUESTIONS_BETWEEN_WORDS) {
            tracing::warn!(others = self.others.len(), "{what}");
        }
    }

    /// Puts the state of another member in the place of this one's, if it will do. Says where it stands.
    async fn take_state(
        &self,
        own: Speaker,
        to: NodeId,
        addr: SocketAddr,
        will_do: impl FnOnce(&Store) -> bool,
    ) -> Result<Option<AppliedMark>, Fatal> {
        let Repair { config, platform, identity, .. } = self;
        let state = match peer::ask_state(platform, own, to, addr).await {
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
        let (mark, will_do) = (store.applied(), will_do(&store));
        blocking(&platform.disk, move || drop(store)).await;
        if !will_do {
            probe!("state of another will not do");
            return Ok(None);
        }
        snapshot::put_in_place(&platform.disk).await?;
        probe!("member takes the state of another");
        tracing::warn!(
            from = format_args!("{to:x}"),
            index = mark.index,
            "state taken from another member"
        );
        Ok(Some(mark))
    }

    /// Begins a log behind the state. Up to the end the word of the loss stands: whatever is left of a log
    /// after a crash in between counts for nothing.
    async fn begin_log(&self, life: Life, mark: AppliedMark) -> Result<(), Fatal> {
        let disk = &self.platform.disk;
        fact(Fact::BeginsNewLog);
        remove_log(disk).await?;
        let AppliedMark { index, term } = mark;
        // In this term the old life may have voted for anybody.
        let stands = HardState { term, vote: self.identity.member_id, commit: index };
        begin_log(self.config, self.platform, self.identity, life, stands).await?;
        probe!("member taken in anew");
        tracing::warn!(%life, index, "the cluster has taken this member in anew");
        Ok(())
    }
}
