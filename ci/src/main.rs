//! `cargo ci <action>`: every check of the project behind one command.

mod all;
mod benchmark;
mod cargo;
mod clients;
mod compare;
mod coverage;
mod determinism;
mod dist;
mod edit_loop;
mod executables;
mod findings;
mod fresh_seeds;
mod fuzz;
mod install;
mod manual;
mod measured;
mod mutants;
mod nightly;
mod pages;
mod picture;
mod python;
mod releases;
mod slowest;
mod stored_plans;
mod sweep_result;
mod systems;
mod tidy;
mod tools;
mod tune;
mod upgrade;

use std::path::PathBuf;
use std::process::ExitCode;

use all::Part;
use anstream::eprintln;
use clap::{Parser, Subcommand};

/// Runs the project's checks, tests and benchmarks.
#[derive(Parser)]
#[command(name = "cargo ci", bin_name = "cargo ci")]
struct Arguments {
    #[command(subcommand)]
    action: CiCommand,
}

#[derive(Subcommand)]
enum CiCommand {
    /// Check project rules that no standard tool covers: file sizes, import cycles, planted bugs, links
    Tidy,
    /// Run rustfmt, tidy, clippy (plain and simulated builds), ruff and mypy
    Lint,
    /// Run `cargo test`
    Test,
    /// List the tests of `cargo test` that take the most CPU time
    Slowest {
        /// How many to list
        #[arg(default_value_t = 40)]
        count: usize,
    },
    /// Run the checker's soak tests at full length; `cargo test` runs only a short version
    Soak {
        /// The soak test to run [default: all, followed by the swarm scenarios with fresh seeds]
        item: Option<String>,
        /// Use the seeds from A up to but not including B, instead of the test's default range
        #[arg(long, value_name = "A..B")]
        seeds: Option<String>,
    },
    /// Run saved plans, real processes, planted bugs and fresh seeds for a given time; see docs/contributing/nightly.md
    Nightly(nightly::NightlyArgs),
    /// Combine the shards of a nightly run into one page and one test report
    NightlyMerge(nightly::merge::MergeArgs),
    /// Measure which lines of the server the swarms reach, and write a page
    Coverage(coverage::CoverageArgs),
    /// List the mechanical changes to the server and client that no swarm or unit test catches; rerun the command to resume
    Mutants(mutants::MutantsArgs),
    /// Benchmark `mettled` against etcd, and write docs/reference/benchmarks.md
    ///
    /// With `--server`, `--work`, `--members` or `--clients`, the results are only printed.
    Compare(compare::CompareArgs),
    /// Measure `mettled` with many keys, watchers and large values, and write docs/reference/scale.md
    Scale {
        /// Run and rewrite only these sections of the page, such as keys,watchers
        #[arg(long, value_name = "A,B")]
        parts: Option<String>,
    },
    /// Measure the first build of the simulator, an edit in the server, an edit in a workload, and a run
    Loop {
        /// The commit to measure [default: the working tree]
        commit: Option<String>,
    },
    /// Test client libraries from crates.io, PyPI and npm against a server; see docs/contributing/testing.md
    Clients {
        /// The server binary: `mettled` or `etcd`
        #[arg(long, value_name = "PATH", default_value = "target/release/mettled")]
        server: PathBuf,
    },
    /// Fuzz the input handling of the checker and the server; see docs/contributing/testing.md
    Fuzz(fuzz::FuzzArgs),
    /// Test the crates in `examples`, which use the simulator as a library
    Example,
    /// Check that the shipped scenarios are deterministic, using `cargo sim same`
    Same,
    /// Build the simulator with profile-guided optimisation, for sweeps of many hours
    Tune,
    /// Build the archive for x86-64 Linux, and its checksum, in target/dist
    Dist,
    /// Regenerate the README's picture of a report; needs Chromium on PATH
    Picture,
    /// Run every check, or only the named parts
    All {
        /// The parts to run [default: all]
        #[arg(value_name = "PART")]
        parts: Vec<Part>,
    },
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let root = workspace_root();
    let ok = match arguments.action {
        CiCommand::Tidy => tidy::run(&root),
        CiCommand::Lint => Part::Lint.run(&root),
        CiCommand::Test => Part::Test.run(&root),
        CiCommand::Slowest { count } => reported(slowest::run(&root, count)),
        CiCommand::Soak { item, seeds } => {
            cargo::soak(&root, item.as_deref(), seeds.as_deref())
                && (item.is_some() || fresh_seeds::sweep(&root, fresh_seeds::MANY))
        }
        CiCommand::Nightly(args) => nightly::run(&root, &args),
        CiCommand::NightlyMerge(args) => nightly::merge::run(&args),
        CiCommand::Coverage(args) => reported(coverage::run(&root, &args)),
        CiCommand::Mutants(args) => reported(mutants::run(&root, &args)),
        CiCommand::Compare(args) => compare::run(&root, &args),
        CiCommand::Scale { parts } => cargo::scale(&root, parts.as_deref()),
        CiCommand::Loop { commit } => reported(edit_loop::run(&root, commit.as_deref())),
        CiCommand::Clients { server } => clients::run(&root, &server),
        CiCommand::Fuzz(args) => fuzz::run(&root, &args),
        CiCommand::Example => cargo::example(&root),
        CiCommand::Same => determinism::same(&root),
        CiCommand::Tune => reported(tune::run(&root)),
        CiCommand::Dist => reported(dist::build(&root).map(drop)),
        CiCommand::Picture => reported(picture::run(&root)),
        CiCommand::All { parts } => all::run(&root, &parts),
    };
    if ok { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Prints the error, if any. Returns whether there is none.
#[allow(clippy::print_stderr, reason = "command-line output")]
fn reported(result: Result<(), String>) -> bool {
    result.inspect_err(|error| eprintln!("ci: {error}")).is_ok()
}

fn workspace_root() -> PathBuf {
    let own = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    own.parent().expect("the ci crate is inside the workspace").to_path_buf()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the arguments of each `cargo ci` command in a line of Markdown. The first cell of a table row may list
    /// further subcommands.
    fn commands(line: &str) -> Vec<&str> {
        if let Some(words) = line.strip_prefix("$ cargo ci ") {
            return vec![words];
        }
        let cell = line.strip_prefix("| ").and_then(|row| row.split(" | ").next());
        let cell = cell.filter(|cell| cell.starts_with("`cargo ci ")).unwrap_or_default();
        let subcommands = cell.split('`').skip(3).step_by(2);
        let whole = line.split('`').filter_map(|code| code.strip_prefix("cargo ci "));
        whole.chain(subcommands.filter(|action| !action.starts_with("cargo "))).collect()
    }

    /// Turns a usage token into a real argument: strips brackets and replaces placeholders with values.
    fn typed(word: &str) -> &str {
        match word.trim_matches(['[', ']']) {
            "H" | "N" | "S" => "8",
            "I/N" => "1/2",
            "PART…" => "lint",
            word => word,
        }
    }

    #[test]
    fn every_command_of_the_guides_can_be_typed() {
        let guides = ["README.md", "docs/contributing/testing.md", "docs/contributing/nightly.md"]
            .map(|guide| std::fs::read_to_string(workspace_root().join(guide)).unwrap());
        let all: Vec<&str> = guides.iter().flat_map(|it| it.lines()).flat_map(commands).collect();
        assert!(all.len() >= 15 && all.contains(&"all"), "{all:?}");
        for command in all {
            let words = command.split_whitespace().map(typed);
            if let Err(error) = Arguments::try_parse_from(["ci"].into_iter().chain(words)) {
                panic!("cargo ci {command}: {error}");
            }
        }
    }

    #[test]
    fn the_manual_lists_every_part() {
        let manual =
            std::fs::read_to_string(workspace_root().join("docs/contributing/testing.md")).unwrap();
        for part in <Part as clap::ValueEnum>::value_variants() {
            assert!(manual.contains(&format!("\n| `{}` |", part.name())), "{part:?}");
        }
    }
}
