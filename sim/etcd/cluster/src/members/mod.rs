//! The simulated member processes: start, kill, pause, power loss and restart.
//!
//! Each member is a madsim node whose root task is [`Target::start_member`]. When a process ends, its disk and sockets are first
//! *fenced*, so that it can no longer reach them, and then its tasks are dropped. A process ends in one of three cases:
//!
//! - A fault ends it ([`Cluster::kill`], [`Cluster::power_loss`]) and decides when it restarts.
//! - A fault crashes it at a probe, in the middle of a poll. [`Cluster::fence`] takes effect immediately, and the
//!   supervisor drops the tasks later, because a task cannot drop itself.
//! - `run` returns. The supervisor restarts the member after about a second, at most [`STARTS_PER_MINUTE_MAX`] times a
//!   minute, and again when all faults have ended. A member that rejected its own disk stays down. An exit that the
//!   operator's actions explain is always followed by a restart (`Restart=always`).
//!
//! A paused member is resumed before it is killed. Otherwise its tasks would be dropped in the caller's context.

mod condition;
mod exit_cause;
mod process_faults;
mod supervisor;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use madsim::runtime::Handle;
use madsim::task::NodeId;
use madsim::time::TimeHandle;
use mettle_observe::model::{Machine, Model};
use mettle_observe::observer::Observer;
use mettle_observe::spec::RunSpec;
use mettle_plans::exits::DiskError;
use mettle_platform::Platform;
use mettle_reports::timeline::Stop;
use mettle_world::disk::{DiskEffect, FileClass};
use mettle_world::environment::Environment;
use mettle_world::host::moved_peer_url;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;
use mettle_world::trace::Kind;
use tokio::sync::{mpsc, oneshot, watch};

use crate::target::{Boot, Target};
pub use condition::Condition;
use exit_cause::ShutdownPauses;
use supervisor::Event;

/// Maximum number of times per minute that the supervisor restarts a member that exited.
pub const STARTS_PER_MINUTE_MAX: usize = 5;

/// The processes of all members. Clones share the same state.
#[derive(Clone)]
pub struct Cluster(Arc<Inner>);

struct Inner {
    environment: Environment,
    observer: Observer,
    handle: Handle,
    events: mpsc::UnboundedSender<Event>,
    members: BTreeMap<Member, Mutex<MemberProcess>>,
    exits: Mutex<Vec<Stop>>,
    started: watch::Sender<()>,
    /// Whether a power loss may leave a sector half written.
    tears_sectors: bool,
}

struct MemberProcess {
    node: NodeId,
    condition: Condition,
    /// The faults that keep the process down.
    held_by: BTreeSet<FaultId>,
    /// The faults that have paused the process. Those that also stop its monotonic clock map to the clock's reading.
    frozen_by: BTreeMap<FaultId, Option<u64>>,
    /// Boot number, which identifies one incarnation of the process.
    boot_number: u64,
    /// When that process started (ns).
    started_ns: u64,
    /// Times of the recent restarts by the supervisor (ns).
    restarts: Vec<u64>,
    /// Whether the member rejected its own disk.
    refused: bool,
    /// The member's disk faults, each with its target files and its effect counters at the last boot.
    disk_faults: BTreeMap<FaultId, (FileClass, DiskEffect)>,
    /// The error that each planned disk fault returns.
    disk_errors: BTreeMap<FaultId, DiskError>,
    /// Whether the operator put back an old copy of its files, and no exit has revealed that yet.
    has_old_copy: bool,
    /// Whether its files come from a copy, which may have had other ids.
    is_copied: bool,
    /// Passes the arguments of the next boot to the node's root task.
    next: Arc<Mutex<Option<BootArgs>>>,
    /// Requests a graceful stop of the running process. `None` once used.
    stop: Option<oneshot::Sender<()>>,
    /// The boot number of the process that received a stop request.
    stopping_boot: Option<u64>,
    shutdown_pauses: ShutdownPauses,
    /// The configuration for the next boot.
    settings: Boot,
    /// The fault that is removing this member from the cluster, which makes an exit expected.
    retired_by: Option<FaultId>,
}

