//! A simulation inside a `#[test]` of any crate.
//!
//! A process runs one simulation. So the test starts itself again for each seed, by its own name, and
//! gives the plan to the new process. That one comes to the same call, runs the plan there and ends.
//! Whatever stands before the call in the test happens in every process.

mod failure;
mod search;

pub use failure::{Failure, Smallest};

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use mettle_checker::words::printable;

use crate::child;
use crate::custom::Custom;
use crate::invariant::Invariant;
use crate::parent;
use crate::system::System;
use crate::workload::Workload;

/// Seeds that are run when nobody says.
const SEEDS: Range<u64> = 0..10;
/// How long a failure is made smaller when nobody says.
const PATIENCE: Duration = Duration::from_mins(1);

/// A scenario with its seeds, for a test.
#[must_use = "a simulation does nothing until it is run"]
#[derive(Clone, Debug)]
pub struct Simulation {
    source: String,
    seeds: Range<u64>,
    patience: Duration,
    custom: Custom,
}

/// A simulation of the scenario in a file, or of the text of one: whatever has several lines is text.
/// The path begins where tests run, in the folder of their crate.
///
/// Time, network and disks are simulated only in a build with `--cfg madsim`; the folder of the crate
/// says so in `.cargo/config.toml`:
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
    Simulation { source, seeds: SEEDS, patience: PATIENCE, custom: Custom::default() }
}

impl Simulation {
    /// Runs these seeds instead of the first ten.
    pub fn seeds(self, seeds: Range<u64>) -> Simulation {
        Simulation { seeds, ..self }
    }

    /// Runs another server than Mettle's own. It is not held to the [service rules](Simulation::service_rules), and
    /// clients compact only if the scenario sets `compact_every`.
    ///
    /// Only I/O through its `Platform` is simulated. `std::fs` and `std::net` use the real disk and network: a power
    /// loss does not touch such files, so a store that never syncs them passes.
    pub fn system(mut self, system: impl System) -> Simulation {
        self.custom.system = Arc::new(system);
        self
    }

    /// Holds another server to the rules about availability too: the `service.*` checks, the trials after the last
    /// fault, and rules such as that a leader without a quorum steps down.
    pub fn service_rules(mut self) -> Simulation {
        self.custom.service_rules = true;
        self
    }

    /// Has clients do this instead of what the scenario draws. Each client has a workload of its own;
    /// clients are counted from 1.
    pub fn workload<W: Workload + 'static>(
        mut self,
        of_client: impl Fn(u16) -> W + Send + Sync + 'static,
    ) -> Simulation {
        self.custom.workloads =
            Some(Arc::new(move |client| -> Box<dyn Workload> { Box::new(of_client(client)) }));
        self
    }

    /// Holds a rule of one's own against each run, beside all that the judges ask for.
    pub fn invariant(mut self, invariant: impl Invariant) -> Simulation {
        self.custom.invariants.push(Arc::new(invariant));
        self
    }

    /// Makes a failure smaller for so long at most, instead of a minute.
    pub fn shrink_for(self, patience: Duration) -> Simulation {
        Simulation { patience, ..self }
    }

    /// Runs the seeds, and panics with the first failure, made small.
    ///
    /// # Panics
    /// When a run fails, and when there is none: the range of seeds is empty, the scenario cannot be read, the build is not
    /// simulated, or this is no test.
    pub fn run(self) {
        if let Some(failure) = self.find() {
            panic!("{failure}");
        }
    }

    /// Runs the seeds, and answers the first failure, made small.
    ///
    /// # Panics
    /// When a run comes to no verdict at all, as [`Simulation::run`] does.
    pub fn find(self) -> Option<Failure> {
        crate::name_the_build();
        if let Some(words) = parent::words_of_a_test() {
            child::child_of_test(words, &self.custom);
        }
        match search::first_failure(&self) {
            Ok(failure) => failure,
            Err(error) => panic!("{}", printable(&error.to_string())),
        }
    }
}
