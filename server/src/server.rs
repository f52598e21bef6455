//! Assembles a member and runs it until it is stopped or fails.
//!
//! The data directory is locked and the ports are bound before anything is written. Then `startup` decides how the
//! member starts, and `driver` opens the WAL and the store, queries the peers and repairs any damage. Only then are
//! clients served; the peer and metrics ports respond from the start.

mod birth_stamp;
mod contents;
mod data_dir;
mod driver;
mod kind_check;
mod listeners;
mod membership;
mod offline;
mod restore;
mod running;
mod salvage;
mod startup;
mod storage;

use std::convert::Infallible;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::maybe_done;
use mettle_core::auth::AuthConfig;
use mettle_core::config::Config;
use mettle_core::consensus::{self, types::NodeId};
use mettle_core::limits::DRAIN_TIMEOUT;
use mettle_core::listener::serve;
use mettle_core::node::event::Event;
use mettle_core::node::event_loop::election_ticks;
use mettle_core::node::metrics::Metrics;
use mettle_core::node::storage::ballast::Ballast;
use mettle_core::node::storage::ballast_disk::BallastDisk;
use mettle_core::node::wait_reasons::{REMIND_AFTER, Wait};
use mettle_core::node::{BudgetedInbox, Fatal, Tasks, membership::known_peers_file};
use mettle_core::peer::{ByteBudget, PeerService};
use mettle_core::platform::{Platform, timeout};
use tokio::sync::mpsc;

use crate::api::AccessConfig;
use crate::planted;
use driver::{Driver, Host, Outcome};
use listeners::{ClientListener, Listeners, PeerPort, client_settings, serve_peers};
#[doc(hidden)]
pub use mettle_core::node::membership::members_file::without_ids as members_file_without_ids;
pub use offline::{Stopped, open_stopped};
pub use restore::{Origin, restore, restore_as};
use running::{Components, Running};
pub use salvage::{Salvaged, salvage};
use startup::ClusterView;
use storage::Opened;
#[cfg(madsim)]
pub use storage::reconcile;

/// Time limit for a graceful shutdown, even if the disk hangs.
const STOP_TIMEOUT: Duration = Duration::from_secs(9);

/// Runs a member. Returns `Ok` after `stop` completes and everything is durable.
///
/// # Errors
/// [`Fatal`] if the member cannot start or must not continue. After [`Fatal::StartsAnew`] the caller should restart it
/// on the same data directory.
pub async fn run(
    config: Config,
    platform: Platform,
    stop: impl Future<Output = ()>,
) -> Result<(), Fatal> {
    run_with_access(config, AccessConfig::default(), platform, stop, None).await
}

/// A readiness notification, such as for systemd.
#[derive(Clone)]
pub struct ReadyNotifier {
    /// Called at least once when the member is ready.
    pub tell: Arc<dyn Fn() + Send + Sync>,
    /// Time after which `tell` is called even if the member is not ready. A supervisor may start the initial members in
    /// sequence, each only after the previous one has reported readiness.
    pub patience: Duration,
}

/// Like [`run`], with settings for authentication and plain HTTP. Notifies `listening` when the member is ready.
///
/// # Errors
/// As [`run`].
pub async fn run_with_access(
    config: Config,
    access: AccessConfig,
    platform: Platform,
    stop: impl Future<Output = ()>,
    listening: Option<ReadyNotifier>,
) -> Result<(), Fatal> {
    let clock = platform.clock.clone();
    // `maybe_done` lets the code below await this again, even if it has already completed.
    let mut stop = std::pin::pin!(maybe_done(async {
        stop.await;
        clock.now()
    }));
    let mut driver = None;
    let member = run_until(config, access, platform, &mut stop, listening, &mut driver);
    let Err(fatal) = Box::pin(member).await else {
        tracing::info!("stopped");
        return Ok(());
    };
    let Some(driver) = driver else {
        return Err(fatal.expect("only the driver ends without an error"));
    };
    let reason = fatal.as_ref().map(Fatal::to_string);
    let overdue = async {
        stop.as_mut().await;
        let asked_at = stop.take_output().expect("the stop future has completed");
        clock.sleep_until(asked_at + STOP_TIMEOUT).await;
        tracing::error!(
            reason,
            "timed out writing the corruption marker file: the disk is not responding"
        );
    };
    tokio::select! {
        biased;
        fatal = Box::pin(driver.finish(fatal)) => Err(fatal),
        () = overdue => Err(Fatal::NotStopped(STOP_TIMEOUT)),
    }
}