/// The arguments of one boot.
struct BootArgs {
    boot: Boot,
    platform: Platform,
    stop: oneshot::Receiver<()>,
}

impl MemberProcess {
    fn new(
        target: Arc<dyn Target>,
        settings: Boot,
        environment: Environment,
        events: mpsc::UnboundedSender<Event>,
    ) -> MemberProcess {
        let next: Arc<Mutex<Option<BootArgs>>> = Arc::default();
        let (slot, number, handle) = (next.clone(), settings.member, Handle::current());
        let node = handle.create_node().name(format!("{number}")).init(move || {
            let taken = slot.lock().expect("no holder panics").take();
            let (target, events, environment) =
                (target.clone(), events.clone(), environment.clone());
            async move {
                // madsim also calls this when it creates the node, before the first boot.
                let Some(BootArgs { boot, platform, stop }) = taken else { return };
                let boot_number = boot.number;
                let stop = async move {
                    if stop.await.is_err() {
                        std::future::pending::<()>().await;
                    }
                };
                let ended = target.start_member(boot, platform, Box::pin(stop)).await;
                environment.kill(number);
                drop(events.send(Event::Ended { member: number, boot_number, ended }));
            }
        });
        MemberProcess {
            node: node.build().id(),
            condition: Condition::Down,
            held_by: BTreeSet::new(),
            frozen_by: BTreeMap::new(),
            boot_number: 0,
            started_ns: 0,
            restarts: Vec::new(),
            refused: false,
            disk_faults: BTreeMap::new(),
            disk_errors: BTreeMap::new(),
            has_old_copy: false,
            is_copied: false,
            next,
            stop: None,
            stopping_boot: None,
            shutdown_pauses: ShutdownPauses::default(),
            settings,
            retired_by: None,
        }
    }
}

impl Cluster {
    /// Starts the voters of a plan.
    pub fn start(
        target: &Arc<dyn Target>,
        spec: &Arc<RunSpec>,
        environment: Environment,
        observer: &Observer,
    ) -> Cluster {
        let (events, receiver) = mpsc::unbounded_channel();
        let mut members = BTreeMap::new();
        for number in Member::all(spec.members) {
            let settings = Boot {
                member: number,
                flags: observer.model().machine(number).flags,
                spec: spec.clone(),
                joins: false,
                has_moved: false,
                is_downgraded: false,
                quota_bytes: None,
                number: 0,
            };
            let id = target.member_id(&settings);
            let member =
                MemberProcess::new(target.clone(), settings, environment.clone(), events.clone());
            observer.introduce(member.node, number, id);
            members.insert(number, Mutex::new(member));
        }
        let (observer, handle, exits) = (observer.clone(), Handle::current(), Mutex::default());
        let tears_sectors = target.capabilities().survives_torn_sectors || spec.unrestricted;
        let started = watch::Sender::new(());
        let inner =
            Inner { environment, observer, handle, events, members, exits, started, tears_sectors };
        let cluster = Cluster(Arc::new(inner));
        for number in Member::all(spec.voters()) {
            cluster.boot(number);
        }
        tokio::spawn(supervisor::run(cluster.clone(), receiver));
        cluster
    }

    fn model(&self) -> &Model {
        self.0.observer.model()
    }

