//! The members as processes: started, killed, frozen, cut from power, and started again.
//!
//! A member is a node of the runtime whose only task is [`System::run`]. A member's
//! process ends in one of three ways, always in this order: first its disk and its sockets are
//! *fenced* (the process reaches neither of them any more), then its tasks are dropped.
//!
//! - A fault ends the process ([`Cluster::kill`], [`Cluster::power_loss`]) and says when the next
//!   one starts.
//! - A trap at a probe ends the process in the middle of a poll: [`Cluster::fence`] acts at once,
//!   and the supervisor drops the tasks, since a task cannot drop itself.
//! - `run` returns. The supervisor starts the member again after about a second, at most
//!   [`STARTS_PER_MINUTE_MAX`] times a minute, and again when all faults are over. A member that
//!   cannot trust its disk stays down. In a maintenance run every end is followed by a start (`Restart=always`).
//!
//! A paused member is resumed before it is killed: its tasks would otherwise be dropped in the
//! killer's context.

mod cause;
mod condition;
mod strikes;
mod supervisor;

pub use condition::Condition;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use madsim::runtime::Handle;
use madsim::task::NodeId;
use madsim::time::TimeHandle;
use mettle_platform::Platform;
use mettle_reports::timeline::Stop;
use mettle_scenarios::plan::Plan;
use tokio::sync::{mpsc, oneshot};

use crate::disk::{DiskEffect, FileClass};
use crate::environment::Environment;
use crate::member::Member;
use crate::observe::Observer;
use crate::stream::{FaultId, Streams};
use crate::system::{CommandLine, Seat, System};
use crate::trace::Kind;
use supervisor::Event;

/// How often the supervisor starts a member again that ended by itself.
const STARTS_PER_MINUTE_MAX: usize = 5;

/// All members; clones are handles to the same ones.
#[derive(Clone)]
pub struct Cluster(Arc<Inner>);

struct Inner {
    environment: Environment,
    observer: Observer,
    handle: Handle,
    streams: Streams,
    events: mpsc::UnboundedSender<Event>,
    members: Mutex<BTreeMap<Member, MemberProcess>>,
    exits: Mutex<Vec<Stop>>,
}

struct MemberProcess {
    node: NodeId,
    condition: Condition,
    /// The faults that keep it from running.
    held_by: BTreeSet<FaultId>,
    /// The faults that have frozen it. A fault that has stopped the clock too has what the monotonic clock showed.
    frozen_by: BTreeMap<FaultId, Option<u64>>,
    /// Counts starts; names one life of the process.
    life: u64,
    /// When the supervisor started it again (ns).
    restarts: Vec<u64>,
    /// It refused its own disk.
    refused: bool,
    /// Disk faults that struck it: which files, and what had come of each when it started last.
    disk_faults: BTreeMap<FaultId, (FileClass, DiskEffect)>,
    /// What the next life takes with it.
    next: Arc<Mutex<Option<Life>>>,
    /// Tells the running process to stop; taken when it was told.
    stop: Option<oneshot::Sender<()>>,
    /// The life that was told to stop.
    told_to_stop: Option<u64>,
    /// The place that its next life has.
    seat: Seat,
    /// The fault by which it is being removed: its process may end by itself.
    retired_by: Option<FaultId>,
}

/// What one life of a process starts with.
struct Life {
    seat: Seat,
    platform: Platform,
    stop: oneshot::Receiver<()>,
}

impl Cluster {
    /// Starts all members of a plan.
    pub fn start(
        system: &Arc<dyn System>,
        plan: &Arc<Plan>,
        environment: Environment,
        observer: &Observer,
    ) -> Cluster {
        let (events, heard) = mpsc::unbounded_channel();
        let cluster = Cluster(Arc::new(Inner {
            streams: environment.streams,
            environment,
            observer: observer.clone(),
            handle: Handle::current(),
            events,
            members: Mutex::default(),
            exits: Mutex::default(),
        }));
        for number in Member::all(plan.members) {
            let (plan, life) = (plan.clone(), 0);
            let seat = Seat {
                member: number,
                plan,
                joins: false,
                has_moved: false,
                is_downgraded: false,
                quota_bytes: None,
                life,
                command_line: None,
            };
            let id = system.id(&seat);
            let member = cluster.make(system.clone(), seat);
            observer.introduce(member.node, number, id);
            cluster.members().insert(number, member);
        }
        for number in Member::all(plan.members) {
            // In a maintenance run the operator starts the founders.
            if !plan.has_maintenance() {
                cluster.boot(number);
            }
        }
        tokio::spawn(supervisor::run(cluster.clone(), heard));
        cluster
    }

