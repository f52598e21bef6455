//! A member's process on a spare machine.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use madsim::runtime::Handle;
use madsim::task::NodeId;
use mettle_observe::model::Role;
use mettle_platform::transport::{Channel, Settings};
use mettle_world::disk::{Keep, PowerLoss};
use mettle_world::host::{CLIENT_PORT, Host};
use mettle_world::member::Member;
use tokio::sync::Notify;

use super::Drill;
use crate::action::operator::oracle::Directory;
use crate::target::certificate::with_root_certificates;
use crate::target::{self, DrillSettings, Placement};

pub(super) const POLL_NS: u64 = 100_000_000;
/// The supervisor starts a member at most this often (ns).
const RESTART_NS: u64 = 5 * POLL_NS;
/// The number of polls in the 10 s that a graceful stop may take.
const STOP_POLLS: u32 = 100;

pub(super) struct Process {
    pub(super) node: NodeId,
    pub(super) channel: Channel,
    /// Whether its contents have been compared since it started.
    pub(super) is_compared: bool,
    began_ns: u64,
    stop: Arc<Notify>,
    exit: Arc<OnceLock<String>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    Graceful,
    Kill,
    PowerLoss,
}

impl Drill {
    /// Returns a machine's configuration, with the plan's limits.
    pub(super) fn settings(&self, member: Member) -> target::Settings {
        let node = self.situation.nodes[&member];
        let drill = DrillSettings {
            boot: self.boots,
            election: Duration::from_nanos(self.election_ns),
            lease_checkpoint: super::contents::CHECKPOINT,
            learners_max: super::MEMBERS_MAX as u32,
            is_strict: self.is_strict,
            is_arbiter: node.role == Role::Arbiter || node.directory == Directory::OfAnotherRole,
            is_replica: node.role == Role::Replica,
        };
        self.run.tool_settings(member, Placement::Drill(self.flags[&member].clone(), drill))
    }

    fn boot(&mut self, member: Member) {
        self.boots += 1;
        let environment = self.run.environment.clone();
        let mut platform = environment.boot(member);
        platform.net = with_root_certificates(platform.net, false);
        let (stop, exit) = (Arc::new(Notify::new()), Arc::new(OnceLock::new()));
        let args = (self.settings(member), platform, environment, stop.clone(), exit.clone());
        let (args, handle, tools) = (Mutex::new(Some(args)), Handle::current(), self.run.tools());
        let node = handle.create_node().name(member.to_string()).init(move || {
            let args = args.lock().expect("no holder panics").take();
            async move {
                let Some((settings, platform, environment, stop, exit)) = args else { return };
                let stop = Box::pin(async move { stop.notified().await });
                let ended = tools.serve(&settings, platform, stop).await;
                environment.kill(member);
                exit.get_or_init(|| ended.err().unwrap_or_else(|| "stopped".to_owned()));
            }
        });
        let (node, began_ns) = (node.build().id(), self.run.now_ns());
        self.run.observer.add_spare(node, member);
        let to = SocketAddr::new(Host::Member(member).ip(), CLIENT_PORT);
        let channel =
            Channel::new(self.client.net.clone(), self.client.clock.clone(), to, Settings::peer());
        self.processes
            .insert(member, Process { node, channel, is_compared: false, began_ns, stop, exit });
    }

    /// Sleeps, and then records the exits and restarts those members.
    pub(super) async fn pause(&mut self, duration_ns: u64) {
        for _ in 0..duration_ns.div_ceil(POLL_NS) {
            self.run.sleep_ns(duration_ns.min(POLL_NS)).await;
            for member in self.running() {
                let process = &self.processes[&member];
                if let Some(reason) = process.exit.get().cloned()
                    && self.run.now_ns() >= process.began_ns + RESTART_NS
                {
                    Handle::current().kill(process.node);
                    self.trace(&format!("{member} exited: {reason}"));
                    self.exits.push((member, reason));
                    self.boot(member);
                }
            }
        }
    }

    /// Starts a member. A crash sometimes interrupts its startup.
    pub(super) async fn start(&mut self, member: Member) {
        let node = *self.node(member);
        self.step(format!("start {member} ({:?}, {:?})", node.role, node.directory));
        self.trace(&self.flags[&member].args(member, 1)[5..].join(" "));
        self.boot(member);
        // Each start raises the boot count, by which peers detect an old copy.
        if node.directory != Directory::OldCopy && self.one_in(5) {
            let within_ns = 1 << self.stream.between(23, 30);
            self.run.sleep_ns(self.stream.below(within_ns)).await;
            let how = self.pick(&[Stop::Kill, Stop::PowerLoss]);
            self.stop_by(member, how).await;
            self.step(format!("restart {member}"));
            self.boot(member);
        }
        self.node(member).is_running = true;
    }

    /// Stops those of the members that run, each in a drawn way.
    pub(super) async fn stop(&mut self, group: &[Member]) {
        for &member in group {
            let how = self.pick(&[Stop::Graceful, Stop::Kill, Stop::Kill, Stop::PowerLoss]);
            self.stop_by(member, how).await;
        }
    }

    pub(super) async fn stop_by(&mut self, member: Member, how: Stop) {
        let Some(Process { node, stop, exit, .. }) = self.processes.remove(&member) else { return };
        self.step(format!("stop {member} ({how:?})"));
        if how == Stop::Graceful {
            stop.notify_one();
            for _ in (0..STOP_POLLS).take_while(|_| exit.get().is_none()) {
                self.run.sleep_ns(POLL_NS).await;
            }
        }
        if how == Stop::PowerLoss {
            self.cut_power(member);
        } else {
            self.run.environment.kill(member);
        }
        Handle::current().kill(node);
        self.exits.retain(|(it, _)| *it != member);
        let stopped = self.node(member);
        (stopped.is_running, stopped.awaits) = (false, false);
    }

    pub(super) fn cut_power(&self, member: Member) {
        self.run.environment.power_loss(self.fault, member, PowerLoss::clean(Keep::Nothing));
    }
}
