//! The command lines of `cargo mettle` and `mettle`. The comments on the variants and the fields are the help text.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::{Args, Parser, Subcommand};
use mettle_sweep::command::FileKind;
use mettle_sweep::flags::{
    FaultList, MergeFlags, Moment, PlanFlags, ReplayFlags, ReportFlags, RerunFlags, RunFlags,
    SaveFlags, SearchFlags, SweepFlags, file_system,
};

use crate::FileSystem;

/// Investigates the report of a simulation test, by starting the test program that it names
#[derive(Parser)]
#[command(name = "cargo mettle", bin_name = "cargo mettle", no_binary_name = true)]
pub(super) enum CargoMettle {
    #[command(flatten)]
    OfTest(Command),
    /// Combine the checkpoint files of a sweep's shards
    Merge(MergeFlags),
}

const AFTER_HELP: &str = "\
Exit codes: 0 pass, 1 broken, 2 no convergence, 3 unknown, 4 usage or harness error

  mettle init && mettle sweep system.toml     test your own programs
  mettle run faults/standard                  test mettled with a shipped scenario
  mettle sweep etcd/swarm --server etcd       test etcd

A scenario has further options, which `mettle run SCENARIO --help` lists.";

/// Tests Linux programs in a deterministic simulation of their network, disks and clocks
#[derive(Parser)]
#[command(name = "mettle", bin_name = "mettle", version, no_binary_name = true, after_help = AFTER_HELP)]
pub(super) enum Mettle {
    /// Write a system file, for a Compose project or with a toy server
    Init {
        /// The Compose file, or its directory [default: this directory, if it has one]
        compose: Option<PathBuf>,
        /// Write a client for this model, such as list-append [default: map]
        #[arg(long)]
        model: Option<String>,
        /// Write it in python, go, java, node or rust [default: python]
        #[arg(long)]
        language: Option<String>,
    },
    #[command(flatten)]
    OfTest(Command),
    /// Combine the checkpoint files of a sweep's shards
    Merge(MergeFlags),
    /// Check a recorded history; `mettle check --help` has the options
    Check,
    /// List the shipped scenarios of mettled and etcd
    List,
    /// Create a scenario file from a template
    New,
    /// Run a scenario on real mettled or etcd processes, or check an existing cluster
    Real,
    /// Check that a scenario's seeds repeat exactly
    Same,
    /// Check that each bug planted in mettled is caught
    Planted,
    /// Find which single kind of fault is enough to catch a planted bug
    Ablate,
    /// List the kinds of fault
    Faults {
        /// Show only this kind or family, with all its keys
        fault: Option<String>,
    },
    /// Print the JSON Schema of a kind of file, for editors
    Schema {
        #[arg(default_value = "system")]
        kind: FileKind,
    },
}

/// The commands that need the system under test.
#[derive(Subcommand)]
pub(super) enum Command {
    /// Run one seed, and write a report
    Run {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        flags: RunFlags,
    },
    /// Run many seeds, and shrink the first failure
    Sweep {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        flags: Box<SweepFlags>,
    },
    /// Print the faults and operations of a seed, without running it
    Plan {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        flags: PlanFlags,
    },
    /// Repeat the run of a report exactly; optionally list its events, or stop and look inside
    Replay(ReplayFlags),
    /// Find the smallest run that fails in the same way; rerun the command to resume
    Shrink(Search),
    /// Find when the failure became inevitable, and which faults caused it
    Why(Search),
    /// Tell whether a change has fixed the failure of a report or a saved plan
    Verify {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        search: SearchFlags,
        /// Print one JSON object on stdout, and all other output on stderr
        #[arg(long)]
        json: bool,
    },
    /// Write a node's disk as it was after the last crash before the failure, or all disks at one time
    Export(Export),
    /// Save a report's plan to a small file, for `--plan` or a test's `.plan(FILE)`
    Save(SaveFlags),
    /// Print a draft of the entry that makes the failure a known one, for `--known` or a test's `.known(FILE)`
    Known(ReportFlags),
}

/// The system under test, and the options that change each of its runs.
#[derive(Args, Clone)]
pub(super) struct Target {
    /// A system file such as redis.toml, a scenario, or a report directory of the test
    #[arg(value_name = "FILE_OR_REPORT")]
    pub(super) path: PathBuf,
    /// Give a variable of the system file another value; can be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = setting)]
    pub(super) set: Vec<(String, String)>,
    /// Take the faults and operations from a saved plan
    #[arg(long, value_name = "FILE", conflicts_with = "faults")]
    pub(super) plan: Option<PathBuf>,
    #[command(flatten)]
    pub(super) faults: FaultList,
    /// What a power loss keeps: journalled (as ext4 does), posix or unordered
    #[arg(long, value_name = "PROFILE", value_parser = file_system)]
    pub(super) file_system: Option<FileSystem>,
    /// Hold no thread back while the others of its node run
    #[arg(long)]
    pub(super) no_holds: bool,
    /// End a run without a verdict after this much real time [default: 600]
    #[arg(long, value_name = "S", value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    pub(super) max_run_seconds: Option<u64>,
}

#[derive(Args)]
pub(super) struct Search {
    #[command(flatten)]
    pub(super) rerun: RerunFlags,
    #[command(flatten)]
    pub(super) limits: SearchFlags,
}

#[derive(Args)]
pub(super) struct Export {
    /// The report directory of a run
    pub(super) report: PathBuf,
    /// A new or empty directory, which gets the contents of the node's data directory
    #[arg(required_unless_present = "list")]
    pub(super) dir: Option<PathBuf>,
    /// Take this node's last crash before the failure, such as m2
    #[arg(long, conflicts_with_all = ["crash", "moment"])]
    pub(super) node: Option<String>,
    /// Take the crash with this number in the list
    #[arg(long, value_name = "N", conflicts_with = "moment")]
    pub(super) crash: Option<usize>,
    /// Only list the crashes
    #[arg(long, conflicts_with_all = ["dir", "node", "crash", "moment"])]
    pub(super) list: bool,
    #[command(flatten, next_help_heading = "Write all disks instead")]
    pub(super) moment: Moment,
}

impl Command {
    /// Returns the options that change the test, if the command has them.
    pub(super) fn target(&self) -> Option<&Target> {
        match self {
            Command::Run { target, .. }
            | Command::Sweep { target, .. }
            | Command::Plan { target, .. }
            | Command::Verify { target, .. } => Some(target),
            _ => None,
        }
    }

    /// Returns the system file or the report.
    pub(super) fn path(&self) -> &Path {
        match self {
            Command::Run { target, .. }
            | Command::Sweep { target, .. }
            | Command::Plan { target, .. }
            | Command::Verify { target, .. } => &target.path,
            Command::Replay(ReplayFlags { rerun, .. })
            | Command::Shrink(Search { rerun, .. })
            | Command::Why(Search { rerun, .. }) => &rerun.of.report,
            Command::Export(Export { report, .. })
            | Command::Save(SaveFlags { report, .. })
            | Command::Known(ReportFlags { report, .. }) => report,
        }
    }
}

/// Parses a command line. The error is the exit code, after the mistake or the help has been printed.
pub(super) fn parse<T: Parser>(words: &[OsString]) -> Result<T, u8> {
    T::try_parse_from(words).map_err(|error| {
        let _ = error.print();
        if error.use_stderr() { mettle_sweep::driver::EXIT_ERROR } else { 0 }
    })
}

fn setting(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn both_grammars_are_consistent() {
        Mettle::command().debug_assert();
        CargoMettle::command().debug_assert();
    }
}
