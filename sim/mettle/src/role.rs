//! The roles of a cluster's nodes.

use std::mem::ManuallyDrop;
use std::sync::Arc;
use std::time::Duration;

use mettle_scenarios::system::{Condition, Readiness, Service};

use crate::{Command, Error, Node};

/// The role of a node whose test names none.
pub(crate) const DEFAULT: &str = "node";

/// A group of nodes that run the same function or command. [`Sim::roles`](crate::Sim::roles) makes a cluster of several.
#[must_use = "a role does nothing until it is part of a simulation"]
#[derive(Clone)]
pub struct Role {
    pub(crate) name: &'static str,
    pub(crate) nodes: u32,
    pub(crate) joins_after: Duration,
    pub(crate) main_type: &'static str,
    pub(crate) main: Main,
    pub(crate) ready: Option<Arc<Readiness>>,
    /// The roles or services that its nodes wait for, before they first start.
    pub(crate) after: Vec<(String, Condition)>,
    pub(crate) leader: Option<LeaderTest>,
    /// The signal that asks a node to stop, if it is not SIGTERM.
    pub(crate) stop_signal: Option<i32>,
    /// The service of a Compose file that it stands for.
    pub(crate) service: Option<Service>,
}

/// Builds the command for a node. It runs outside the simulation.
pub(crate) type NodeCommand = Arc<dyn Fn(Node) -> Command + Send + Sync>;

/// How to tell that a node leads, if it does not call [`Node::set_leader`].
#[derive(Clone)]
pub(crate) enum LeaderTest {
    Lines { from: Vec<String>, until: Vec<String> },
    Command(NodeCommand),
}

#[derive(Clone)]
pub(crate) enum Main {
    Function(Arc<dyn Fn(Node) -> Result<(), Error> + Send + Sync>),
    Command(NodeCommand),
}

impl Role {
    /// Creates `nodes` nodes that run `start` on a multi-threaded tokio runtime. Several groups may share a name.
    pub fn new<F>(
        name: &'static str,
        nodes: u32,
        start: impl Fn(Node) -> F + Send + Sync + 'static,
    ) -> Role
    where
        F: Future<Output = Result<(), Error>>,
    {
        Role::blocking(name, nodes, move |node| {
            let mut builder = tokio::runtime::Builder::new_multi_thread();
            let runtime =
                ManuallyDrop::new(builder.worker_threads(mettle_libc::CPUS).enable_all().build()?);
            let result = runtime.block_on(start(node.clone()));
            // Only a graceful stop runs the destructors of the tasks.
            if node.is_stopping() {
                drop(ManuallyDrop::into_inner(runtime));
            }
            result
        })
    }

    /// Like [`Role::new`], for a system that has only threads, or starts its own runtime.
    pub fn blocking(
        name: &'static str,
        nodes: u32,
        main: impl Fn(Node) -> Result<(), Error> + Send + Sync + 'static,
    ) -> Role {
        Role {
            name,
            nodes,
            joins_after: Duration::ZERO,
            main_type: std::any::type_name_of_val(&main),
            main: Main::Function(Arc::new(main)),
            ready: None,
            after: Vec::new(),
            leader: None,
            stop_signal: None,
            service: None,
        }
    }

    /// Creates `nodes` nodes that run an executable; see [`Sim::commands`](crate::Sim::commands).
    pub fn command(
        name: &'static str,
        nodes: u32,
        command: impl Fn(Node) -> Command + Send + Sync + 'static,
    ) -> Role {
        Role {
            name,
            nodes,
            joins_after: Duration::ZERO,
            main_type: std::any::type_name_of_val(&command),
            main: Main::Command(Arc::new(command)),
            ready: None,
            after: Vec::new(),
            leader: None,
            stop_signal: None,
            service: None,
        }
    }

    /// Starts these nodes only this long after the traffic has begun. That must be within its duration.
    pub fn joins_after(self, joins_after: Duration) -> Role {
        Role { joins_after, ..self }
    }

    /// Takes a node for the leader from when it prints `line`, until it prints one of `until`. Without those, it leads
    /// until another node of its role does. Faults then aim at it, as with [`Node::set_leader`].
    pub fn leader_line(self, line: &str, until: &[&str]) -> Role {
        let until = until.iter().map(ToString::to_string).collect();
        Role { leader: Some(LeaderTest::Lines { from: vec![line.to_owned()], until }), ..self }
    }

    /// Takes a node for the leader while this command succeeds. It runs on another host, up to twice a second.
    pub fn leader_command(self, command: impl Fn(Node) -> Command + Send + Sync + 'static) -> Role {
        Role { leader: Some(LeaderTest::Command(Arc::new(command))), ..self }
    }

    pub(crate) fn run(&self, node: Node) -> Result<(), Error> {
        match &self.main {
            Main::Function(main) => main(node),
            Main::Command(_) => unreachable!("a command runs none of the test's code"),
        }
    }

    /// Returns the name of its service, or else its own.
    pub(crate) fn label(&self) -> &str {
        self.service.as_ref().map_or(self.name, |service| &service.name)
    }

    pub(crate) fn joins_later(&self) -> bool {
        !self.joins_after.is_zero()
    }
}
