//! Puts a member together and runs it until it is stopped or cannot go on.
//!
//! The data directory is locked and the ports are bound before anything is written. Then `startup` opens log and
//! state, asks the peers where that is needed, and repairs. Only then are clients served. The peer port and the
//! addresses for metrics respond from the first.

mod data_dir;
mod decision;
mod listeners;
mod opened;
mod repair;
mod restore;
mod rival;
mod roster;
mod running;
mod salvage;
mod startup;
mod stopped;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::maybe_done;
use tokio::sync::mpsc;

use crate::command::MemberRecord;
use crate::config::Config;
use crate::consensus;
use crate::identity::Identity;
use crate::limits::DRAIN_TIMEOUT;
use crate::node::ballast::Ballast;
use crate::node::ballasted::Ballasted;
use crate::node::declared::others;
use crate::node::event::Event;
use crate::node::event_loop::election_ticks;
use crate::node::metrics::Metrics;
use crate::node::waiting::Reminder;
use crate::node::{Entrance, Fatal, Tasks, met_file};
use crate::peer::{Allowance, PeerService, Register};
use crate::platform::{Platform, timeout};
use data_dir::{DataDir, End};
use listeners::{Listeners, PeerPort, serve_peers};
use opened::Opened;
pub use restore::{Origin, restore, restore_as};
use running::{Equipment, Running};
pub use salvage::{Salvaged, salvage};
use startup::Startup;
pub use stopped::{Stopped, open_stopped};

/// A member that is asked to stop ends within this, whatever its disk does.
const STOP_TIMEOUT: Duration = Duration::from_secs(9);

/// Runs a member. Returns `Ok` after `stop` completes and everything is durable.
///
/// # Errors
/// [`Fatal`] when it cannot start, or must not go on. After [`Fatal::StartsAnew`] the process starts again, on
/// the same data directory.
pub async fn run(
    config: Config,
    platform: Platform,
    stop: impl Future<Output = ()>,
) -> Result<(), Fatal> {
    run_and_tell(config, platform, stop, None).await
}

/// Who wants to know that the member serves.
#[derive(Clone)]
pub struct Listening {
    /// Told once or more.
    pub tell: Arc<dyn Fn() + Send + Sync>,
    /// Told after this time at the latest: founders may be started one after the other, each only once a supervisor
    /// has seen the last one start.
    pub patience: Duration,
}

/// The same, and tells whoever wants to know that the member serves.
///
/// # Errors
/// As [`run`].
pub async fn run_and_tell(
    config: Config,
    platform: Platform,
    stop: impl Future<Output = ()>,
    listening: Option<Listening>,
) -> Result<(), Fatal> {
    let (members, disk) = (config.initial_cluster.len(), platform.disk.clone());
    let clock = platform.clock.clone();
    // Awaited a second time below, whether or not the stop has come by then.
    let mut stop = std::pin::pin!(maybe_done(async {
        stop.await;
        clock.now()
    }));
    let Err(end) = run_until(config, platform, &mut stop, listening).await else {
        tracing::info!("stopped");
        return Ok(());
    };
    let (End::Starting(fatal) | End::Running(fatal)) = &end;
    let reason = fatal.to_string();
    let overdue = async {
        stop.as_mut().await;
        let asked_at = stop.take_output().expect("the stop has come");
        clock.sleep_until(asked_at + STOP_TIMEOUT).await;
        tracing::error!(reason, "no word of the damage is left: the disk hangs");
    };
    tokio::select! {
        biased;
        fatal = data_dir::leave_word(end, members, &disk) => Err(fatal),
        () = overdue => Err(Fatal::NotStopped(STOP_TIMEOUT)),
    }
}

