//! The steps of an operator, which a run takes as it does faults.

use std::sync::Arc;
use std::time::Duration;

use mettle_scenarios::fault::Group;
use mettle_scenarios::system::Place;
use mettle_scenarios::time::SECOND;

use crate::role::Main;
use crate::rules::limit_ns;
use crate::script::on_tokio;
use crate::{Command, Error, Node};

/// A step of an operator, such as a failover, a change of membership or an upgrade. See [`Sim::action`](crate::Sim::action).
///
/// Each occurrence affects one node. A run performs one action at a time, and other faults go on meanwhile. So an
/// action may fail, and that is no violation.
#[must_use = "an action does nothing until it is part of a simulation"]
#[derive(Clone)]
pub struct Action {
    pub(crate) name: &'static str,
    pub(crate) place: Place,
    /// `None` for a restart.
    pub(crate) main: Option<Main>,
    pub(crate) undo: Option<Main>,
    pub(crate) role: Option<&'static str>,
    pub(crate) target: Group,
    pub(crate) at_most: Option<u32>,
    pub(crate) limit_ns: u64,
}

fn function<F>(step: impl Fn(Node) -> F + Send + Sync + 'static) -> Main
where
    F: Future<Output = Result<(), Error>>,
{
    Main::Function(Arc::new(move |node| on_tokio(&step, node)))
}

impl Action {
    pub(crate) fn of(name: &'static str, place: Place, main: Option<Main>) -> Action {
        Action {
            name,
            place,
            main,
            undo: None,
            role: None,
            target: Group::Any,
            at_most: None,
            limit_ns: 10 * SECOND,
        }
    }

    /// Runs `step` on another host, in a tokio runtime with one thread. It gets the node that it affects.
    pub fn new<F>(name: &'static str, step: impl Fn(Node) -> F + Send + Sync + 'static) -> Action
    where
        F: Future<Output = Result<(), Error>>,
    {
        Action::of(name, Place::Beside, Some(function(step)))
    }

    /// Runs an executable on another host. It succeeds by its exit code.
    pub fn command(
        name: &'static str,
        command: impl Fn(Node) -> Command + Send + Sync + 'static,
    ) -> Action {
        Action::of(name, Place::Beside, Some(Main::Command(Arc::new(command))))
    }

    /// Runs an executable on the node, which must not be in a [single process](crate::Sim::single_process). It has the mounts and
    /// files of the node's own process.
    pub fn command_on_node(
        name: &'static str,
        command: impl Fn(Node) -> Command + Send + Sync + 'static,
    ) -> Action {
        Action { place: Place::On, ..Action::command(name, command) }
    }

    /// Stops the node gracefully and starts it again. From then on, [`Node::last_restart`] returns `name`, so the node can
    /// run another version or configuration.
    pub fn restart(name: &'static str) -> Action {
        Action::of(name, Place::Restart, None)
    }

    /// Reverts the action after a while, even if it has failed. `step` runs on another host until it succeeds.
    pub fn undo<F>(self, step: impl Fn(Node) -> F + Send + Sync + 'static) -> Action
    where
        F: Future<Output = Result<(), Error>>,
    {
        Action { undo: Some(function(step)), ..self }
    }

    /// Like [`Action::undo`], with an executable that runs where the action does.
    pub fn undo_command(self, command: impl Fn(Node) -> Command + Send + Sync + 'static) -> Action {
        Action { undo: Some(Main::Command(Arc::new(command))), ..self }
    }

    /// Affects only the nodes of this role.
    pub fn role(self, name: &'static str) -> Action {
        Action { role: Some(name), ..self }
    }

    /// Affects the node that [leads](Node::set_leader).
    pub fn at_leader(self) -> Action {
        Action { target: Group::Leader, ..self }
    }

    /// Affects a node that does not lead.
    pub fn at_follower(self) -> Action {
        Action { target: Group::Follower, ..self }
    }

    /// Sets how often a seed may draw it, up to 128. The default is 3, and for a restart the number of nodes.
    pub fn at_most(self, times: u32) -> Action {
        Action { at_most: Some(times), ..self }
    }

    /// Sets the time after which an attempt is killed, and has failed. The default is 10 s.
    ///
    /// # Panics
    /// If the time is zero, or more than an hour.
    #[track_caller]
    pub fn within(self, limit: Duration) -> Action {
        Action { limit_ns: limit_ns("within", limit), ..self }
    }
}
