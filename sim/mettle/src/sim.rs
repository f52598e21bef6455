//! The builder of a simulation test.

use std::ops::Range;
use std::panic::Location;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::rules::{NO_ERROR, NO_EXIT, NO_HANG, NO_PANIC, Rules};
use crate::scenario::Source;
use crate::system::{self, Main, Shape, System};
use crate::tools::{self, Search, Test};
use crate::{Client, Engine, Error, Node, Problem, Summary};

/// A cluster that has no clients yet. [`Cluster::clients`] adds them.
#[must_use = "a simulation does nothing until it is run"]
pub struct Cluster {
    nodes: u32,
    main: Main,
    site: &'static Location<'static>,
}

impl Cluster {
    /// Adds this many clients, from 1 to 99.
    pub fn clients<C: Client>(self, clients: u16) -> Sim {
        let shape = Shape::Cluster { main: self.main, client: system::remote::<C> };
        Sim::new(shape, system::workload::<C::Model>(), self.nodes, clients, self.site)
    }
}

/// A simulation test: a system, its faults and its seeds.
///
/// Each run is a process of its own. The test program starts itself again, and that child runs the test up to its first
/// [`Sim::run`]. So the code before that call runs in every child, and a test can have only one system.
#[must_use = "a simulation does nothing until it is run"]
#[derive(Clone)]
pub struct Sim(Test);

impl Sim {
    /// Creates a cluster of 1 to 7 nodes. Each process runs `start` on a multi-threaded tokio runtime.
    ///
    /// The future should not end. If it does, the process exits, and starts again half a second later. See
    /// [`Sim::allow_exits`].
    #[track_caller]
    pub fn cluster<F>(nodes: u32, start: impl Fn(Node) -> F + Send + Sync + 'static) -> Cluster
    where
        F: Future<Output = Result<(), Error>>,
    {
        Sim::processes(nodes, move |node| {
            let mut builder = tokio::runtime::Builder::new_multi_thread();
            let runtime = builder.worker_threads(mettle_libc::CPUS).enable_all().build()?;
            // A process that exits does not wait for its tasks.
            std::mem::ManuallyDrop::new(runtime).block_on(start(node))
        })
    }

    /// Like [`Sim::cluster`], for a system that has only threads, or starts its own runtime.
    #[track_caller]
    pub fn processes(
        nodes: u32,
        main: impl Fn(Node) -> Result<(), Error> + Send + Sync + 'static,
    ) -> Cluster {
        Cluster { nodes, main: Arc::new(main), site: Location::caller() }
    }

    /// Creates a single process in which `threads` threads, from 1 to 99, call a storage engine.
    #[track_caller]
    pub fn engine<E: Engine>(threads: u16) -> Sim {
        let shape = Shape::Engine { open: system::open::<E> };
        Sim::new(shape, system::workload::<E::Model>(), 1, threads, Location::caller())
    }

    fn new(
        shape: Shape,
        workload: &'static dyn system::Workload,
        nodes: u32,
        clients: u16,
        site: &Location<'_>,
    ) -> Sim {
        let system = System {
            shape,
            workload,
            readable: Vec::new(),
            rules: Rules::default(),
            has_powersafe_overwrite: false,
        };
        Sim(Test {
            system,
            nodes,
            clients,
            site: site.to_string(),
            source: Source::default(),
            search: Search::default(),
        })
    }

    /// Lets each seed draw its own mix of these kinds of faults, separated by commas. An empty list means no faults.
    /// The default has partitions, slow links and disks, pauses, kills and power losses.
    pub fn faults(mut self, kinds: &str) -> Sim {
        self.0.source = Source::Faults(kinds.to_owned());
        self
    }

    /// Takes the faults and the traffic from a scenario file instead. An argument with a newline is the file's text.
    pub fn scenario(mut self, path_or_text: &str) -> Sim {
        self.0.source = Source::Scenario(path_or_text.to_owned());
        self
    }

    /// Runs these seeds instead of the first ten.
    pub fn seeds(mut self, seeds: Range<u64>) -> Sim {
        self.0.search.seeds = seeds;
        self
    }

    /// For each seed, also cuts each node's power at each of its disk operations in turn, and again at each operation
    /// of the recovery. Either round has at most `most` runs, spread evenly.
    pub fn crash_points(mut self, most: usize) -> Sim {
        self.0.search.crash_points = most;
        self
    }

    /// Runs each seed twice, and fails if the two runs differ in any event.
    pub fn twice(mut self) -> Sim {
        self.0.search.twice = true;
        self
    }

    /// Sets the time limit for shrinking a failure. The default is one minute.
    pub fn shrink_for(mut self, limit: Duration) -> Sim {
        self.0.search.shrink_for = limit;
        self
    }

    /// Allows simulated code to read this real file, or the files in this directory. It must use the absolute path.
    pub fn allow_reading(mut self, path: impl Into<PathBuf>) -> Sim {
        let path = path.into();
        self.0.system.readable.push(std::path::absolute(&path).unwrap_or(path));
        self
    }

    /// Treats a panic of a node as a crash instead of a failure, for a system that panics on I/O errors by design.
    pub fn allow_panics(self) -> Sim {
        self.waive(NO_PANIC)
    }

    /// Counts the errors and the series of refusals that no fault explains, instead of failing `no_error`.
    pub fn allow_errors(self) -> Sim {
        self.waive(NO_ERROR)
    }

    /// Counts the exits of a node that no fault explains, instead of failing `no_exit`.
    pub fn allow_exits(self) -> Sim {
        self.waive(NO_EXIT)
    }

    /// Counts the overdue calls that no fault explains, instead of failing `no_hang`.
    pub fn allow_hangs(self) -> Sim {
        self.waive(NO_HANG)
    }

    fn waive(mut self, check: &str) -> Sim {
        self.0.system.rules.waived.insert(check.to_owned());
        self
    }

    /// Sets the time within which an engine must open, and a cluster must serve again after a fault. The default is
    /// 5 s.
    ///
    /// # Panics
    /// If the time is zero, or more than an hour.
    #[track_caller]
    pub fn recover_within(mut self, limit: Duration) -> Sim {
        assert!(
            !limit.is_zero() && limit <= Duration::from_hours(1),
            "`recover_within` must be above zero and at most an hour, not {limit:?}"
        );
        self.0.system.rules.recovery_ns = limit.as_nanos() as u64;
        self
    }

    /// Assumes that a torn write leaves each byte either old or new, as SQLite and redb do. By default it may also
    /// fill a whole sector with garbage, including bytes that were already synced.
    pub fn powersafe_overwrite(mut self) -> Sim {
        self.0.system.has_powersafe_overwrite = true;
        self
    }

    /// Runs the seeds, and prints one line that says what they exercised.
    ///
    /// # Panics
    /// With the [`Problem`], if there is one.
    #[track_caller]
    pub fn run(self) {
        match self.try_run() {
            Ok(summary) => tools::say(&summary.to_string()),
            Err(problem) => panic!("{problem}"),
        }
    }

    /// Runs the seeds. Stops at the first one that fails, and shrinks its run.
    pub fn try_run(self) -> Result<Summary, Problem> {
        self.0.run()
    }
}
