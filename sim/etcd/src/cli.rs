//! Parses the command line and dispatches to the subcommands. Rejects simulation commands in a non-simulated build.
//!
//! Exit codes: 0 pass, 1 guarantee violated, 2 no convergence, 3 unknown, 4 usage, input or harness error.

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use mettle_checker::build::Build;
use mettle_reports::program;
use mettle_scenarios::invocation;

use mettle_scenarios::system::is_system_file;
use mettle_sweep::command::{FileKind, faults};
use mettle_sweep::flags::{MergeFlags, ReportFlags, SaveFlags};

use crate::args::{
    ExportArgs, ListArgs, NewArgs, PlanArgs, PlantedArgs, RealArgs, ReplayArgs, RunArgs, SameArgs,
    SearchArgs, ShrinkArgs, SweepArgs, VerifyArgs, WhyArgs,
};
use crate::console::{Console, warn};
use crate::custom::Custom;
use crate::error::EXIT_HARNESS;
use crate::error::HarnessError;
use crate::parent::Program;
use crate::{child, command, sabotage};

/// Footer of the top-level help.
const AFTER_HELP: &str = "\
Exit codes: 0 pass, 1 guarantee violated, 2 no convergence, 3 unknown, 4 usage or harness error

  cargo sim run faults/standard --seed 1                    run once and write a report
  cargo sim sweep --fresh --hours 0.2                       search for bugs
  cargo sim run planted/ack-before-durable --plant R2       enable a bug to see a failure";

/// Runs clusters in a deterministic simulation and checks the histories that their clients record.
#[derive(Debug, Parser)]
#[command(max_term_width = 100)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run one scenario with one seed and check the result
    Run(RunArgs),
    /// Run a scenario on real mettled or etcd processes, or check an existing cluster
    Real(RealArgs),
    /// Run scenarios or plans with many seeds, and shrink the first failure
    Sweep(SweepArgs),
    /// Combine the checkpoint files of a sweep's shards
    Merge(MergeFlags),
    /// Check determinism: run each seed twice in different environments and compare event hashes
    Same(SameArgs),
    /// Repeat the run of a report exactly; optionally list its events or stop and inspect it
    Replay(ReplayArgs),
    /// Find the smallest run that still fails the same way; rerun the command to resume
    Shrink(ShrinkArgs),
    /// Find when a report's failure became inevitable, and which faults caused it
    Why(WhyArgs),
    /// Tell whether a change has fixed the failure of a report or a saved plan
    Verify(VerifyArgs),
    /// Write the members' data directories as a report's run left them, for the server's own tools
    Export(ExportArgs),
    /// Save a report's plan for version control, with only the settings that differ from the defaults
    Save(SaveFlags),
    /// Print a draft of the entry that makes a report's failure a known one, for --known
    Known(ReportFlags),
    /// Check that each planted bug is caught, and that the same seeds pass without it
    Planted(PlantedArgs),
    /// Find which single kind of fault is enough to catch a planted bug
    Ablate(SearchArgs),
    /// List the scenarios
    List(ListArgs),
    /// Create a scenario file from a template
    New(NewArgs),
    /// Print the faults and scripted operations of a scenario and seed, without running it
    Plan(PlanArgs),
    /// List the kinds of fault that a scenario can inject
    Faults {
        /// Show only this kind or family, with all its keys
        fault: Option<String>,
    },
    /// Print the JSON Schema of a kind of file, for editors
    Schema {
        #[arg(default_value = "scenario")]
        kind: FileKind,
    },
    /// Internal: run one plan read from stdin
    #[command(hide = true)]
    Child(Box<child::ChildArgs>),
}

impl Command {
    /// Returns the program that makes the command's runs.
    fn program(&self) -> Result<Program, HarnessError> {
        match self {
            Command::Run(RunArgs { executables, flags, faults, .. }) => command::with_known(
                flags.known.as_deref(),
                Program::testing(executables)?.drawing(faults)?,
            ),
            Command::Sweep(SweepArgs { executables, flags, faults, .. }) => command::with_known(
                flags.known.as_deref(),
                Program::testing(executables)?.drawing(faults)?,
            ),
            Command::Plan(PlanArgs { executables, faults, .. }) => {
                Program::testing(executables)?.drawing(faults)
            }
            Command::Same(SameArgs { executables, .. })
            | Command::Replay(ReplayArgs { executables, .. })
            | Command::Export(ExportArgs { executables, .. })
            | Command::Shrink(ShrinkArgs { executables, .. })
            | Command::Why(WhyArgs { executables, .. })
            | Command::Verify(VerifyArgs { executables, .. }) => Program::testing(executables),
            _ => Ok(Program::SIMULATOR),
        }
    }
}