/// Runs the member. An error is `None` if `driver` has decided to end the process.
async fn run_until(
    config: Config,
    access: AccessConfig,
    platform: Platform,
    stop: impl Future<Output = ()>,
    listening: Option<ReadyNotifier>,
    driver: &mut Option<Driver>,
) -> Result<(), Option<Fatal>> {
    let (tasks, mut lost) = Tasks::new();
    if let Some(ReadyNotifier { tell, patience }) = listening.clone() {
        let clock = platform.clock.clone();
        let late = async move {
            clock.sleep(patience).await;
            tell();
        };
        tasks.spawn("readiness timeout", ok(late));
    }
    let mut stop = std::pin::pin!(stop);
    // A stop request interrupts startup, even while it waits for the disk or for peers.
    let (member, inbox) = tokio::select! {
        biased;
        begun = begin(config, access, platform, tasks, driver) => begun?,
        Some(fatal) = lost.recv() => return Err(Some(fatal)),
        () = &mut stop => return Ok(()),
    };
    if let Some(listening) = listening {
        member.notify_when_ready(listening);
    }
    let Running { event_loop, handle, drain, .. } = member;
    let mut running = event_loop.run_boxed(inbox);
    let watched = driver.as_mut().expect("the driver has admitted the member").run();
    tokio::select! {
        biased;
        ended = &mut running => return ended.map_err(Some),
        Some(fatal) = lost.recv() => return Err(Some(fatal)),
        ended = watched => return Err(ended.err()),
        () = &mut stop => {}
    }
    tracing::info!("stopping");
    let shared = handle.shared();
    let stopped = async {
        // The event loop keeps running meanwhile, so the send below cannot block on a full inbox.
        let asked = async {
            // Calls in flight need consensus, so the event loop stops after the drain.
            drain.run(&*shared.platform.clock, DRAIN_TIMEOUT).await;
            let _ = shared.inbox.send(Event::Stop).await;
            std::future::pending::<()>().await;
        };
        tokio::select! {
            biased;
            ended = &mut running => ended,
            Some(fatal) = lost.recv() => Err(fatal),
            () = asked => Ok(()),
        }
    };
    let ended = timeout(&*shared.platform.clock, STOP_TIMEOUT, stopped).await;
    ended.unwrap_or(Err(Fatal::NotStopped(STOP_TIMEOUT))).map_err(Some)
}

/// Starts a member, up to the point where it serves clients. Safe to cancel, since nothing is acknowledged yet.
async fn begin(
    config: Config,
    access: AccessConfig,
    mut platform: Platform,
    tasks: Tasks,
    driver: &mut Option<Driver>,
) -> Result<(Running, mpsc::Receiver<Event>), Option<Fatal>> {
    config.check_times().map_err(Fatal::from)?;
    platform.disk.lock().await.map_err(Fatal::io("lock the data directory"))?;
    let Listeners { client, pages, peer } = Listeners::bind(&config, &platform, &tasks).await?;
    let ballast = Ballast::open(&*platform.disk, config.limits.ballast_bytes as u64);
    let ballast = Arc::new(ballast.map_err(Fatal::io("open the ballast file"))?);
    platform.disk = Arc::new(BallastDisk::new(platform.disk, ballast.clone()));
    let port = Arc::new(PeerPort::new(platform.clone()));
    serve_peers(peer, port.clone(), &platform, &tasks);
    let metrics = Arc::new(Metrics::default());
    let driver = driver.insert(Driver::new(Host { config, platform, port, metrics, pages }));
    let (view, opened) = match Box::pin(driver.run()).await? {
        Outcome::Serve(view, opened) => (view, *opened),
        Outcome::Halt(reason) => match halt(driver, &reason, client, &tasks).await {},
        Outcome::End => return Err(None),
    };
    let last_index = opened.last_index();
    let (member, inbox) = start(&driver.host, view, opened, access.auth, ballast, tasks).await?;
    member.serve_clients(client, &driver.host.pages, access.http, driver.caught_up.clone());
    driver.attach(member.handle.clone(), last_index);
    Ok((member, inbox))
}