    fn member(&self, number: Member) -> MutexGuard<'_, MemberProcess> {
        self.0.members[&number].lock().expect("no holder panics")
    }

    fn note(&self, member: Member, text: std::fmt::Arguments<'_>) {
        let environment = &self.0.environment;
        environment.trace.record(environment.now_ns(), Some(member), Kind::Process, text);
    }

    /// Starts a member's process if it is down and no fault keeps it down.
    pub fn boot(&self, number: Member) {
        let mut member = self.member(number);
        let Machine { flags, is_enabled, .. } = self.model().machine(number);
        if !is_enabled || member.condition != Condition::Down || !member.held_by.is_empty() {
            return;
        }
        member.condition = Condition::Up;
        member.frozen_by.clear();
        member.shutdown_pauses = ShutdownPauses::default();
        member.boot_number += 1;
        member.started_ns = self.0.environment.now_ns();
        for (fault, (_, before)) in &mut member.disk_faults {
            *before = self.0.environment.disk.effect_on(number, *fault);
        }
        self.0.observer.starts(number);
        self.0.observer.set_boot(number, member.boot_number);
        let platform = self.0.environment.boot(number);
        let (stop, stop_requested) = oneshot::channel();
        member.stop = Some(stop);
        let boot = Boot { number: member.boot_number, flags, ..member.settings.clone() };
        *member.next.lock().expect("no holder panics") =
            Some(BootArgs { boot, platform, stop: stop_requested });
        self.note(number, format_args!("starts (boot {})", member.boot_number));
        self.0.handle.restart(member.node);
        self.0.started.send_replace(());
    }

    /// Returns when a member's process started (ns), if it is alive.
    pub(crate) fn up_since(&self, number: Member) -> Option<u64> {
        self.0.environment.is_alive(number).then(|| self.member(number).started_ns)
    }

    /// Waits until any member starts.
    pub(crate) async fn next_start(&self) {
        self.0.started.subscribe().changed().await.expect("the cluster holds the sender");
    }

    /// Starts a process other than the server on a stopped member's machine.
    pub fn start_command(&self, number: Member) -> Platform {
        // A killed leader never reports that it stepped down, and its machine now has a live process again.
        self.0.observer.end_leadership(number);
        self.0.environment.boot(number)
    }

    /// Starts a member after `delay`, unless it was started or taken down by a fault in the meantime.
    pub(crate) fn boot_after(&self, number: Member, delay: Duration) {
        let boot_number = self.member(number).boot_number;
        let cluster = self.clone();
        tokio::spawn(async move {
            TimeHandle::current().sleep(delay).await;
            if cluster.boot_number(number) == boot_number {
                cluster.boot(number);
            }
        });
    }

    /// Makes the member join an existing cluster, from its next start on.
    pub fn joins(&self, number: Member) {
        self.member(number).settings.joins = true;
        self.joins_with(number, self.model().peer_urls());
    }

    /// Gives each joining member this list as its `--initial-cluster`, from its next start on.
    pub(crate) fn update_joiners(&self, cluster: &[(Member, String)]) {
        for &number in self.0.members.keys() {
            if self.member(number).settings.joins && self.model().machine(number).flags.existing {
                self.joins_with(number, cluster.to_vec());
            }
        }
    }

    fn joins_with(&self, number: Member, mut cluster: Vec<(Member, String)>) {
        // `member add` prints flags that name the new member, also if the model has just seen its predecessor go.
        if cluster.iter().all(|(member, _)| *member != number) {
            cluster.push((number, self.model().machine(number).flags.peer_url));
        }
        self.model().update(number, |it| (it.flags.cluster, it.flags.existing) = (cluster, true));
    }

    /// Makes the member listen on a different peer port, from its next start on.
    pub fn moves(&self, number: Member) {
        self.member(number).settings.has_moved = true;
        self.model().move_to(number, &moved_peer_url(number));
    }

    /// Sets or clears the member's backend quota, from its next start on.
    pub(crate) fn set_quota(&self, number: Member, bytes: Option<u64>) {
        self.member(number).settings.quota_bytes = bytes;
    }

    /// Selects the previous or the current server version, from the member's next start on.
    pub(crate) fn set_program(&self, number: Member, is_earlier: bool) {
        self.member(number).settings.is_downgraded = is_earlier;
    }

    /// Registers a new member id for a member with the observer.
    pub fn rename(&self, number: Member, id: u64) {
        let node = self.member(number).node;
        self.0.observer.introduce(node, number, id);
    }
}