/// Runs the `mettle-sim` command line and returns its exit code.
pub fn main() -> ExitCode {
    mettle_build::this_build!().set_current();
    invocation::set(typed());
    ExitCode::from(start(std::env::args_os()))
}

/// Returns the command that the user started the simulator with, such as `cargo sim`, for use in messages.
fn typed() -> String {
    let own = std::env::args_os().next().unwrap_or_else(|| "mettle-sim".into());
    let own = Path::new(&own);
    // `cargo run` sets CARGO_PKG_NAME for the binary that it starts.
    if std::env::var_os("CARGO_PKG_NAME").is_none_or(|name| name != env!("CARGO_PKG_NAME")) {
        return command::quoted(own);
    }
    let is_lto = own.parent().is_some_and(|profile| profile.ends_with("sim-lto"));
    if is_lto { "cargo sim-lto" } else { invocation::CARGO_SIM }.to_owned()
}

/// Parses the arguments. For help, version and usage errors, returns the exit code and the text to print.
fn parse(words: impl IntoIterator<Item = OsString>) -> Result<Cli, (u8, clap::Error)> {
    let name = invocation::command();
    let version: &str = Build::current().long().leak();
    let cli =
        Cli::command().version(version).bin_name(name).after_help(invocation::adapt(AFTER_HELP));
    let matches = cli.try_get_matches_from(words);
    matches.and_then(|matches| Cli::from_arg_matches(&matches)).map_err(|error| {
        let code = if error.use_stderr() { EXIT_HARNESS } else { 0 };
        (code, error)
    })
}

fn start(words: impl IntoIterator<Item = OsString>) -> u8 {
    let words: Vec<OsString> = words.into_iter().collect();
    let arguments = words.get(1..).unwrap_or_default();
    let for_mettle =
        arguments.iter().map(Path::new).find(|path| is_system_file(path)).map(|file| {
            let command = mettle_sweep::command_line("mettle", arguments.iter().cloned());
            format!("{} is a system file, and not a scenario\n  remedy: {command}", file.display())
        });
    if let Some(error) = for_mettle.or_else(|| program::delegate(invocation::command(), arguments))
    {
        warn(&format!("error: {error}"));
        return EXIT_HARNESS;
    }
    let cli = match parse(words) {
        Ok(cli) => cli,
        Err((code, page)) => return if page.print().is_ok() { code } else { EXIT_HARNESS },
    };
    if !sabotage::enabled().is_empty() {
        let names = sabotage::enabled().join(", ");
        warn(&format!(
            "the simulator is deliberately sabotaged, so its verdicts are invalid: {names}"
        ));
    }
    let surroundings = match &cli.command {
        // A child for real processes needs the non-simulated build; every other child needs the simulated one.
        Command::Child(args) => simulated(cfg!(madsim) != args.is_real()),
        Command::Planted(args) if args.renew || args.record => {
            simulated(cfg!(madsim)).and_then(|()| at_root(Path::new(".")))
        }
        // These commands work in either build.
        Command::Real(_)
        | Command::Save(_)
        | Command::Known(_)
        | Command::List(_)
        | Command::New(_)
        | Command::Plan(_)
        | Command::Faults { .. }
        | Command::Schema { .. } => Ok(()),
        _ => simulated(cfg!(madsim)),
    };
    let end = surroundings.and_then(|()| cli.command.program()).and_then(|program| {
        dispatch(cli.command, program).map_err(|error| match error {
            HarnessError::PlanForScenario { word, run } => {
                HarnessError::PlanForScenario { word, run: command::with_server(run, program) }
            }
            error => error,
        })
    });
    end.unwrap_or_else(|error| {
        warn(&format!("error: {error}"));
        EXIT_HARNESS
    })
}

fn dispatch(command: Command, program: Program) -> Result<u8, HarnessError> {
    match command {
        Command::Run(args) => command::run(&args, program),
        Command::Real(args) => command::real(&args),
        Command::Sweep(args) => command::sweep(&args, program),
        Command::Verify(args) => command::verify(&args, program),
        Command::Merge(args) => command::merge(&args),
        Command::Same(args) => command::same(&args, program),
        Command::Replay(args) => command::replay(&args, program),
        Command::Export(args) => command::export(&args, program),
        Command::Shrink(args) => command::shrink(&args, program),
        Command::Why(args) => command::why(&args, program),
        Command::Save(args) => command::save(&args).map(|text| print(&text)),
        Command::Known(args) => command::draft(&args, Console::new(false)),
        Command::Planted(args) => command::planted(&args),
        Command::Ablate(args) => command::ablate(&args),
        Command::List(args) => command::list(&args, Console::new(false)),
        Command::New(args) => command::new(&args, Console::new(false)),
        Command::Plan(args) => command::plan(&args, program).map(|text| print(&text)),
        Command::Faults { fault } => {
            faults::text(fault.as_deref()).map(|text| print(&text)).map_err(HarnessError::Usage)
        }
        Command::Schema { kind } => Ok(print(&kind.schema())),
        Command::Child(args) => child::child(&args, &Custom::default()),
    }
}

