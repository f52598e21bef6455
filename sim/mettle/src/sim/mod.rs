//! The builder of a simulation test.

mod checks;
mod isolation;
mod promises;

use std::any::{type_name, type_name_of_val};
use std::ops::Range;
use std::panic::Location;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use mettle_scenarios::time::written;

use crate::engine::Opened;
use crate::rules::{NO_ERROR, NO_ESCAPE, NO_EXIT, NO_HANG, NO_PANIC, limit_ns};
use crate::scenario::Source;
use crate::system::{self, NewClient, Shape, System};
use crate::tools::{self, Test};
use crate::workload::{NO_MODEL, Workload, workload};
use crate::{
    Action, Client, Command, Engine, Error, FileSystem, Node, Problem, Role, Summary, role,
};

/// A cluster that has no clients yet. Continue with [`Cluster::clients`] or [`Cluster::without_model`].
#[must_use = "a simulation does nothing until it is run"]
pub struct Cluster {
    roles: Vec<Role>,
    site: &'static Location<'static>,
}

impl Cluster {
    /// Adds this many clients, from 1 to 99.
    pub fn clients<C: Client>(self, clients: u16) -> Sim {
        let shape = Shape::Cluster {
            roles: self.roles,
            client: Some(NewClient::Function(system::remote::<C>)),
        };
        Sim::new(shape, workload::<C::Model>(), Some(clients), self.site)
            .with_type(type_name::<C>())
    }

    /// Adds no clients. The test needs a [script](Sim::script), a [condition](Sim::eventually) or a
    /// [final check](Sim::final_check) instead, because a run that checks nothing does not pass.
    pub fn without_model(self) -> Sim {
        Sim::new(Shape::Cluster { roles: self.roles, client: None }, &NO_MODEL, None, self.site)
    }
}

/// A simulation test: a system, its faults and its seeds.
///
/// Each run is a process of its own. The test program starts itself again, and that child runs the test up to this
/// simulation. So the code before it runs in every child, except for earlier calls of [`Sim::run`].
///
/// Each start of a Rust node or an engine is a further such process, with fresh statics, unless the test chooses
/// [`Sim::single_process`].
#[must_use = "a simulation does nothing until it is run"]
#[derive(Clone)]
pub struct Sim(Test);

impl Sim {
    /// Creates a cluster of 1 to 128 nodes. Each process runs `start` on a multi-threaded tokio runtime.
    ///
    /// The future should not end. If it does, the process exits, and starts again half a second later. See
    /// [`Sim::allow_exits`].
    #[track_caller]
    pub fn cluster<F>(nodes: u32, start: impl Fn(Node) -> F + Send + Sync + 'static) -> Cluster
    where
        F: Future<Output = Result<(), Error>>,
    {
        Sim::roles([Role::new(role::DEFAULT, nodes, start)])
    }

    /// Like [`Sim::cluster`], for a system that has only threads, or starts its own runtime.
    #[track_caller]
    pub fn processes(
        nodes: u32,
        main: impl Fn(Node) -> Result<(), Error> + Send + Sync + 'static,
    ) -> Cluster {
        Sim::roles([Role::blocking(role::DEFAULT, nodes, main)])
    }

    /// Creates a cluster whose nodes are unmodified executables, in any language. This needs x86-64 and ptrace.
    ///
    /// `command` is called at each start of a node, outside the simulation. It may read real files, but must give the
    /// same result in each run.
    #[track_caller]
    pub fn commands(
        nodes: u32,
        command: impl Fn(Node) -> Command + Send + Sync + 'static,
    ) -> Cluster {
        Sim::roles([Role::command(role::DEFAULT, nodes, command)])
    }

    /// Creates a cluster whose nodes have different roles, or join at different times. They are numbered in this order.
    #[track_caller]
    pub fn roles(roles: impl IntoIterator<Item = Role>) -> Cluster {
        Cluster { roles: roles.into_iter().collect(), site: Location::caller() }
    }

    /// Creates a single process in which `threads` threads, from 1 to 99, call a storage engine.
    #[track_caller]
    pub fn engine<E: Engine>(threads: u16) -> Sim {
        let shape = Shape::Engine { open: Arc::new(|node| E::open(node).map(Opened::new)) };
        Sim::new(shape, workload::<E::Model>(), Some(threads), Location::caller())
            .with_type(type_name::<E>())
    }

    /// Creates a single process that calls `open` at each start. Only [scripts](Sim::script) call the result.
    #[track_caller]
    pub fn engine_without_model<E: Send + Sync + 'static>(
        open: impl Fn(&Node) -> Result<E, Error> + Send + Sync + 'static,
    ) -> Sim {
        let name = type_name_of_val(&open);
        let shape =
            Shape::Engine { open: Arc::new(move |node| open(node).map(Opened::without_model)) };
        Sim::new(shape, &NO_MODEL, None, Location::caller()).with_type(name)
    }