/// Explains in the log and to every client why the member waits for an operator.
async fn halt(
    driver: &mut Driver,
    reason: &Wait,
    listeners: Vec<ClientListener>,
    tasks: &Tasks,
) -> Infallible {
    driver.explain(reason);
    let Host { config, platform, pages, .. } = &driver.host;
    let clock = platform.clock.clone();
    for (listener, _) in listeners {
        tasks.spawn(
            "client listener",
            ok(serve(listener, pages.clone(), clock.clone(), client_settings(config))),
        );
    }
    loop {
        clock.sleep(REMIND_AFTER).await;
        driver.explain(reason);
    }
}

/// Opens the peer port for Raft, and starts the member's tasks.
async fn start(
    host: &Host,
    ClusterView { identity, founders, members }: ClusterView,
    opened: Opened,
    auth: AuthConfig,
    ballast: Arc<Ballast>,
    tasks: Tasks,
) -> Result<(Running, mpsc::Receiver<Event>), Fatal> {
    let (config, platform) =
        (Config { joins: founders.is_empty(), ..host.config.clone() }, host.platform.clone());
    let (sender, inbox) = mpsc::channel(config.limits.inbox_events);
    let met = known_peers_file::read(&*platform.disk, identity).await;
    let (own, random) = (identity.member_id, platform.entropy.next_u64());
    let register = Arc::new(opened.register(own, config.kind(), met, &members, random));
    let writes = known_peers_file::keep(platform.clone(), identity, register.clone());
    tasks.spawn_lasting("known-peers writer", ok(writes));
    let allowance = ByteBudget::new(config.limits.unapplied_bytes);
    let service = PeerService::new(
        identity,
        register.clone(),
        platform.clock.clone(),
        allowance.clone(),
        config.election_timeout,
        BudgetedInbox::new(sender.clone(), config.limits.inbox_bytes),
    );
    let traffic = service.traffic().clone();
    host.port.open(service);
    let storage =
        opened.into_storage(core_config(&config, &platform, own), config.heartbeat_interval);
    ballast.reserve(&platform.disk).await?;
    let witnesses = members.iter().filter(|member| !member.is_learner && member.id != own);
    let witnesses = witnesses.map(|member| member.id).collect();
    let is_restored = restore::asks_for_new_revisions(&*platform.disk).await?;
    let components = Components {
        is_restored,
        config,
        auth,
        platform,
        ballast,
        identity,
        register,
        allowance,
        traffic,
        metrics: host.metrics.clone(),
        tasks,
        inbox: sender,
        members,
        founders,
    };
    let member = Running::start(components, storage);
    member.introduce(witnesses);
    Ok((member, inbox))
}

fn core_config(config: &Config, platform: &Platform, id: NodeId) -> consensus::types::Config {
    consensus::types::Config {
        id,
        election_timeout_ticks: election_ticks(config),
        heartbeat_ticks: 1,
        append_bytes_max: config.limits.append_bytes,
        inflight_max: in_flight(config.limits.inflight_appends, config.limits.outbox_messages),
        inflight_bytes_max: in_flight(consensus::INFLIGHT_BYTES_MAX, config.limits.outbox_bytes),
        seed: platform.entropy.next_u64(),
    }
}

/// Wraps an infallible task so that it returns a `Result`.
async fn ok(work: impl Future<Output = ()>) -> Result<(), Fatal> {
    work.await;
    Ok(())
}

/// Limits the appends in flight to a follower to half of its outbox. After a dropped append, the leader resends
/// everything unacknowledged; if that overflowed the outbox again, retransmissions would starve new entries.
fn in_flight(wanted: usize, outbox: usize) -> usize {
    if planted!("inflight_exceeds_outbox") {
        return wanted;
    }
    wanted.min(outbox.div_ceil(2))
}
