//! Carries out the effects of [`Startup::step`] on the disk and the network, and feeds the results back.

mod local_store;
mod peers;

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use mettle_core::config::{Config, host};
use mettle_core::consensus::types::{HardState, Index, SafetyViolation};
use mettle_core::identity::{BootId, Identity};
use mettle_core::mvcc::Store;
use mettle_core::node::integrity::repair_stats::RepairMethod;
use mettle_core::node::membership::initial_members::founders;
use mettle_core::node::membership::known_peers_file;
use mettle_core::node::metrics::Metrics;
use mettle_core::node::storage::snapshot;
use mettle_core::node::wait_reasons::{Reminder, Wait};
use mettle_core::node::{Fatal, Handle, Loss};
use mettle_core::peer::{self, Position};
use mettle_core::platform::{Platform, blocking};
use tokio::sync::Notify;

use super::listeners::PeerPort;
use super::startup::{
    Boot, ClusterView, Data, Effect, Event, Exit, Failure, Flags, Part, Reading, Startup,
    StateFault,
};
use super::storage::{Opened, begin_log};
use super::{birth_stamp, contents, data_dir};
use crate::api::MetricsService;
use crate::probe;
use crate::probe::{Fact, fact};

/// For how many election timeouts an only initial member listens before it founds a cluster.
const FOUNDING_TIMEOUTS: u32 = 5;

/// Why [`Driver::run`] has returned.
pub(super) enum Outcome {
    Serve(ClusterView, Box<Opened>),
    Halt(Wait),
    /// The process must end, through [`Driver::finish`].
    End,
}

/// The parts of the process that exist before the member starts.
pub(super) struct Host {
    pub(super) config: Config,
    pub(super) platform: Platform,
    pub(super) port: Arc<PeerPort>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) pages: MetricsService,
}

pub(super) struct Driver {
    pub(super) host: Host,
    startup: Startup,
    effects: VecDeque<Effect>,
    /// The ids of the latest effect that named any.
    identity: Identity,
    opened: Option<Opened>,
    /// The store, if only it is open. Its intact records are served to peers.
    own: Option<Arc<Store>>,
    progress: local_store::Progress,
    /// The latest loss or failure, for the message of an exit.
    error: Option<Fatal>,
    /// The running member, and the last index in its WAL at startup.
    member: Option<(Handle, Index)>,
    /// Notified when a member that resumed from an old copy has caught up.
    pub(super) caught_up: Arc<Notify>,
    reminder: Reminder,
    began: Instant,
    /// The number and the end of the latest round of requests.
    round: (usize, Instant),
}

