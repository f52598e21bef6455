//! Runs simulations from a `#[test]` in any crate.
//!
//! A process can run only one simulation, so for each seed the test binary re-executes itself, filtered to the calling
//! test, and passes the plan to that child. The child reaches the same call, runs the plan and exits. Any test code
//! before the call therefore runs in every child too.

mod failure;
mod search;

pub use failure::{Failure, Smallest};

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use mettle_checker::display::printable;
use mettle_cluster::generator::Workload;

use crate::child;
use crate::custom::Custom;
use crate::system::{System, WithServiceRules};
use mettle_cluster::verdict::invariant::Invariant;

/// Default seeds.
const SEEDS: Range<u64> = 0..10;
/// Default time limit for shrinking a failure.
const SHRINK_TIMEOUT: Duration = Duration::from_mins(1);

/// Builder for a test's simulation: a scenario, its seeds and optional customizations.
#[must_use = "a simulation does nothing until it is run"]
#[derive(Clone, Debug)]
pub struct Simulation {
    source: String,
    seeds: Range<u64>,
    shrink_timeout: Duration,
    custom: Custom,
    has_service_rules: bool,
}

/// Creates a simulation from a scenario file or from scenario text. An argument that contains a newline is text. A
/// relative path starts at the test's working directory, which is the crate root.
///
/// Time, network and disks are simulated only in a build with `--cfg madsim`. Set it in the crate's
/// `.cargo/config.toml`:
///
/// ```toml
/// [target.'cfg(all())']
/// rustflags = ["--cfg", "madsim"]
/// ```
///
/// # Examples
/// In a function with `#[test]`:
///
/// ```no_run
/// mettle_sim::scenario(
///     "title = 'The power fails'
///     why = 'What was acknowledged must still be there.'
///     [cluster]
///     members = 3
///     [[fault]]
///     kind = 'power_loss'",
/// )
/// .seeds(0..200)
/// .run();
/// ```
pub fn scenario(path_or_text: &str) -> Simulation {
    let source = path_or_text.to_owned();
    Simulation {
        source,
        seeds: SEEDS,
        shrink_timeout: SHRINK_TIMEOUT,
        custom: Custom::default(),
        has_service_rules: false,
    }
}

impl Simulation {
    /// Runs these seeds instead of the first ten.
    pub fn seeds(self, seeds: Range<u64>) -> Simulation {
        Simulation { seeds, ..self }
    }

    /// Tests a custom server instead of Mettle's. The [availability checks](Simulation::service_rules) are then off by
    /// default, and clients compact only if the scenario sets `compact_every`.
    ///
    /// Only I/O through its `Platform` is simulated. `std::fs` and `std::net` use the real disk and network: a power
    /// loss does not touch such files, so a store that never syncs them passes.
    pub fn system(mut self, system: impl System) -> Simulation {
        self.custom.system = Arc::new(system);
        self
    }

    /// Enables the availability checks for a custom server: the `service.*` checks, and liveness checks such as that
    /// a leader without a quorum steps down.
    pub fn service_rules(self) -> Simulation {
        Simulation { has_service_rules: true, ..self }
    }

    /// Replaces the scenario's random traffic with a custom workload. `of_client` builds one workload per client;
    /// clients are numbered from 1.
    pub fn workload<W: Workload + 'static>(
        mut self,
        of_client: impl Fn(u16) -> W + Send + Sync + 'static,
    ) -> Simulation {
        self.custom.workloads =
            Some(Arc::new(move |client| -> Box<dyn Workload> { Box::new(of_client(client)) }));
        self
    }

    /// Adds a custom invariant, which is checked on each run along with the built-in checks.
    pub fn invariant(mut self, invariant: impl Invariant) -> Simulation {
        self.custom.invariants.push(Arc::new(invariant));
        self
    }

    /// Sets the time limit for shrinking a failure. The default is one minute.
    pub fn shrink_for(self, shrink_timeout: Duration) -> Simulation {
        Simulation { shrink_timeout, ..self }
    }

    /// Runs the seeds. If one fails, shrinks the first failure and panics with it.
    ///
    /// # Panics
    /// If a run fails, or if no run can start: the seed range is empty, the scenario is invalid, the build is not
    /// simulated, or the caller is not a test.
    pub fn run(self) {
        if let Some(failure) = self.find() {
            panic!("{failure}");
        }
    }

    /// Runs the seeds and returns the first failure, shrunk.
    ///
    /// # Panics
    /// If no run can start (see [`Simulation::run`]), or if a run ends without a verdict.
    pub fn find(mut self) -> Option<Failure> {
        if self.has_service_rules {
            self.custom.system = Arc::new(WithServiceRules(self.custom.system));
        }
        mettle_build::this_build!().set_current();
        if let Some(words) = mettle_reports::program::arguments() {
            child::child_of_test(words, &self.custom);
        }
        match search::first_failure(&self) {
            Ok(failure) => failure,
            Err(error) => panic!("{}", printable(&error.to_string())),
        }
    }
}
