//! A test's own code: its setup, its client scripts and its final checks.

use std::any::{Any, type_name};
use std::collections::BTreeMap;
use std::fmt;
use std::mem::ManuallyDrop;
use std::panic::Location;
use std::sync::Arc;

use serde::de::DeserializeOwned;

use crate::engine::Opened;
use crate::rules::{FINAL_CHECK, SCRIPT, SETUP};
use crate::{Error, Node};

/// Maximum number of scripts in all phases together.
pub(crate) const SCRIPTS_MAX: u16 = 99;

/// When a script runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Setup,
    Traffic,
    Final,
}

#[derive(Clone)]
pub(crate) struct Script {
    pub(crate) phase: Phase,
    pub(crate) name: String,
    pub(crate) site: &'static Location<'static>,
    pub(crate) main: Arc<dyn Fn(Context) -> Result<(), Error> + Send + Sync>,
}

impl Script {
    /// Returns the check that its failure violates.
    pub(crate) fn check(&self) -> &'static str {
        match self.phase {
            Phase::Setup => SETUP,
            Phase::Traffic => SCRIPT,
            Phase::Final => FINAL_CHECK,
        }
    }
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.phase {
            Phase::Setup => f.write_str("the setup"),
            Phase::Traffic => write!(f, "the script {:?}", self.name),
            Phase::Final => f.write_str("the final check"),
        }
    }
}

/// Runs an async script.
pub(crate) fn on_tokio<F: Future<Output = Result<(), Error>>>(
    script: &impl Fn(Context) -> F,
    context: Context,
) -> Result<(), Error> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    // Dropping a runtime can wait for ever.
    ManuallyDrop::new(runtime).block_on(async { script(context).await })
}

/// The run, as a script uses it.
pub(crate) trait Harness: Send + Sync {
    fn time_is_up(&self) -> bool;
    /// Returns the JSON that each node has published.
    fn published(&self, key: &str) -> Vec<(u64, Arc<str>)>;
    /// Returns `None` in a cluster.
    fn enter_engine(&self, script: usize) -> Option<Arc<Opened>>;
    fn leave_engine(&self, script: usize);
}

/// The access of a setup, a script or a final check to its simulation.
#[derive(Clone)]
pub struct Context {
    pub(crate) first: Node,
    pub(crate) script: usize,
    pub(crate) harness: Arc<dyn Harness>,
}

impl Context {
    /// Returns all nodes by ascending number, including those that have not joined yet.
    pub fn nodes(&self) -> Vec<Node> {
        self.first.cluster()
    }

    /// Returns the nodes of a role. An unknown name ends the test with an error.
    pub fn with_role(&self, name: &str) -> Vec<Node> {
        self.first.with_role(name)
    }

    /// Returns whether the traffic is over and the faults are healed. A script that loops should end then.
    pub fn time_is_up(&self) -> bool {
        self.harness.time_is_up()
    }

    /// Returns what each running node has last [published](Node::publish) under `key`, by its id. Fails if that is not
    /// a `T`.
    pub fn published<T: DeserializeOwned>(&self, key: &str) -> Result<BTreeMap<u64, T>, Error> {
        let states = self.harness.published(key).into_iter();
        states.map(|(id, json)| Ok((id, serde_json::from_str(&json)?))).collect()
    }

    /// Makes one call of the open engine. During the traffic, it must return within the
    /// [deadline](crate::Sim::deadline). A graceful stop waits for it, and admits no further call.
    ///
    /// The test ends with an error if it has no engine of type `E`.
    pub fn with_engine<E: Any, T>(&self, call: impl FnOnce(&E) -> T) -> T {
        let opened = self.harness.enter_engine(self.script);
        let Some(engine) = opened.as_ref().and_then(|opened| opened.get()) else {
            self.first.harness.misuse(format!(
                "`with_engine`: the test has no engine of type `{}`",
                type_name::<E>()
            ))
        };
        let result = call(engine);
        self.harness.leave_engine(self.script);
        result
    }
}
