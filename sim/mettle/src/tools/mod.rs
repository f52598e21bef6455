//! The parent's side of a test: it starts a child for each run, and searches, shrinks and explains failures.
//!
//! | module | purpose |
//! |---|---|
//! | `runner` | runs jobs in child processes |
//! | `from_file`, `generator` | turn a system file into a test, and run its generator |
//! | `sequence` | finds one of several simulations in a test |
//! | `sweep`, `seed_runs` | run seeds and crash points, with the driver of `mettle-sweep` |
//! | `sweep_command` | the commands `sweep` and `merge` |
//! | `start` | tells a mistake in a system file from a failure |
//! | `cause`, `groups` | tell failures apart, and report one of each group |
//! | `profile` | tries a failure on the journalled file system |
//! | `replay` | repeats a run, and stops it or serves gdb |
//! | `export` | writes the nodes' disks |
//! | `summary`, `failure` | describe the runs that passed, and the one that failed |
//! | `shrink`, `candidates`, `focus`, `why` | drive the searches of `mettle-plans` |
//! | `trials` | runs their candidates, and lets them resume |
//! | `divergence` | finds where two runs of one plan differ |
//! | `arguments`, `command` | the commands of `mettle` and `cargo mettle` |
//! | `standalone` | the command `mettle`, which tests a system file |

mod arguments;
mod candidates;
mod cause;
mod command;
mod divergence;
mod export;
mod failure;
mod feedback;
mod focus;
mod from_file;
mod generator;
mod groups;
mod guide;
mod profile;
mod relocation;
mod replay;
mod runner;
mod seed_runs;
mod sequence;
mod shrink;
mod snapshots;
mod standalone;
mod start;
mod summary;
mod sweep;
mod sweep_command;
mod trials;
mod why;

use std::io::Write as _;
use std::ops::Range;
use std::panic::Location;
use std::path::PathBuf;
use std::time::Duration;

use mettle_checker::display::printable;
use mettle_reports::program;
use mettle_world::member::Member;

use crate::FileSystem;
use crate::job::{self, Aborted, CHILD, Job, JobResult};
use crate::process::isolated;
use crate::process::request::NODE;
use crate::scenario::{Options, Source};
use crate::system::System;
pub use command::cargo_mettle;
pub use failure::{Failure, Problem};
use runner::Runner;
pub use standalone::{CommandExtras, mettle_command};
pub use summary::Summary;

/// A simulation test, as its builder has described it.
#[derive(Clone)]
pub(crate) struct Test {
    pub(crate) system: System,
    /// Where in the test's source the system was defined.
    pub(crate) site: &'static Location<'static>,
    /// The types that it was defined with, because generic code has one site for all.
    pub(crate) types: Vec<&'static str>,
    pub(crate) source: Source,
    /// The plan that replaces the source.
    pub(crate) saved_plan: Option<PathBuf>,
    /// The list of known failures.
    pub(crate) known: Option<PathBuf>,
    /// The profile, if the test names one.
    pub(crate) file_system: Option<FileSystem>,
    /// Whether a torn sector may hold garbage, if the test says so.
    pub(crate) has_garbage: Option<bool>,
    /// Whether the drawn plans hold threads.
    pub(crate) holds_threads: bool,
    /// The variables of a system file that none of its texts uses.
    pub(crate) unused_variables: Vec<String>,
    /// The arguments in a system file that may stand for a file beside it.
    pub(crate) file_words: Vec<mettle_scenarios::system::FileWord>,
    /// The texts that a system file consists of, and the ids of its images.
    pub(crate) sources: Vec<String>,
    pub(crate) options: Options,
    pub(crate) search: Search,
}

/// Which runs to make.
#[derive(Clone, Debug)]
pub(crate) struct Search {
    /// The seeds, if the test names any.
    pub(crate) seeds: Option<Range<u64>>,
    /// Whether `METTLE_SEEDS` replaces them.
    pub(crate) reads_environment: bool,
    pub(crate) requires_sometimes: bool,
    /// Maximum number of runs in each round of crash points; 0 for none.
    pub(crate) crash_points: usize,
    pub(crate) twice: bool,
    pub(crate) keeps_going: bool,
    pub(crate) shrink_for: Duration,
}

