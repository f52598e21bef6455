//! A test's own code: its setup, its client scripts and its final checks.

use std::any::{Any, type_name};
use std::collections::BTreeMap;
use std::fmt;
use std::mem::ManuallyDrop;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Weak};

use mettle_scenarios::system::{CommandKind, Program};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::engine::Opened;
use crate::role::NodeCommand;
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
    /// On a node's disk, before each of its starts but the first.
    Restart,
}

#[derive(Clone)]
pub(crate) struct Script {
    pub(crate) phase: Phase,
    pub(crate) name: String,
    /// Its file and line.
    pub(crate) site: String,
    pub(crate) main: Main,
    pub(crate) kind: Kind,
}

/// The rules by which a script runs, besides its phase.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Kind {
    Plain,
    /// An existing test suite, which is a script of each phase. A fault excuses its failure.
    Suite,
    /// One of Antithesis's test commands, and its test template.
    TestCommand(CommandKind, String),
}

#[derive(Clone)]
pub(crate) enum Main {
    Function(Arc<dyn Fn(Context) -> Result<(), Error> + Send + Sync>),
    Program(Arc<Program>),
    /// A command for each node of a role.
    OnNodes(&'static str, NodeCommand),
}

impl Script {
    pub(crate) fn run(&self, context: Context) {
        let Context { script, harness, engine, .. } = context.clone();
        harness.begin_script(script);
        let Main::Function(main) = &self.main else {
            unreachable!("a program has a host of its own")
        };
        let main = || main(context).map_err(|error| error.to_string());
        let result = if engine.is_some() {
            // With `allow_panics`, a failed assertion would otherwise count as a crash of the engine.
            catch_unwind(AssertUnwindSafe(main)).unwrap_or_else(|payload| {
                let formatted = payload.downcast_ref::<String>().map(String::as_str);
                let message = formatted.or(payload.downcast_ref().copied()).unwrap_or("no message");
                Err(format!("panicked: {message}"))
            })
        } else {
            main()
        };
        harness.end_script(script, result.err());
    }

    /// Returns the check that its failure violates.
    pub(crate) fn check(&self) -> &'static str {
        match self.phase {
            Phase::Setup => SETUP,
            Phase::Traffic | Phase::Restart => SCRIPT,
            Phase::Final => FINAL_CHECK,
        }
    }
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.phase {
            _ if matches!(self.kind, Kind::TestCommand(..)) => {
                write!(f, "the test command {:?}", self.name)
            }
            phase if self.kind == Kind::Suite => {
                let time = match phase {
                    Phase::Setup => " before the faults",
                    Phase::Final => " after the faults",
                    _ => "",
                };
                write!(f, "the suite {:?}{time}", self.name)
            }
            Phase::Setup => f.write_str("the setup"),
            Phase::Traffic | Phase::Restart => write!(f, "the script {:?}", self.name),
            Phase::Final => f.write_str("the final check"),
        }
    }
}

/// Runs an async script or action.
pub(crate) fn on_tokio<C, F: Future<Output = Result<(), Error>>>(
    script: &impl Fn(C) -> F,
    context: C,
) -> Result<(), Error> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    // Dropping a runtime can wait for ever.
    ManuallyDrop::new(runtime).block_on(async { script(context).await })
}

/// The run, as a script uses it.
pub(crate) trait Harness: Send + Sync {
    fn begin_script(&self, script: usize);
    fn end_script(&self, script: usize, error: Option<String>);
    fn time_is_up(&self) -> bool;
    /// Returns the JSON that each node has published.
    fn published(&self, key: &str) -> Vec<(u64, Arc<str>)>;
    fn remember(&self, key: String, json: String);
    fn recall(&self, key: &str) -> Option<String>;
    /// Returns false during a stop.
    fn enter_engine(&self, script: usize) -> bool;
    fn leave_engine(&self, script: usize);
}

/// The access of a setup, a script or a final check to its simulation.
#[derive(Clone)]
pub struct Context {
    pub(crate) first: Node,
    pub(crate) script: usize,
    /// `None` in a cluster.
    pub(crate) engine: Option<Weak<Opened>>,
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

    /// Keeps a value for all scripts, where no crash affects it. The scripts of an [isolated](crate::Sim::isolated)
    /// engine have no other such place. A run keeps at most 64 MiB of JSON.
    pub fn remember(&self, key: &str, value: impl Serialize) -> Result<(), Error> {
        self.harness.remember(key.to_owned(), serde_json::to_string(&value)?);
        Ok(())
    }

    /// Returns what was last [remembered](Context::remember) under `key`. Fails if that is not a `T`.
    pub fn recall<T: DeserializeOwned>(&self, key: &str) -> Result<Option<T>, Error> {
        Ok(self.harness.recall(key).map(|json| serde_json::from_str(&json)).transpose()?)
    }

    /// Makes one call of the open engine. During the traffic, it must return within the
    /// [deadline](crate::Sim::deadline). A graceful stop waits for it, and admits no further call.
    ///
    /// The test ends with an error if it has no engine of type `E`.
    pub fn with_engine<E: Any, T>(&self, call: impl FnOnce(&E) -> T) -> T {
        let mut opened = self.engine.as_ref().and_then(Weak::upgrade);
        while !self.harness.enter_engine(self.script) {
            opened = None;
            std::thread::park();
        }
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
