//! `cargo ci <verb>`: every check of the project behind one command.

mod all;
mod cargo;
mod clients;
mod compare;
mod determinism;
mod fresh;
mod fuzz;
mod install;
mod nightly;
mod python;
mod tidy;
mod tools;
mod tune;
mod upgrade;

use std::path::PathBuf;
use std::process::ExitCode;

use all::Part;
use anstream::{eprintln, println};
use clap::{Parser, Subcommand};

/// Every check of the project.
#[derive(Parser)]
#[command(name = "cargo ci", bin_name = "cargo ci")]
struct Arguments {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Rules that no standard tool checks: file sizes, import cycles, planted bugs, links
    Tidy,
    /// rustfmt, tidy, clippy for the plain and the simulated build, ruff and mypy
    Lint,
    /// Everything that `cargo test` runs
    Test,
    /// The long tests, which `cargo test` begins only: all of them, or one by its name
    Soak {
        /// The name of one long test; without it all are run, and the swarm with fresh seeds
        item: Option<String>,
        /// Seeds from A up to, but not including, B, instead of the test's own
        #[arg(long, value_name = "A..B")]
        seeds: Option<String>,
    },
    /// Fresh seeds, planted bugs, kept plans and real processes, for so many hours; see ci/nightly/README.md
    Nightly(nightly::NightlyArgs),
    /// Asks `mettled` and real etcds for the same work in turn, and writes server/BENCHMARKS.md
    ///
    /// With `--server`, `--work`, `--members` or `--clients` the figures are printed, and the page stays.
    Compare(compare::CompareArgs),
    /// Takes `mettled` to many keys, a large store, many watchers and long values, and writes server/SCALE.md
    Scale {
        /// Parts among keys, scrambled, large, watchers, values, absence, leases and connections; the rest of the page stays
        #[arg(long, value_name = "A,B")]
        parts: Option<String>,
    },
    /// Client libraries from crates.io, PyPI and npm against a server; see ci/clients/README.md
    Clients {
        /// The program `mettled`, or `etcd`
        #[arg(long, value_name = "PATH", default_value = "target/release/mettled")]
        server: PathBuf,
    },
    /// Gives whatever the judge and the server read what nobody would write; see server/fuzz/README.md
    Fuzz(fuzz::FuzzArgs),
    /// The tests of `sim/examples/register`, a crate that uses the simulator as a library
    Example,
    /// `cargo sim same` over the shipped scenarios
    Same,
    /// Builds the simulator with profile-guided optimisation, for sweeps of many hours
    Tune,
    /// Every check, or the named parts
    All {
        /// All of them when absent
        #[arg(value_name = "PART")]
        parts: Vec<Part>,
    },
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let root = workspace_root();
    let ok = match arguments.verb {
        Verb::Tidy => tidy::run(&root),
        Verb::Lint => Part::Lint.run(&root),
        Verb::Test => Part::Test.run(&root),
        Verb::Soak { item, seeds } => {
            cargo::soak(&root, item.as_deref(), seeds.as_deref())
                && (item.is_some() || fresh::sweep(&root, fresh::MANY))
        }
        Verb::Nightly(args) => nightly::run(&root, &args),
        Verb::Compare(args) => compare::run(&root, &args),
        Verb::Scale { parts } => cargo::scale(&root, parts.as_deref()),
        Verb::Clients { server } => clients::run(&root, &server),
        Verb::Fuzz(args) => fuzz::run(&root, &args),
        Verb::Example => cargo::example(&root),
        Verb::Same => determinism::same(&root),
        Verb::Tune => tune(&root),
        Verb::All { parts } => all::run(&root, &parts),
    };
    if ok { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

#[allow(clippy::print_stdout, clippy::print_stderr, reason = "a command for people")]
fn tune(root: &std::path::Path) -> bool {
    match tune::tune(root) {
        Ok(program) => println!("{} takes the words of `cargo sim`", program.display()),
        Err(error) => {
            eprintln!("ci: {error}");
            return false;
        }
    }
    true
}

fn workspace_root() -> PathBuf {
    let own = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    own.parent().expect("ci lies in the workspace").to_path_buf()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The words after `cargo ci` of each command in a line. A row of a table may list further verbs in its
    /// first cell.
    fn commands(line: &str) -> Vec<&str> {
        if let Some(words) = line.strip_prefix("$ cargo ci ") {
            return vec![words];
        }
        let cell = line.strip_prefix("| ").and_then(|row| row.split(" | ").next());
        let cell = cell.filter(|cell| cell.starts_with("`cargo ci ")).unwrap_or_default();
        let verbs = cell.split('`').skip(3).step_by(2);
        let whole = line.split('`').filter_map(|code| code.strip_prefix("cargo ci "));
        whole.chain(verbs.filter(|verb| !verb.starts_with("cargo "))).collect()
    }

    /// A word as a person types it: without brackets, and with a value where a letter stands for one.
    fn typed(word: &str) -> &str {
        match word.trim_matches(['[', ']']) {
            "H" | "S" => "8",
            "I/N" => "1/2",
            "PART…" => "lint",
            word => word,
        }
    }

    #[test]
    fn every_command_of_the_guides_can_be_typed() {
        let guides = ["README.md", "docs/testing.md", "ci/nightly/README.md"]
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
        let manual = std::fs::read_to_string(workspace_root().join("docs/testing.md")).unwrap();
        for part in <Part as clap::ValueEnum>::value_variants() {
            assert!(manual.contains(&format!("\n| `{}` |", part.name())), "{part:?}");
        }
    }
}
