//! Runs jobs in child processes.

use std::collections::BTreeSet;

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::Mutex;
use std::time::Duration;

use mettle_checker::display::abridged;
use mettle_reports::excerpt::Shapes;
use mettle_reports::program::{self, CALLER_COMMAND, CALLER_DIRECTORY, Program};
use mettle_scenarios::settings::Floor;
use mettle_scenarios::system::Meanings;
use mettle_scenarios::time::SECOND;
use mettle_scenarios::{Plan, Scenario, seeds};
use mettle_sweep::child::{self, Cost};
use mettle_sweep::interrupt;

use super::arguments::Target;
use super::snapshots::Snapshots;
use super::{Problem, Test, say};
use crate::executables::Executables;
use crate::executables::file_policy::{Correction, Pinned};
use crate::job::{self, Aborted, CHILD, ChildAnswer, Job, JobResult, Judged, MARKER, Stuck};
use crate::scenario::Source;
use crate::{fault_list, holds, known, origin, saved, scenario};

/// How much of a crashed child's standard error is shown, in characters.
const STDERR_CHARS: usize = 4000;

/// How often a run is tried again after a thread got stuck. Each attempt costs ten CPU-seconds.
const DELAYS_MAX: usize = 3;
/// How often it is tried again for a new loop that counts its turns.
const LOOPS_MAX: usize = 16;

const TUNABLES: &str = "GLIBC_TUNABLES";
/// Makes `malloc` fill each block, so that a system that writes uninitialized bytes always writes the same ones.
const FILLED_HEAP: &str = "glibc.malloc.tcache_count=0:glibc.malloc.perturb=1";

/// Where the plans of a sweep come from.
pub(super) enum Plans {
    Drawn(Box<Scenario>),
    Saved(Box<Plan>),
}

pub(super) struct Runner {
    pub(super) test: Test,
    pub(super) plans: Plans,
    pub(super) name: String,
    pub(super) program: Program,
    /// Where the test's reports go.
    pub(super) directory: PathBuf,
    /// The number of parallel runs.
    pub(super) jobs: usize,
    /// What makes the runs see the files of the report that is being examined.
    pub(super) pinned: Pinned,
    /// Whether it carries out a command, and not the runs of a `#[test]`.
    pub(super) is_command: bool,
    pub(super) snapshots: Snapshots,
}

/// Says once that a file is not given to the program whose argument has its name.
fn warn_of_data(word: &str) {
    static WARNED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    if WARNED.lock().is_ok_and(|mut warned| warned.insert(word.to_owned())) {
        say(&format!(
            "warning: a program creates `{word}`, so it does not get the file of that name beside the system file; \
             to start from that, mount it under /data"
        ));
    }
}

impl Test {
    /// Applies the options of a command.
    pub(super) fn adopt(&mut self, target: &Target) -> Result<(), Problem> {
        let rules = &mut self.system.rules;
        if !target.set.is_empty() && rules.settings.is_none() {
            return Err(Problem::error("`--set` applies only to a system file"));
        }
        rules.real_time_ns =
            target.max_run_seconds.map(|seconds| seconds * SECOND).or(rules.real_time_ns);
        self.holds_threads &= !target.no_holds;
        self.saved_plan = target.plan.as_deref().map(program::resolve).or(self.saved_plan.take());
        self.file_system = target.file_system.or(self.file_system);
        let Some(list) = target.faults.faults.clone() else { return Ok(()) };
        let kinds = fault_list::kinds(&list)
            .map_err(|error| Problem::Error(format!("in `--faults`: {error}")))?;
        if kinds.is_empty() {
            return Err(Problem::error(
                "`--faults` names no kind of fault: write `all`, or a list",
            ));
        }
        if self.saved_plan.is_some() {
            return Err(Problem::error("a saved plan has its own faults: remove `--faults`"));
        }
        // This also replaces the list of a scenario's own `[swarm]`.
        self.options.insert("swarm.only", format!("{kinds:?}"));
        self.has_garbage = fault_list::has_garbage(&list).then_some(true).or(self.has_garbage);
        match &mut self.source {
            Source::Faults(own) => *own = list,
            Source::SystemFile(_, own) => *own = Some(list),
            Source::Scenario(_) => {}
        }
        Ok(())
    }
}

impl Runner {
    pub(super) fn new(test: Test) -> Result<Runner, Problem> {
        // libtest names a test's thread after the test.
        let name = std::thread::current().name().filter(|name| *name != "main").map(str::to_owned);
        let name = name.ok_or_else(|| {
            Problem::error("a simulation must be run by the thread of a `#[test]`")
        })?;
        let (path, directory) = (
            std::env::current_exe().map_err(Problem::error)?,
            std::env::current_dir().map_err(Problem::error)?,
        );
        // The program is TARGET/PROFILE/deps/CRATE-HASH.
        let file = path.file_name().unwrap_or_default().to_string_lossy();
        let label = format!(
            "{}-{}",
            file.rsplit_once('-').map_or(&*file, |(name, _)| name),
            name.replace("::", "-")
        );
        let reports =
            path.ancestors().nth(3).unwrap_or(Path::new("target")).join("simulations").join(label);
        Runner::of(
            test,
            name.clone(),
            Program { path, test: name, directory, location: None },
            reports,
        )
    }