fn is_loopback(host: &str) -> bool {
    host == "localhost"
        || host.trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

/// Summarises the configuration for the startup decision.
pub(super) fn flags(config: &Config, random: u64) -> Flags {
    let others = config.initial_cluster.iter().filter(|it| it.name != config.name);
    let listens = !config.listen_peer.is_empty();
    let founds_with_quorum = config.limits.founds_with_quorum;
    let is_remote = |url: &String| !is_loopback(&host(url));
    let waits = listens && !founds_with_quorum && config.own_peer_urls().iter().any(is_remote);
    Flags {
        founding_wait: if waits {
            FOUNDING_TIMEOUTS * config.election_timeout
        } else {
            Duration::ZERO
        },
        founds_with_quorum,
        urls: config.own_peer_urls(),
        names_url: config.own_peer_url().is_some(),
        other_urls: others.flat_map(|it| it.peer_urls.clone()).collect(),
        declared: config.identity().ok(),
        founders: founders(config),
        joins: config.joins,
        forces: config.stands_alone,
        kind: config.kind(),
        dial_period: if listens {
            peer::dial_period(config.election_timeout)
        } else {
            Duration::ZERO
        },
        election_timeout: config.election_timeout,
        incarnation: random.max(1),
    }
}

impl Driver {
    pub(super) fn new(host: Host) -> Driver {
        let now = host.platform.clock.now();
        Driver {
            startup: Startup::new(flags(&host.config, host.platform.entropy.next_u64())),
            host,
            effects: [Effect::List].into(),
            identity: Identity { cluster_id: 0, member_id: 0 },
            opened: None,
            own: None,
            progress: local_store::Progress::default(),
            error: None,
            member: None,
            caught_up: Arc::default(),
            reminder: Reminder::default(),
            began: now,
            round: (0, now),
        }
    }

    /// From now on, [`Driver::run`] watches over this running member.
    pub(super) fn attach(&mut self, handle: Handle, last_index: Index) {
        self.member = Some((handle, last_index));
    }

    /// Runs until the caller has something to do. If it is cancelled, only [`Driver::finish`] may follow.
    pub(super) async fn run(&mut self) -> Result<Outcome, Fatal> {
        // A member must stop serving before it records why.
        while !matches!(self.effects.back(), Some(Effect::Exit(_))) {
            match self.effects.pop_front().expect("a step ends with an effect that yields an event")
            {
                ref effect @ Effect::Serve(ref view) => {
                    report(effect.name());
                    let opened = self.opened.take().expect("the member has booted");
                    return Ok(Outcome::Serve(view.clone(), Box::new(opened)));
                }
                Effect::Halt(reason) => {
                    self.close().await;
                    return Ok(Outcome::Halt(reason));
                }
                effect => {
                    if let Some(event) = Box::pin(self.perform(effect)).await? {
                        self.effects = self.startup.step(event).into();
                    }
                }
            }
        }
        Ok(Outcome::End)
    }

    /// Records what the next process must know, and returns the error to exit with. `fatal` is a failure that the
    /// startup decision has not seen yet.
    pub(super) async fn finish(mut self, fatal: Option<Fatal>) -> Fatal {
        if let Some(fatal) = fatal {
            self.effects = self.startup.step(Event::Failed(failure(&fatal), self.data())).into();
            self.error = Some(fatal);
        }
        let Some(Effect::Exit(exit)) = self.effects.pop_back() else {
            unreachable!("a failure ends in an exit")
        };
        while let Some(effect) = self.effects.pop_front() {
            if let Err(error) = Box::pin(self.perform(effect)).await {
                // The next process will find the problem again.
                tracing::warn!(%error, "failed to record why the member stops");
                break;
            }
        }
        self.close().await;
        let config = &self.host.config;
        let bad_flags = config.identity().err().filter(|_| exit == Exit::BadFlags);
        let cause = bad_flags.map(Fatal::from).or(self.error.take()).unwrap_or(Fatal::LogLost);
        exit.into_fatal(cause, &config.own_peer_urls())
    }

    async fn perform(&mut self, effect: Effect) -> Result<Option<Event>, Fatal> {
        let name = effect.name();
        let event = self.carry_out(effect).await?;
        report(name);
        Ok(event)
    }

    async fn carry_out(&mut self, effect: Effect) -> Result<Option<Event>, Fatal> {
        if effect.replaces_files() {
            self.close().await;
        }
        let Host { config, platform, .. } = &self.host;
        Ok(Some(match effect {
            Effect::List => Event::Listed(data_dir::list(platform, config.limits.store).await?),
            Effect::Open(identity, reading) => self.open(identity, reading).await?,
            Effect::Survey { identity, contacts, window, rejoin } => {
                self.set_identity(identity);
                self.survey(contacts, window, rejoin).await
            }
            Effect::Listen => self.listen().await,
            Effect::Check { peers, start, scrubs } => {
                Event::Checked(self.check(&peers, start, scrubs).await?)
            }
            Effect::Fetch(from, boot) => Event::Fetched(self.fetch(&from, boot).await?),
            Effect::Boot(how, view) => Event::Booted(self.boot(how, &view).await?),
            effect => return self.apply(effect).await.map(|()| None),
        }))
    }

    /// Carries out an effect that yields no event.
    async fn apply(&mut self, effect: Effect) -> Result<(), Fatal> {
        let Platform { disk, clock, .. } = &self.host.platform;
        match effect {
            Effect::InstallState => {
                snapshot::put_in_place(disk).await?;
                probe!("member installs a peer's state");
            }
            Effect::BeginLog(boot, start) => self.begin_log(boot, start).await?,
            Effect::Show(identity, report, stake) => {
                let met = known_peers_file::read(&**disk, identity).await;
                self.host.port.show_stake(stake);
                self.host.port.show(identity, report, met);
            }
            Effect::Wait(reason) => self.explain(&reason),
            Effect::Sleep(delay) => clock.sleep(delay).await,
            Effect::Repaired(method) => {
                if method == RepairMethod::StateFromLog {
                    probe!("state rebuilt from the log");
                    tracing::warn!("the state file was damaged: rebuilding it from the WAL");
                }
                self.host.metrics.repairs.found(method, self.began);
            }
            effect => data_dir::change(disk, &effect).await?,
        }
        Ok(())
    }

    fn set_identity(&mut self, identity: Identity) {
        if std::mem::replace(&mut self.identity, identity) != identity && identity.member_id != 0 {
            tracing::info!(
                member = format_args!("{:x}", identity.member_id),
                cluster = format_args!("{:x}", identity.cluster_id),
                "determined the member and cluster ids"
            );
        }
    }

    pub(super) fn explain(&mut self, reason: &Wait) {
        let Host { config, platform, pages, .. } = &self.host;
        self.reminder.say(platform.clock.now(), config.kind(), reason);
        pages.explain(reason, config.kind());
    }

    async fn open(&mut self, identity: Identity, reading: Reading) -> Result<Event, Fatal> {
        self.set_identity(identity);
        let Host { config, platform, .. } = &self.host;
        let found = contents::examine(config, platform, identity, reading).await?;
        let has_files = found.contents.log != Part::Absent || found.contents.state != Part::Absent;
        if let Some(error) = found.error.as_ref().filter(|_| has_files && self.error.is_none()) {
            tracing::warn!(%error, "cannot start from this member's files");
        }
        (self.opened, self.error) = (found.opened, found.error);
        self.progress = local_store::Progress::default();
        self.lend(found.store);
        self.round.1 = self.host.platform.clock.now();
        Ok(Event::Opened(found.contents))
    }

    /// Closes the storage on a blocking thread, because closing a store writes and fsyncs.
    async fn close(&mut self) {
        let storage = (self.opened.take(), self.own.take());
        if storage.0.is_some() || storage.1.is_some() {
            self.host.port.lend(None);
            blocking(&self.host.platform.disk, move || drop(storage)).await;
        }
    }

    async fn boot(&mut self, how: Boot, view: &ClusterView) -> Result<BootId, Fatal> {
        let ClusterView { identity, founders, .. } = view;
        self.set_identity(*identity);
        if matches!(how, Boot::First { .. }) {
            self.close().await;
            let Host { config, platform, .. } = &self.host;
            self.opened = Some(Opened::create(config, platform, *identity).await?);
            if founders.is_empty() {
                fact(Fact::BeginsNewLog);
            }
        }
        let opened = self.opened.as_mut().expect("a member boots only from sound storage");
        let Host { config, platform, .. } = &self.host;
        let boot = opened.boot(how, founders, config, platform).await?;
        birth_stamp::renew(&*platform.disk).await?;
        Ok(boot)
    }

    async fn begin_log(&self, boot: BootId, start: Position) -> Result<(), Fatal> {
        let Host { config, platform, .. } = &self.host;
        fact(Fact::BeginsNewLog);
        data_dir::remove_log(&platform.disk).await?;
        // In this term the old incarnation may have voted for any candidate.
        let (vote, index) = (self.identity.member_id, start.index);
        let hard_state = HardState { term: start.term, vote, commit: index };
        begin_log(config, platform, self.identity, boot, hard_state).await?;
        birth_stamp::renew(&*platform.disk).await?;
        probe!("member rejoined with a new incarnation");
        tracing::warn!(life = %boot, index, "rejoined the cluster with a new incarnation");
        Ok(())
    }

    /// Returns the running member's data. While it replays its WAL, its store shows past memberships.
    fn data(&self) -> Option<Data> {
        let (handle, last_index) = self.member.as_ref()?;
        let store = handle.store();
        let history = handle.shared().register.own().report().history.clone();
        (store.applied().index >= history.last.index.min(*last_index))
            .then(|| contents::data(&store, history, &[], 0))
    }
}

/// Tells the simulator that an effect is complete, so that it can crash the member there.
fn report(effect: Option<&'static str>) {
    if let Some(what) = effect {
        fact(Fact::Other { what, number: 0 });
    }
}

fn failure(fatal: &Fatal) -> Failure {
    match (fatal, fatal.loss()) {
        (Fatal::Removed { .. }, _) => Failure::Removed,
        (Fatal::Forked, _) => Failure::Forked,
        (Fatal::Disowned { by, .. }, _) => Failure::OldCopy(*by),
        // The leader's heartbeat can reveal an old copy before a peer rejects it.
        (Fatal::Broken(SafetyViolation::LostEntries { .. }), _) => Failure::OldCopy(0),
        (Fatal::Differs { .. }, _) => Failure::State(StateFault::Differs),
        (_, Some(Loss::State)) => Failure::State(StateFault::Damaged),
        (_, Some(Loss::Log)) if fatal.is_unreadable() => Failure::WalUnreadable,
        (_, Some(Loss::Log)) => Failure::WalDamaged,
        (_, None) => Failure::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_copy_gets_the_same_marker_however_it_is_detected() {
        let heartbeat = Fatal::Broken(SafetyViolation::LostEntries { known: 69, last: 60 });
        let rejection = Fatal::Disowned { by: 2, why: String::new() };
        assert_eq!(
            [heartbeat, rejection].each_ref().map(failure),
            [Failure::OldCopy(0), Failure::OldCopy(2)]
        );
    }
}
