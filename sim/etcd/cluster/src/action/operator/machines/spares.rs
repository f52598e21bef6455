//! Spare machines for a separate cluster, which no planned fault targets and the observer does not check.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use madsim::runtime::Handle;
use madsim::task::NodeId;
use mettle_observe::model::{Flags, Role};
use mettle_platform::Platform;
use mettle_world::disk::{Image, Keep, PowerLoss};
use mettle_world::member::Member;
use mettle_world::stream::FaultId;
use tokio::sync::Notify;

use super::Machines;
use crate::context::RunContext;
use crate::target::certificate::with_root_certificates;
use crate::target::{DrillSettings, Placement, Settings};

/// A supervisor starts a member at most this often (ns).
const RESTART_NS: u64 = 500_000_000;

pub(crate) struct Spares {
    run: RunContext,
    fault: FaultId,
    /// The settings of a data member, for the latest boot.
    pub(crate) settings: DrillSettings,
    /// The role that each member is started with.
    pub(crate) roles: BTreeMap<Member, Role>,
    flags: BTreeMap<Member, Flags>,
    processes: BTreeMap<Member, Process>,
}

struct Process {
    node: NodeId,
    began_ns: u64,
    stop: Arc<Notify>,
    exit: Arc<OnceLock<String>>,
}

impl Spares {
    pub(crate) fn new(run: &RunContext, fault: FaultId, settings: DrillSettings) -> Spares {
        let (roles, flags, processes) = Default::default();
        Spares { run: run.clone(), fault, settings, roles, flags, processes }
    }

    /// Returns the node of a member that has been started, and not killed since.
    pub(crate) fn node(&self, member: Member) -> Option<NodeId> {
        self.processes.get(&member).map(|it| it.node)
    }

    /// Returns why a member has exited, if its restart is due. The caller then starts it.
    pub(crate) fn reap(&self, member: Member) -> Option<String> {
        let Process { node, began_ns, exit, .. } = &self.processes[&member];
        let reason = exit.get().filter(|_| self.run.now_ns() >= began_ns + RESTART_NS)?;
        Handle::current().kill(node);
        Some(reason.clone())
    }

    /// Like [`Machines::kill`], but the machine loses all unsynced data.
    pub(crate) fn cut_power(&mut self, member: Member) {
        self.lose_power(member);
        self.drop_tasks(member);
    }

    fn lose_power(&self, member: Member) {
        self.run.environment.power_loss(self.fault, member, PowerLoss::clean(Keep::Nothing));
    }

    fn drop_tasks(&mut self, member: Member) {
        if let Some(process) = self.processes.remove(&member) {
            Handle::current().kill(process.node);
        }
    }

    fn settings_of(&self, member: Member) -> Settings {
        let [is_arbiter, is_replica] =
            [Role::Arbiter, Role::Replica].map(|it| self.roles[&member] == it);
        let settings = DrillSettings { is_arbiter, is_replica, ..self.settings };
        self.run.tool_settings(member, Placement::Drill(self.flags(member), settings))
    }
}

impl Machines for Spares {
    const POLL: Duration = Duration::from_millis(100);
    const TOOL_TIMEOUT: Option<Duration> = None;

    fn flags(&self, member: Member) -> Flags {
        self.flags.get(&member).cloned().unwrap_or_else(|| Flags::initial(member, 0))
    }

    fn set_flags(&mut self, member: Member, flags: Flags) {
        self.flags.insert(member, flags);
    }

    fn start(&mut self, member: Member) {
        self.settings.boot += 1;
        let environment = self.run.environment.clone();
        let mut platform = environment.boot(member);
        platform.net = with_root_certificates(platform.net, false);
        let (stop, exit) = (Arc::new(Notify::new()), Arc::new(OnceLock::new()));
        let args = (self.settings_of(member), platform, environment, stop.clone(), exit.clone());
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
        self.processes.insert(member, Process { node, began_ns, stop, exit });
    }

    fn terminate(&self, member: Member) -> bool {
        self.processes.get(&member).map(|it| it.stop.notify_one()).is_some()
    }

    fn is_running(&self, member: Member) -> bool {
        self.processes.get(&member).is_some_and(|it| it.exit.get().is_none())
    }

    fn kill(&mut self, member: Member) {
        self.run.environment.kill(member);
        self.drop_tasks(member);
    }

    fn replace_directory(&self, fault: FaultId, member: Member, image: Option<&Image>) {
        match image {
            Some(image) => self.run.environment.disk.roll_back(fault, member, image),
            None => self.run.environment.disk.discard(member),
        }
    }

    fn start_tool(&self, member: Member, on: Member) -> (Settings, Platform) {
        (self.settings_of(member), self.run.environment.boot(on))
    }

    /// A power loss shows whether the tool has made its writes durable.
    fn end_tool(&self, on: Member, has_written: bool) {
        if has_written { self.lose_power(on) } else { self.run.environment.kill(on) }
    }
}