impl Default for Search {
    fn default() -> Search {
        Search {
            seeds: None,
            reads_environment: false,
            requires_sometimes: false,
            crash_points: 0,
            twice: false,
            keeps_going: false,
            shrink_for: Duration::from_mins(1),
        }
    }
}

impl Test {
    pub(crate) fn new(system: System, site: &'static Location<'static>) -> Test {
        Test {
            types: system.roles().iter().map(|role| role.main_type).collect(),
            system,
            site,
            source: Source::default(),
            saved_plan: None,
            known: None,
            file_system: None,
            has_garbage: None,
            holds_threads: true,
            unused_variables: Vec::new(),
            file_words: Vec::new(),
            sources: Vec::new(),
            options: Options::new(),
            search: Search::default(),
        }
    }

    /// Registers the simulation in its test. Returns false if this process must skip it.
    pub(crate) fn enter(&mut self, can_skip: bool) -> bool {
        sequence::enter(can_skip).map(|earlier| self.system.rules.earlier_runs = earlier).is_some()
    }

    /// Does what this process was started for. Only an ordinary test returns.
    pub(crate) fn run(self) -> Result<Summary, Problem> {
        match program::arguments() {
            None => Runner::new(self)?.with_seeds_from_environment()?.sweep(),
            Some(arguments) if arguments[0] == CHILD => child(|_| Ok(self)),
            Some(arguments) if arguments[0] == NODE => {
                let number = arguments.get(2).and_then(|number| number.to_str()?.parse().ok());
                let (site, member) =
                    (self.site(), Member::new(number.expect("a node has a number")));
                isolated::main(self.system, site, member)
            }
            Some(arguments) => {
                mettle_sweep::console::reclaim_output(&arguments);
                if let Ok(tool) = std::env::var(program::CALLER_COMMAND) {
                    crate::report::TOOL.get_or_init(|| tool.leak());
                }
                std::process::exit(command::main(self, &arguments).into())
            }
        }
    }

    /// Names all code of the simulation. A child cannot get past a `try_run`, and then has only the code of that.
    fn site(&self) -> String {
        let System { scripts, conditions, .. } = &self.system;
        let roles = self
            .system
            .roles()
            .iter()
            .filter(|_| self.system.roles().len() > 1)
            .map(|it| format!("{} {:?} from {:?}", it.nodes, it.name, it.joins_after));
        let sites = scripts
            .iter()
            .map(|it| it.site.clone())
            .chain(conditions.iter().map(|it| it.site.to_string()));
        let parts = [self.site.to_string()]
            .into_iter()
            .chain(sites)
            .chain(roles)
            .chain(self.system.actions.iter().map(|action| action.name.to_owned()))
            .chain(self.types.iter().map(ToString::to_string));
        parts.collect::<Vec<_>>().join(", ")
    }
}

/// Performs the job on the standard input, with the test that `find` returns for it.
fn child(find: impl FnOnce(&Job) -> Result<Test, String>) -> ! {
    // The first use of either stream allocates, which the run must not depend on.
    let _ = std::io::stdout();
    let result = job::input().and_then(|mut input| Job::read(&mut input)).and_then(|job| {
let test = find(&job)?;
        if job.site != test.site() {
            return Err(format!(
                "a test can have only one system from its first `try_run` on, and this one has one at {} and at {}",
                test.site(),
                job.site
            ));
        }
        crate::executables::file_policy::apply(job.pinned.clone(), &test.file_words, &job.needed);
        let system = System { rules: job.rules.clone(), ..test.system };
        crate::report::perform(job, &system)
    });

    let result = match result {
        Ok(judged) => JobResult::Judged(Box::new(judged)),
        Err(reason) => JobResult::Aborted(Aborted {
            reason,
            stuck: crate::run::stuck(),
            correction: crate::executables::file_policy::correction(),
        }),
    };
    mettle_libc::exit_now(u8::from(!job::answer(result)))
}

/// Prints to the standard error itself, which libtest does not capture.
pub(crate) fn say(text: &str) {
    let _ = writeln!(std::io::stderr(), "{}", printable(text));
}