async fn run_until(
    config: Config,
    platform: Platform,
    stop: impl Future<Output = ()>,
    listening: Option<Listening>,
) -> Result<(), End> {
    let (tasks, mut lost) = Tasks::new();
    if let Some(Listening { tell, patience }) = listening.clone() {
        let clock = platform.clock.clone();
        let late = async move {
            clock.sleep(patience).await;
            tell();
        };
        tasks.spawn("late word of readiness", ok(late));
    }
    let mut stop = std::pin::pin!(stop);
    // Whatever the start waits for, a disk or other members: a member that is asked to stop ends.
    let (member, inbox) = tokio::select! {
        biased;
        begun = begin(config, platform, tasks) => begun.map_err(End::Starting)?,
        Some(fatal) = lost.recv() => return Err(End::Starting(fatal)),
        () = &mut stop => return Ok(()),
    };
    if let Some(listening) = listening {
        member.tell_when_it_serves(listening);
    }
    let Running { event_loop, handle, drain, .. } = member;
    let mut running = Box::pin(event_loop.run(inbox));
    tokio::select! {
        biased;
        ended = &mut running => return ended.map_err(End::Running),
        Some(fatal) = lost.recv() => return Err(End::Running(fatal)),
        () = &mut stop => {}
    }
    tracing::info!("stopping");
    let shared = handle.shared();
    let stopped = async {
        // The loop makes room in its inbox meanwhile.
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
    ended.unwrap_or(Err(Fatal::NotStopped(STOP_TIMEOUT))).map_err(End::Running)
}

/// Starts a member, up to where it serves clients. Nothing that it waits for is owed to anybody yet.
async fn begin(
    mut config: Config,
    mut platform: Platform,
    tasks: Tasks,
) -> Result<(Running, mpsc::Receiver<Event>), Fatal> {
    config.check_times()?;
    platform.disk.lock().await.map_err(Fatal::io("lock the data directory"))?;
    let listeners = Listeners::bind(&config, &platform, &tasks).await?;
    let ballast = Ballast::open(&*platform.disk, config.limits.ballast_bytes as u64);
    let ballast = Arc::new(ballast.map_err(Fatal::io("open the ballast"))?);
    platform.disk = Arc::new(Ballasted::new(platform.disk, ballast.clone()));
    let port = Arc::new(PeerPort::new(platform.clock.clone()));
    serve_peers(listeners.peer, port.clone(), &platform, &tasks);
    let metrics = Arc::new(Metrics::default());
    let (dir, reminder) = (DataDir::read(&platform.disk).await?, Reminder::default());
    let startup = Startup {
        config: &config,
        platform: &platform,
        port: &port,
        repairs: &metrics.repairs,
        dir,
        reminder,
        joined: None,
    };
    let (mut known, opened) = Box::pin(startup.run()).await?;
    let identity = known.identity;
    config.joins = known.joins;
    let members = known.members(&config, &platform, None).await?.to_vec();
    let others = others(&*platform.net, &members, identity.member_id);
    let (sender, inbox) = mpsc::channel(config.limits.inbox_events);
    let register = keep_register(&opened, &platform, identity, &members, &tasks).await;
    let allowance = Allowance::new(config.limits.unapplied_bytes);
    let service = PeerService::new(
        identity,
        register.clone(),
        platform.clock.clone(),
        allowance.clone(),
        config.election_timeout,
        Entrance::new(sender.clone(), config.limits.inbox_bytes),
    );
    let traffic = service.traffic().clone();
    port.open(service);
    let storage = opened.begin(core_config(&config, &platform, identity), &platform).await?;
    ballast.hold(&platform.disk).await;
    let witnesses =
        members.iter().filter(|member| !member.is_learner && member.id != identity.member_id);
    let witnesses = witnesses.map(|member| member.id).collect();
    let equipment = Equipment {
        config,
        platform,
        ballast,
        identity,
        register,
        allowance,
        traffic,
        metrics,
        tasks,
        inbox: sender,
        members,
        others,
    };
    let member = Running::start(equipment, storage);
    member.introduce(witnesses);
    member.watch_callers(port.callers().clone());
    member.serve_clients(listeners.client, listeners.metrics);
    Ok((member, inbox))
}

/// What the disk knows of the peers. A task writes down each further peer.
async fn keep_register(
    opened: &Opened,
    platform: &Platform,
    identity: Identity,
    members: &[MemberRecord],
    tasks: &Tasks,
) -> Arc<Register> {
    let met = met_file::read(&*platform.disk, identity).await;
    let register =
        Arc::new(opened.register(identity.member_id, met, members, platform.entropy.next_u64()));
    let writes = met_file::keep(platform.clone(), identity, register.clone());
    tasks.spawn_lasting("writer of the peers met", ok(writes));
    register
}

fn core_config(
    config: &Config,
    platform: &Platform,
    identity: Identity,
) -> consensus::types::Config {
    consensus::types::Config {
        id: identity.member_id,
        election_timeout_ticks: election_ticks(config),
        heartbeat_ticks: 1,
        append_bytes_max: config.limits.append_bytes,
        inflight_max: in_flight(config.limits.inflight_appends, config.limits.outbox_messages),
        inflight_bytes_max: in_flight(consensus::INFLIGHT_BYTES_MAX, config.limits.outbox_bytes),
        seed: platform.entropy.next_u64(),
    }
}

/// A task that cannot fail but by a panic.
async fn ok(work: impl Future<Output = ()>) -> Result<(), Fatal> {
    work.await;
    Ok(())
}

/// What is in flight to a follower fills half of an outbox at most. After an append is dropped, the leader sends all again
/// that the follower has not answered. If those too were more than the outbox takes, repeats would crowd out new entries.
fn in_flight(wanted: usize, outbox: usize) -> usize {
    if crate::planted!("S52") { wanted } else { wanted.min(outbox.div_ceil(2)) }
}