/// Prints the result of a command, and returns its exit code.
fn print(text: &str) -> u8 {
    Console::new(false).text(text.trim_end());
    0
}

/// Returns a "not simulated" error unless `on` is true.
fn simulated(on: bool) -> Result<(), HarnessError> {
    if on { Ok(()) } else { Err(HarnessError::NotSimulated) }
}

/// Rejects any directory but the root of the repository.
fn at_root(folder: &Path) -> Result<(), HarnessError> {
    let is_root = |folder: &Path| {
        let manifest = std::fs::read_to_string(folder.join("Cargo.toml")).unwrap_or_default();
        manifest.contains("[workspace]") && folder.join(mettle_scenarios::catalog::FOLDER).is_dir()
    };
    if is_root(folder) {
        return Ok(());
    }
    let here = std::path::absolute(folder).unwrap_or_default();
    let root = here.ancestors().find(|above| is_root(above)).map(Path::to_owned);
    Err(HarnessError::NotAtRoot { root })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn code(words: &[&str]) -> Option<u8> {
        let words = ["sim"].iter().chain(words).map(Into::into);
        parse(words).err().map(|(code, _)| code)
    }

    #[test]
    fn usage_errors_exit_4_and_help_exits_0() {
        for words in [
            &["run"][..],
            &["rnu", "x"],
            &["run", "x", "--seed", "99999999999999999999999"],
            &["run", "x", "--seed", "-1"],
            &["run", "x", "--plant", "R3"],
            &["run", "x", "--nonsense"],
            &["sweep", "x", "--seeds", "5..5"],
            &["sweep", "x", "--seeds", "five"],
            &["sweep", "x", "--seeds", "1..5", "--shard", "3/2"],
            &["sweep", "x", "--seeds", "1..5", "--same", "10"],
            &["same", "x"],
            &["same", "x", "--seed", "1", "--seeds", "1..5"],
            &["merge"],
            &["shrink"],
            &["shrink", "x", "--jobs", "0"],
            &["why"],
            &["why", "x", "--futures", "0"],
            &["real"],
            &["real", "--endpoints", "ftp://x"],
            &["real", "--endpoints", "x:2379", "--server", "etcd"],
            &["real", "x", "--cacert", "ca.pem"],
            &["real", "x", "--members", "2"],
            &["planted", "R99"],
            &["planted", "--record"],
            &["planted", "--starts", "3", "--record", "--scenario", "smoke/basic-3"],
            &[],
        ] {
            assert_eq!(code(words), Some(EXIT_HARNESS), "{words:?}");
        }
        assert_eq!(code(&["--help"]), Some(0));
        // Only `main` overrides the default command name, `cargo sim`.
        for (words, usage) in [
            (&["/x/mettle-sim", "--help"][..], "Usage: cargo sim <COMMAND>"),
            (&["/x/mettle-sim", "replay", "--help"], "Usage: cargo sim replay [OPTIONS]"),
        ] {
            let page = parse(words.iter().map(Into::into)).err().unwrap().1.to_string();
            assert!(page.contains(usage), "{page}");
        }
        assert_eq!(code(&["run", "x", "--plant", "R2@m1", "--plant", "C1", "--json"]), None);
    }

    #[test]
    fn every_command_in_the_guides_parses() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap();
        let guides = ["README.md", "docs/etcd.md", "docs/scenarios.md", "docs/debugging.md"]
            .map(|guide| std::fs::read_to_string(root.join(guide)).unwrap());
        let lines = guides.iter().flat_map(|guide| guide.lines());
        let commands: Vec<&str> =
            lines.filter_map(|line| line.strip_prefix("$ cargo sim ")).collect();
        assert!(commands.len() >= 10, "{commands:?}");
        for command in commands {
            let words = command.split(" #").next().unwrap_or_default().split_whitespace();
            let parsed = parse(["sim"].into_iter().chain(words).map(Into::into));
            assert!(parsed.is_ok(), "{command}: {}", parsed.unwrap_err().1);
        }
    }

    #[test]
    fn an_unsimulated_build_and_a_wrong_directory_are_rejected_with_a_remedy() {
        assert!(simulated(false).unwrap_err().to_string().contains("unset RUSTFLAGS"));
        assert!(
            at_root(Path::new("/")).unwrap_err().to_string().contains("must be run from its root")
        );
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap();
        at_root(root).unwrap();
        let below = at_root(&root.join("checker/src")).unwrap_err().to_string();
        assert!(below.ends_with(&format!("`cd {}`", root.display())), "{below}");
    }
}