    fn make(&self, system: Arc<dyn System>, seat: Seat) -> MemberProcess {
        let next: Arc<Mutex<Option<Life>>> = Arc::default();
        let (slot, events, number) = (next.clone(), self.0.events.clone(), seat.member);
        let environment = self.0.environment.clone();
        let node = self.0.handle.create_node().name(format!("{number}")).init(move || {
            let taken = slot.lock().expect("no holder panics").take();
            let (system, events, environment) =
                (system.clone(), events.clone(), environment.clone());
            async move {
                // Nothing to run: this is the node's making, not a start.
                let Some(Life { seat, platform, stop }) = taken else { return };
                let life = seat.life;
                let stop = async move {
                    if stop.await.is_err() {
                        std::future::pending::<()>().await;
                    }
                };
                let ended = system.run(seat, platform, Box::pin(stop)).await;
                environment.kill(number);
                drop(events.send(Event::Ended { member: number, life, ended }));
            }
        });
        MemberProcess {
            node: node.build().id(),
            condition: Condition::Down,
            held_by: BTreeSet::new(),
            frozen_by: BTreeMap::new(),
            life: 0,
            restarts: Vec::new(),
            refused: false,
            disk_faults: BTreeMap::new(),
            next,
            stop: None,
            told_to_stop: None,
            seat,
            retired_by: None,
        }
    }

    fn members(&self) -> MutexGuard<'_, BTreeMap<Member, MemberProcess>> {
        self.0.members.lock().expect("no holder panics")
    }

    fn note(&self, member: Member, words: std::fmt::Arguments<'_>) {
        let environment = &self.0.environment;
        environment.trace.record(environment.now_ns(), Some(member), Kind::Process, words);
    }

    /// Starts a member's process if it is down and no fault keeps it so.
    pub fn boot(&self, number: Member) {
        let mut members = self.members();
        let member = members.get_mut(&number).expect("a member of the plan");
        if member.condition != Condition::Down || !member.held_by.is_empty() {
            return;
        }
        member.condition = Condition::Up;
        member.frozen_by.clear();
        member.life += 1;
        for (fault, (_, before)) in &mut member.disk_faults {
            *before = self.0.environment.disk.effect_on(number, *fault);
        }
        self.0.observer.starts(number);
        let platform = self.0.environment.boot(number);
        let (stop, told) = oneshot::channel();
        member.stop = Some(stop);
        let seat = Seat { life: member.life, ..member.seat.clone() };
        *member.next.lock().expect("no holder panics") = Some(Life { seat, platform, stop: told });
        self.note(number, format_args!("starts (life {})", member.life));
        self.0.handle.restart(member.node);
    }

    /// Starts a member again after a while, unless something else did so or ended it for good.
    pub fn boot_after(&self, number: Member, delay: Duration) {
        let life = self.members()[&number].life;
        let cluster = self.clone();
        tokio::spawn(async move {
            TimeHandle::current().sleep(delay).await;
            let still = cluster.members()[&number].life == life;
            if still {
                cluster.boot(number);
            }
        });
    }

    /// From its next start on, a member is one that joins a cluster which runs.
    pub fn joins(&self, number: Member) {
        self.reseat(number, |seat| seat.joins = true);
    }

    /// From its next start on, a member listens for its peers on another port.
    pub fn moves(&self, number: Member) {
        self.reseat(number, |seat| seat.has_moved = true);
    }

    /// From its next start on, a member has this quota, or none.
    pub fn set_quota(&self, number: Member, bytes: Option<u64>) {
        self.reseat(number, |seat| seat.quota_bytes = bytes);
    }

    /// From its next start on, a member runs the earlier program, or today's.
    pub fn set_program(&self, number: Member, is_earlier: bool) {
        self.reseat(number, |seat| seat.is_downgraded = is_earlier);
    }

    /// From its next start on, a member has these flags.
    pub fn set_command_line(&self, number: Member, flags: CommandLine) {
        self.reseat(number, |seat| seat.command_line = Some(flags));
    }

    fn reseat(&self, number: Member, change: impl FnOnce(&mut Seat)) {
        change(&mut self.members().get_mut(&number).expect("a member of the plan").seat);
    }

    /// The cluster knows a member by another id from now on.
    pub fn rename(&self, number: Member, id: u64) {
        let node = self.members()[&number].node;
        self.0.observer.introduce(node, number, id);
    }
}

#[cfg(test)]
mod tests;