    fn new(
        shape: Shape,
        workload: &'static dyn Workload,
        clients: Option<u16>,
        site: &'static Location<'static>,
    ) -> Sim {
        let mut system = System::new(shape, workload, clients);
        system.rules.is_isolated = true;
        Sim(Test::new(system, site))
    }

    fn with_type(mut self, name: &'static str) -> Sim {
        self.0.types.push(name);
        self
    }

    /// Lets each seed draw its own mix of these kinds of faults, separated by commas. An empty list means no faults.
    /// The default has partitions, slow links and disks, pauses, kills and power losses. `all` adds disk errors, full
    /// disks, clock faults and graceful stops.
    pub fn faults(mut self, kinds: &str) -> Sim {
        self.0.source = Source::Faults(kinds.to_owned());
        self
    }

    /// Adds a step of an operator, up to 50. Each seed draws when it happens, unless a `[[fault]]` of the
    /// [scenario](Sim::scenario) has its name as the `kind`.
    pub fn action(mut self, action: Action) -> Sim {
        self.0.system.actions.push(action);
        self
    }

    /// Takes the faults and the traffic from a scenario file instead. An argument with a newline is the file's text.
    pub fn scenario(mut self, path_or_text: &str) -> Sim {
        self.0.source = Source::Scenario(path_or_text.to_owned());
        self
    }

    /// Runs a plan from `cargo mettle save`, or a report's `plan.json`, in place of any faults, scenario and traffic.
    ///
    /// It runs with its own seed, and then with any [seeds](Sim::seeds) that the test names.
    pub fn plan(mut self, path: impl Into<PathBuf>) -> Sim {
        self.0.saved_plan = Some(path.into());
        self
    }

    /// Selects what the file system keeps at a power loss. It replaces a [plan](Sim::plan)'s profile, or else
    /// [`FileSystem::Posix`].
    pub fn file_system(mut self, profile: FileSystem) -> Sim {
        self.0.file_system = Some(profile);
        self
    }

    /// Sets how long the faults and the traffic last. It replaces the scenario's value, or else 20 s.
    pub fn duration(self, duration: Duration) -> Sim {
        self.time("traffic.duration", duration)
    }

    /// Sets the mean time between two operations of a client. It replaces the scenario's value, or else 80 ms.
    pub fn pace(self, pace: Duration) -> Sim {
        self.time("traffic.pace", pace)
    }

    /// Sets the time within which a call must return. It replaces the scenario's value, or else 2 s.
    pub fn deadline(self, deadline: Duration) -> Sim {
        self.time("traffic.deadline", deadline)
    }

    /// Sets the time within which the scripts must end and the nodes must converge after healing, and within which a
    /// setup or a final check must end. It replaces the scenario's value, or else 60 s.
    pub fn converge_within(self, limit: Duration) -> Sim {
        self.time("cluster.converge_within", limit)
    }

    fn time(mut self, key: &'static str, time: Duration) -> Sim {
        let ns = time.as_nanos().try_into().unwrap_or(u64::MAX);
        self.0.options.insert(key, format!("{:?}", written(ns)));
        self
    }

    /// Sets the number of the model's keys, up to 10,000. It replaces the scenario's value, or else 8.
    pub fn keys(mut self, keys: u64) -> Sim {
        self.0.options.insert("traffic.keys", keys.to_string());
        self
    }

    /// Makes every [`buggify!`](crate::buggify) return false.
    pub fn without_buggify(mut self) -> Sim {
        self.0.system.rules.buggify_ns = 0;
        self
    }

    /// Fails the test if a [`sometimes!`](crate::sometimes) was true in no run. By default, the summary only lists it.
    pub fn require_sometimes(mut self) -> Sim {
        self.0.search.requires_sometimes = true;
        self
    }

    /// Runs these seeds instead of the first ten.
    pub fn seeds(mut self, seeds: Range<u64>) -> Sim {
        self.0.search.seeds = Some(seeds);
        self
    }

    /// For each seed, also cuts each node's power at each of its disk operations in turn, and again at each operation
    /// of the recovery. Either round has at most `most` runs, spread evenly.
    pub fn crash_points(mut self, most: usize) -> Sim {
        self.0.search.crash_points = most;
        self
    }

