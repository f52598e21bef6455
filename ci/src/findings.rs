//! Repeats the rows of `docs/findings.md` whose programs can be installed.
#![allow(clippy::print_stderr, reason = "command-line output")]

use std::path::Path;
use std::process::Command;

use anstream::eprintln;
use serde_json::Value;

use crate::cargo::{self, cargo, target};
use crate::executables::current_etcd;
use crate::sweep_result::is_broken_by;
use crate::tools::succeeds;

const PAGE: &str = include_str!("../../docs/findings.md");
const DIRECTORY: &str = "examples/releases";

/// Each system file of the page, and a part of the check or the reason of its failure.
const FILES: [(&str, &str); 9] = [
    ("mysql-lost-commit", "lost"),
    ("mysql-full-disk", "Assertion failure"),
    ("dqlite-stuck", "converge"),
    ("dqlite-assertion", "sm_move: Assertion"),
    ("dqlite-stale-error", "entries count in preamble is zero"),
    ("kvrocks-full-sync", "Sst file size mismatch"),
    ("valkey-unsynced-tail", "a write is lost"),
    ("garage-panic", "cannot save data_layout"),
    ("nomad-panic", "failed to save current term"),
];

/// A finding must show within this many seeds.
const SEEDS: u64 = 100;
/// A sweep goes on after a known failure, so it gets only this many seeds at a time.
const SEEDS_AT_ONCE: u64 = 4;

pub(crate) fn check(root: &Path) -> bool {
    etcd(root) & other_servers(root)
}

fn report(name: &str, is_shown: bool) -> bool {
    eprintln!("ci: findings: {name} {}", if is_shown { "shows" } else { "FAILED to show" });
    is_shown
}

/// Returns the cells of each row in the tables of a section.
fn rows(heading: &str) -> impl Iterator<Item = Vec<&'static str>> {
    let section = PAGE.split("\n## ").find(|it| it.starts_with(heading)).unwrap_or_default();
    let rows = section.lines().filter_map(|line| line.strip_prefix("| "));
    rows.map(|row| row.split(" | ").map(|cell| cell.trim_matches('`')).collect())
}

/// Returns the scenarios whose rows apply to Debian's etcd, each with its text.
fn etcd_rows() -> Vec<(&'static str, &'static str)> {
    let applies = |row: &Vec<&str>| row[1] == "all three" || row[1].contains("3.5.30");
    rows("etcd").filter(applies).map(|row| (row[0], row[2])).collect()
}

/// Each scenario must fail as its own entry in `--known etcd` says.
fn etcd(root: &Path) -> bool {
    let Some(server) = current_etcd(root) else { return false };
    let shows = |(name, text): (&str, &str)| {
        let is_counted = |first: u64| {
            let mut sweep = cargo(root);
            sweep
                .args(["--quiet", "sim", "sweep", &format!("etcd/{name}"), "--server"])
                .arg(&server);
            sweep.arg(format!("--seeds={first}..{}", first + SEEDS_AT_ONCE));
            sweep.args(["--known=etcd", "--no-coverage", "--shrink-seconds=0", "--json"]);
            sweep.args(
                text.contains("--file-system unordered").then_some("--file-system=unordered"),
            );
            let printed = sweep.output().map(|it| it.stdout).unwrap_or_default();
            serde_json::from_slice::<Value>(&printed).is_ok_and(|it| it["known"][name].is_object())
        };
        report(name, (0..SEEDS).step_by(SEEDS_AT_ONCE as usize).any(is_counted))
    };
    etcd_rows().into_iter().filter(|row| !shows(*row)).count() == 0
}

fn other_servers(root: &Path) -> bool {
    let directory = root.join(DIRECTORY);
    // The script copies itself there when it is done.
    let [script, copy] =
        ["install.sh", "installed/install.sh"].map(|it| std::fs::read(directory.join(it)).ok());
    let is_installed = script == copy || succeeds(&mut Command::new(directory.join("install.sh")));
    if !is_installed || !cargo::run(root, "mettle", &["build", "--release", "-p", "mettle-cli"]) {
        return false;
    }
    let shown = FILES.map(|(name, text)| {
        let mut sweep = Command::new(target(root).join("release/mettle"));
        sweep.current_dir(&directory).args(["sweep", &format!("{name}.toml")]);
        sweep.arg(format!("--seeds=0..{SEEDS}"));
        sweep.args(["--no-coverage", "--shrink-seconds=0", "--json", "--report-dir"]);
        sweep.arg(target(root).join("simulations").join(name));
        // The server stops by design before it loses the commit.
        sweep.args((name == "mysql-lost-commit").then_some("--known=known/mysql.toml"));
        report(name, sweep.output().is_ok_and(|it| is_broken_by(&it, text)))
    });
    shown.iter().all(|it| *it)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_row_with_a_file_or_a_scenario_is_repeated() {
        let files = rows("Other servers").filter_map(|row| row[1].strip_suffix(".toml"));
        assert_eq!(files.collect::<Vec<_>>(), FILES.map(|it| it.0));
        assert_eq!(
            etcd_rows().len(),
            rows("etcd").count() - 2,
            "all but the heading and one of 3.7"
        );
    }
}
