//! The clients that run as processes of their own, so that faults can kill and pause them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use madsim::runtime::Handle;
use madsim::task::NodeId;
use mettle_observe::model::Model;
use mettle_platform::BoxFuture;
use mettle_world::host::{ClientNumber, Host};
use mettle_world::net::NetHandle;

#[derive(Default)]
pub(crate) struct ClientProcesses(Mutex<BTreeMap<ClientNumber, Process>>);

struct Process {
    main: Box<dyn Fn() -> BoxFuture<'static, ()> + Send>,
    node: Option<NodeId>,
    /// The name of the latest node, which no other node has.
    name: String,
    /// The numbers of active faults, which may overlap.
    kills: i32,
    pauses: i32,
}

impl ClientProcesses {
    pub(crate) fn of(model: &Model) -> Arc<ClientProcesses> {
        model.shared(ClientProcesses::default)
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<ClientNumber, Process>> {
        self.0.lock().expect("no holder panics")
    }

    pub(crate) fn numbers(&self) -> Vec<ClientNumber> {
        self.all().keys().copied().collect()
    }

    /// Returns the name under which the runtime counts the tasks of a process.
    pub(crate) fn node_name(&self, number: ClientNumber) -> String {
        self.all()[&number].name.clone()
    }

    /// Runs `main` now, and again after each kill.
    pub(crate) fn start(
        &self,
        net: &NetHandle,
        number: ClientNumber,
        main: impl Fn() -> BoxFuture<'static, ()> + Send + 'static,
    ) {
        self.all().insert(
            number,
            Process { main: Box::new(main), node: None, name: String::new(), kills: 0, pauses: 0 },
        );
        self.add_faults(net, number, 0, 0);
    }

    /// Changes the numbers of faults that keep a process down and paused.
    pub(crate) fn add_faults(
        &self,
        net: &NetHandle,
        number: ClientNumber,
        kills: i32,
        pauses: i32,
    ) {
        let (mut all, handle) = (self.all(), Handle::current());
        let process = all.get_mut(&number).expect("the process was started");
        process.kills += kills;
        process.pauses += pauses;
        if process.kills == 0 {
            let node = *process.node.get_or_insert_with(|| {
                process.name = format!("{number}.{}", handle.metrics().num_nodes());
                let node = handle.create_node().name(process.name.clone()).build();
                node.spawn((process.main)());
                node.id()
            });
            if process.pauses > 0 { handle.pause(node) } else { handle.resume(node) }
        } else if let Some(node) = process.node.take() {
            net.kill(Host::Client(number));
            // madsim would drop paused tasks while it holds a lock.
            handle.resume(node);
            handle.kill(node);
        }
    }
}