    /// Prepares a test that `program` can start again, and whose reports go to `directory`.
    pub(super) fn of(
        mut test: Test,
        name: String,
        program: Program,
        directory: PathBuf,
    ) -> Result<Runner, Problem> {
        let plans = if let Some(path) = &test.saved_plan {
            let plan = saved::load(path, &mut test.system).map_err(Problem::Error)?;
            Plans::Saved(Box::new(if test.holds_threads { plan } else { holds::without(&plan) }))
        } else {
            let (scenario, role_targets) =
                scenario::load(&test.source, &test.options, &name, &test.system)
                    .map_err(Problem::Error)?;
            test.system.role_targets = role_targets;
            // A plan's own duration includes its quiet period.
            test.system.rules.buggify_ns = test.system.rules.buggify_ns.min(scenario.duration_ns);
            let names_garbage = test.source.list().is_some_and(fault_list::has_garbage);
            test.system.rules.has_powersafe_overwrite = !test.has_garbage.unwrap_or(names_garbage);
            Plans::Drawn(Box::new(scenario))
        };
        test.system.rules.known =
            test.known.as_deref().map(known::load).transpose().map_err(Problem::Error)?;
        test.system.rules.file_system = test.file_system.unwrap_or(test.system.rules.file_system);
        Ok(Runner {
            test,
            plans,
            name,
            program,
            directory,
            jobs: mettle_sweep::pool::cores(),
            pinned: Pinned::default(),
            is_command: false,
            snapshots: Snapshots::default(),
        })
    }

    pub(super) fn with_seeds_from_environment(mut self) -> Result<Runner, Problem> {
        if self.test.search.reads_environment
            && let Some(seeds) = seeds::from_env().map_err(Problem::Error)?
        {
            say(&format!("mettle: {}: {}={seeds:?}", self.program.test, seeds::VARIABLE));
            self.test.search.seeds = Some(seeds);
        }
        Ok(self)
    }

    /// Returns the directory of the system file, or the working directory of a Rust test.
    pub(super) fn project(&self) -> &Path {
        let of_file = Path::new(&self.program.test).parent();
        of_file
            .filter(|_| self.test.system.rules.settings.is_some())
            .unwrap_or(&self.program.directory)
    }

    /// Lets the runs see the files as a report's run did, if the system is unchanged.
    pub(super) fn pin_files(&mut self, report: &Path) {
        // A larger job would move the allocations of a Rust test.
        if self.test.system.rules.settings.is_some()
            && origin::is_recorded(self.program.test.as_ref(), report)
            && let Ok(recorded) = Program::read(report)
            && let Some(old) = Path::new(&recorded.test).parent()
        {
            self.pinned = Executables::pin(report, old, self.project()).unwrap_or_default();
        }
    }

    pub(super) fn job(&self, plan: Plan) -> Job {
        Job {
            site: self.test.site(),
            plan,
            rules: self.test.system.rules.clone(),
            fork: None,
            end_ns: None,
            snapshot: None,
            shares_start: false,
            shared_until_ns: None,
            coverage: None,
            keeps_all_events: false,
            delays: Vec::new(),
            loops: Vec::new(),
            meanings: Meanings::new(),
            needed: BTreeSet::new(),
            pinned: self.pinned.clone(),
            observation: job::Observation::default(),
            output: job::Output::default(),
        }
    }

    /// Returns a job that also lists the stacks, and the events around a time (ns).
    pub(super) fn job_around(&self, plan: Plan, around_ns: Option<u64>) -> Job {
        Job {
            output: job::Output { around_ns, has_stacks: true, ..job::Output::default() },
            ..self.job(plan)
        }
    }

    pub(super) fn report_job(&self, plan: Plan, directory: &Path) -> Job {
        let report = Some((directory.to_owned(), self.program.clone()));
        let mut job = self.job(plan);
        job.output.report = report;
        // A core file has the variables of its process, and those of a Compose project may be secret.
        job.observation.keeps_crashes = self.test.system.inputs.fingerprints.is_empty();
        job
    }

    /// Runs a plan, and writes its report to `directory`.
    pub(super) fn report(&self, plan: Plan, directory: &Path) -> Result<Judged, Problem> {
        self.run(&self.report_job(plan, directory))
    }

    /// Returns the kinds of line that the nodes print if a plan has no faults, and then passes. Otherwise there are none.
    pub(super) fn usual_lines(&self, plan: &Plan) -> Shapes {
        if plan.faults.is_empty() {
            return Shapes::default();
        }
        let mut job =
            self.job(Plan { faults: Vec::new(), floor: Floor::default(), ..plan.clone() });
        job.output.has_shapes = true;
        let passed = self.run(&job).ok().filter(|judged| judged.verdict.findings.is_empty());
        passed.map(|judged| judged.shapes).unwrap_or_default()
    }