    /// Continues after a failure, groups the failures by their probable cause, and shrinks the first of each group. See
    /// [`Failure::others`](crate::Failure::others).
    pub fn keep_going(mut self) -> Sim {
        self.0.search.keeps_going = true;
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

    /// Sets the date at which each run starts, to the second. The default is 2026-01-01.
    ///
    /// # Panics
    /// If the date is not from 1971 to 2199.
    #[track_caller]
    pub fn start_date(mut self, date: SystemTime) -> Sim {
        const YEAR_S: u64 = 365 * 86_400;
        let seconds = date.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
        assert!(
            (YEAR_S..230 * YEAR_S).contains(&seconds),
            "`start_date` must be from 1971 to 2199"
        );
        self.0.system.rules.start_date = Some(seconds);
        self
    }

    /// Allows simulated code to read this real file, or the files in this directory. It must use the absolute path.
    pub fn allow_reading(mut self, path: impl Into<PathBuf>) -> Sim {
        let path = path.into();
        self.0.system.rules.readable.push(std::path::absolute(&path).unwrap_or(path));
        self
    }

    /// Counts the panics of a node, instead of failing `no_panic`. One that the system catches unwinds as usual, and any
    /// other is a crash. The panic of a script still fails the run.
    pub fn allow_panics(self) -> Sim {
        self.waive(NO_PANIC)
    }

    /// Counts the errors and the series of refusals that no fault explains, instead of failing `no_error`.
    pub fn allow_errors(self) -> Sim {
        self.waive(NO_ERROR)
    }

    /// Counts the exits of a node that no fault explains, instead of failing `no_exit`. A node that exits with
    /// code 0 then need not stay up.
    pub fn allow_exits(self) -> Sim {
        self.waive(NO_EXIT)
    }

    /// Counts the overdue calls that no fault explains, instead of failing `no_hang`.
    pub fn allow_hangs(self) -> Sim {
        self.waive(NO_HANG)
    }

    /// Lets a command's calls that are not simulated fail with ENOSYS, instead of ending the test. The summary lists them.
    pub fn allow_escapes(self) -> Sim {
        self.waive(NO_ESCAPE)
    }

    /// Lets `converge` pass although some nodes neither listen nor reply to clients, as a passive standby does.
    pub fn allow_standbys(mut self) -> Sim {
        self.0.system.rules.allows_standbys = true;
        self
    }

    /// Counts the failures that this TOML file lists, instead of failing. `docs/known-failures.md` has its format.
    pub fn known(mut self, path: impl Into<PathBuf>) -> Sim {
        self.0.known = Some(path.into());
        self
    }

    fn waive(mut self, check: &str) -> Sim {
        self.0.system.rules.waived.insert(check.to_owned());
        self
    }

    /// Sets the time within which an engine must open, and a cluster must serve again after a fault. The default is
    /// 5 s. In some seeds of a cluster, one fault lasts longer than this.
    ///
    /// # Panics
    /// If the time is zero, or more than an hour.
    #[track_caller]
    pub fn recover_within(mut self, limit: Duration) -> Sim {
        self.0.system.rules.recovery_ns = limit_ns("recover_within", limit);
        self
    }

    /// Sets the time within which a process must end at a `stop` fault. The default is 10 s.
    ///
    /// # Panics
    /// If the time is zero, or more than an hour.
    #[track_caller]
    pub fn stop_within(mut self, limit: Duration) -> Sim {
        self.0.system.rules.stop_ns = limit_ns("stop_within", limit);
        self
    }

    /// Holds no thread back. By default, the seed sometimes holds one for up to 50 ms, while the others of its node run.
    pub fn without_holds(mut self) -> Sim {
        self.0.holds_threads = false;
        self
    }

    /// Assumes that a torn write leaves each byte either old or new, as SQLite and redb do. That is the default, except
    /// for a saved plan that was made with garbage.
    pub fn powersafe_overwrite(mut self) -> Sim {
        self.0.system.rules.has_powersafe_overwrite = true;
        self.0.has_garbage = Some(false);
        self
    }

    /// Lets a torn write fill a whole sector with garbage, including bytes that were already synced.
    pub fn garbage_sectors(mut self) -> Sim {
        self.0.system.rules.has_powersafe_overwrite = false;
        self.0.has_garbage = Some(true);
        self
    }

    /// Sets the real time after which a run ends without a verdict. The default is ten minutes.
    ///
    /// # Panics
    ///
    /// If the time is zero, or more than an hour.
    #[track_caller]
    pub fn real_time_limit(mut self, limit: Duration) -> Sim {
        self.0.system.rules.real_time_ns = Some(limit_ns("real_time_limit", limit));
        self
    }

    /// Runs the seeds, and prints one line that says what they exercised.
    ///
    /// The environment variable `METTLE_SEEDS` replaces the seeds, with a number of fresh ones or a range.
    ///
    /// # Panics
    /// With the [`Problem`], if there is one.
    #[track_caller]
    pub fn run(mut self) {
        if !self.0.enter(true) {
            return;
        }
        self.0.search.reads_environment = true;
        match self.0.run() {
            Ok(summary) => tools::say(&summary.to_string()),
            Err(problem) => panic!("{problem}"),
        }
    }

    /// Runs the seeds. Without [`Sim::keep_going`], stops at the first one that fails, and shrinks its run.
    ///
    /// It ignores `METTLE_SEEDS`, because its caller may expect the result of particular seeds.
    ///
    /// A child cannot skip this call. So all later simulations of the test must have the same system, including the
    /// values that its functions capture.
    pub fn try_run(mut self) -> Result<Summary, Problem> {
        self.0.enter(false);
        self.0.run()
    }
}
