//! The methods that add a test's own code: setup, scripts, invariants and final checks.

use std::collections::BTreeMap;
use std::panic::Location;
use std::sync::Arc;

use serde::de::DeserializeOwned;

use super::Sim;
use crate::condition::Condition;
use crate::script::{Kind, Main, Phase, Script, on_tokio};
use crate::{Command, Context, Error, Node};

/// A test's own code. In a cluster, each setup, script and final check has a host of its own. For an engine, it is a
/// thread of the engine's process, and uses [`Context::with_engine`].
///
/// The async forms run on a tokio runtime with one thread. An error or a panic fails the run.
impl Sim {
    /// Runs `setup` before any fault or operation, once the nodes have been up for a second. All disks are then synced,
    /// and the scenario's times count from there. Several setups run in order.
    ///
    /// A model assumes that its own keys start empty.
    #[track_caller]
    pub fn setup<F>(self, setup: impl Fn(Context) -> F + Send + Sync + 'static) -> Sim
    where
        F: Future<Output = Result<(), Error>>,
    {
        self.blocking_setup(move |context| on_tokio(&setup, context))
    }

    /// Like [`Sim::setup`], without a runtime.
    #[track_caller]
    pub fn blocking_setup(
        self,
        setup: impl Fn(Context) -> Result<(), Error> + Send + Sync + 'static,
    ) -> Sim {
        self.add_script(Phase::Setup, "", setup)
    }

    /// Runs `script` during the faults, beside all other scripts and clients. It must handle the errors that it
    /// expects, and end soon after [`Context::time_is_up`].
    ///
    /// An engine's script ends with its process. Unless it has finished, the next process runs it from its beginning.
    #[track_caller]
    pub fn script<F>(self, name: &str, script: impl Fn(Context) -> F + Send + Sync + 'static) -> Sim
    where
        F: Future<Output = Result<(), Error>>,
    {
        self.blocking_script(name, move |context| on_tokio(&script, context))
    }

    /// Like [`Sim::script`], without a runtime.
    #[track_caller]
    pub fn blocking_script(
        self,
        name: &str,
        script: impl Fn(Context) -> Result<(), Error> + Send + Sync + 'static,
    ) -> Sim {
        self.add_script(Phase::Traffic, name, script)
    }

    /// Runs `check` once the faults are healed, the scripts have ended and the nodes have converged. Several final
    /// checks run in order.
    #[track_caller]
    pub fn final_check<F>(self, check: impl Fn(Context) -> F + Send + Sync + 'static) -> Sim
    where
        F: Future<Output = Result<(), Error>>,
    {
        self.blocking_final_check(move |context| on_tokio(&check, context))
    }

    /// Like [`Sim::final_check`], without a runtime.
    #[track_caller]
    pub fn blocking_final_check(
        self,
        check: impl Fn(Context) -> Result<(), Error> + Send + Sync + 'static,
    ) -> Sim {
        self.add_script(Phase::Final, "", check)
    }

    /// Runs a command on each node of a role before each of its restarts, on the disk as the last process has left it. The
    /// run fails unless it exits with code 0. A test without roles has the role `node`.
    #[track_caller]
    pub fn restart_check(
        self,
        role: &'static str,
        command: impl Fn(Node) -> Command + Send + Sync + 'static,
    ) -> Sim {
        self.add_main(Phase::Restart, "restart check", Main::OnNodes(role, Arc::new(command)))
    }

    /// Like [`Sim::final_check`], with a command that runs on each node of a role, beside its process and with its mounts.
    /// The nodes must not be in a [single process](Sim::single_process).
    #[track_caller]
    pub fn final_check_on(
        self,
        role: &'static str,
        command: impl Fn(Node) -> Command + Send + Sync + 'static,
    ) -> Sim {
        self.add_main(Phase::Final, "", Main::OnNodes(role, Arc::new(command)))
    }

    #[track_caller]
    fn add_script(
        self,
        phase: Phase,
        name: &str,
        main: impl Fn(Context) -> Result<(), Error> + Send + Sync + 'static,
    ) -> Sim {
        self.add_main(phase, name, Main::Function(Arc::new(main)))
    }

    #[track_caller]
    fn add_main(mut self, phase: Phase, name: &str, main: Main) -> Sim {
        let site = Location::caller().to_string();
        self.0.system.scripts.push(Script {
            phase,
            name: name.to_owned(),
            site,
            main,
            kind: Kind::Plain,
        });
        self
    }

    /// Fails the run unless `holds` is true after each new state that a node [publishes](crate::Node::publish) under
    /// `key`. It gets the latest state of each running node by its id, and may remember earlier ones.
    #[track_caller]
    pub fn invariant<T: DeserializeOwned + Send + 'static>(
        mut self,
        key: &'static str,
        holds: impl FnMut(&BTreeMap<u64, T>) -> bool + Send + 'static,
    ) -> Sim {
        self.0.system.conditions.push(Condition::new(key, true, holds));
        self
    }

    /// Like [`Sim::invariant`], but `holds` must only become true after the faults are healed. If one node of a role
    /// publishes `key`, all must have done so by then.
    #[track_caller]
    pub fn eventually<T: DeserializeOwned + Send + 'static>(
        mut self,
        key: &'static str,
        holds: impl FnMut(&BTreeMap<u64, T>) -> bool + Send + 'static,
    ) -> Sim {
        self.0.system.conditions.push(Condition::new(key, false, holds));
        self
    }
}