    pub(super) fn run(&self, job: &Job) -> Result<Judged, Problem> {
        self.run_and_add(job, &mut Cost::default())
    }

    /// Runs a job, and adds what it has cost to `total`.
    pub(super) fn run_and_add(&self, job: &Job, total: &mut Cost) -> Result<Judged, Problem> {
        let failed = |reason: String| {
            Problem::Error(format!("seed {} has no verdict: {reason}", job.plan.seed))
        };
        let mut cost = Cost::default();
        // The nodes of a single process depend on its addresses, which a snapshot would move.
        let may_share = job.shares_start && !self.test.system.is_single_process();
        let was_interrupted = interrupt::is_set();
        let result = match may_share.then(|| self.snapshots.run(self, job, &mut cost)).flatten() {
            Some(result) => Ok(result),
            None if !was_interrupted && interrupt::is_set() => Err("it was interrupted".to_owned()),
            None => self.run_from_start(job, &mut cost),
        };
        total.add(cost);
        match result.map_err(failed)? {
            JobResult::Judged(judged) => {
                Ok(Judged { real_time: Duration::from_secs_f64(cost.wall_seconds), ..*judged })
            }
            JobResult::Snapshot { .. } | JobResult::NoSnapshot(_) => {
                unreachable!("no snapshot was asked for")
            }
            JobResult::Aborted(Aborted { correction: Some(correction), .. }) => {
                self.correct(job, correction, total)
            }
            JobResult::Aborted(Aborted { stuck: Some(Stuck::Counting(site)), .. })
                if job.loops.len() < LOOPS_MAX && !job.loops.contains(&site) =>
            {
                let loops = [&job.loops[..], &[site]].concat();
                self.run_and_add(&Job { loops, ..job.clone() }, total)
            }
            JobResult::Aborted(Aborted { stuck: Some(Stuck::Computing(place)), .. })
                if job.delays.len() < DELAYS_MAX =>
            {
                let delays = [&job.delays[..], &[place]].concat();
                self.run_and_add(&Job { delays, ..job.clone() }, total)
            }
            JobResult::Aborted(Aborted { reason, .. }) => Err(failed(reason)),
        }
    }

    /// Repeats a run with another meaning of a word. One that is no input stays so, which ends the corrections.
    fn correct(
        &self,
        job: &Job,
        correction: Correction,
        total: &mut Cost,
    ) -> Result<Judged, Problem> {
        let Correction { word, is_input, is_tentative } = correction;
        let mut next = job.clone();
        next.meanings.insert(word.clone(), is_input);
        let result = self.run_and_add(&next, total);
        if is_tentative && result.as_ref().is_ok_and(|judged| judged.has_failed_to_start) {
            let mut next = job.clone();
            next.needed.insert(word);
            return self.run_and_add(&next, total);
        }
        if !is_input {
            warn_of_data(&word);
        }
        result
    }

    fn run_from_start(&self, job: &Job, total: &mut Cost) -> Result<JobResult, String> {
        let ended =
            job.encode().and_then(|input| child::run_attached(&mut self.command(job), &input));
        let (Output { status, stdout, stderr }, cost) =
            ended.map_err(|error| format!("cannot start a child: {error}"))?;
        total.add(cost);
        let stdout = String::from_utf8_lossy(&stdout);
        let Some((_, answer)) = stdout.rsplit_once(MARKER) else {
            let stderr = abridged(&String::from_utf8_lossy(&stderr), STDERR_CHARS);
            return Err(format!("its process ended with {status}\n{stderr}"));
        };
        serde_json::from_str(answer)
            .map(|ChildAnswer { result, .. }| result)
            .map_err(|error| error.to_string())
    }

    /// Returns the command that starts a child for a job.
    pub(super) fn command(&self, job: &Job) -> Command {
        mettle_libc::fix_addresses();
        let mut command =
            self.program.command(&[CHILD.into(), job.rules.earlier_runs.to_string().into()]);
        // Otherwise libtest's main thread wakes up after a minute to print a warning, and allocates during the run.
        command.arg("--test-threads=1");
        // None of a system file's code runs in the child itself.
        if job.rules.settings.is_none() {
            let inherited = std::env::var(TUNABLES).map_or_else(|_| String::new(), |it| it + ":");
            command.env(TUNABLES, inherited + FILLED_HEAP);
        }
        command.env_remove(seeds::VARIABLE).env_remove(CALLER_DIRECTORY).env_remove(CALLER_COMMAND);
        // The node's disk hides that directory.
        if std::env::temp_dir().starts_with(mettle_libc::DATA_DIR) {
            command.env("TMPDIR", "/tmp");
        }
        command
    }
}
