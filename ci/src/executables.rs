//! Runs releases of etcd, and the production `mettled`, as executables in the simulator.
#![allow(clippy::print_stderr, reason = "command-line output")]

use std::path::{Path, PathBuf};
use std::process::Command;

use anstream::eprintln;
use mettle_testing::transcript;

use crate::cargo::{self, cargo, target};
use crate::releases::RELEASES;
use crate::tools::{self, succeeds};
use crate::{sweep_result, upgrade};

/// The scenario of each known bug, and a part of the reason of its failure on etcd 3.5.1.
const BUGS: [(&str, &str); 19] = [
    ("etcd/absent-learner", "member.promotion_ready"),
    ("etcd/stored-learner", "database.follows_log"),
    ("etcd/add-while-down", "member.admin_result"),
    ("etcd/cancelled-txn", "unexpected error during txn"),
    ("etcd/defrag-snapshot", "failed to recover v3 backend"),
    ("etcd/negative-lease", "lease violation"),
    ("etcd/negative-watch", "watch.resumable"),
    ("etcd/rewound-watch", "watch.unique"),
    ("etcd/stored-snapshot", "tx closed"),
    ("etcd/unmapped-events", "fatal error: fault"),
    ("etcd/auth-from-snapshot", "auth.allowed"),
    ("etcd/applied-twice", "linearizability: phantom write"),
    ("etcd/early-progress", "watch.bookmarkable"),
    ("etcd/falling-revision", "linearizability"),
    ("etcd/future-watch", "watch.bookmarkable"),
    ("etcd/lost-delete", "watch.resumable"),
    ("etcd/lost-write", "raft.commit_durable"),
    ("etcd/skipped-entry", "linearizability"),
    ("etcd/stale-read", "linearizability: stale read"),
];

const SHIPPED_LIST: &str = include_str!("../../sim/sweep/src/known/etcd.toml");

const SEEDS: &str = "1..11";
/// The search stops at the first failure.
const SEARCHED_SEEDS: &str = "1..101";

/// Where the manual's examples expect a release with the bugs.
const DEBIAN_ETCD: &str = "/usr/bin/etcd";

pub(crate) fn check(root: &Path) -> bool {
    let (Some(old), Some(fixed)) = (tools::etcd_3_5(root), current_etcd(root)) else {
        return false;
    };
    let old = old.join("etcd");
    let list = target(root).join("known-in-3.5.30.toml");
    if let Err(cause) = std::fs::write(&list, entries_of_current_etcd()) {
        eprintln!("ci: executables FAILED: cannot write {}: {cause}", list.display());
        return false;
    }
    let bugs = BUGS.map(|(scenario, reason)| {
        // No entry of an unfixed bug may hide a fixed one.
        let mut search = sweep(root, scenario, &old, SEARCHED_SEEDS);
        let failed = search.args(["--json", "--known"]).arg(&list).output();
        let is_found = failed.is_ok_and(|it| sweep_result::is_broken_by(&it, reason));
        if !is_found {
            eprintln!("ci: executables FAILED: {scenario} does not show `{reason}` in etcd 3.5.1");
        }
        let mut control = sweep(root, scenario, &fixed, SEEDS);
        // With authentication, 3.5.30 shows `unbounded-watch`.
        control.args(scenario.contains("auth").then_some("--known=etcd"));
        is_found & succeeds(control.args(["--same", "20%"]))
    });
    let documented = [
        "etcd/maintenance",
        "etcd/paused-renewal",
        "faults/kubernetes",
        "ci/src/overlapping-replacements.toml",
    ]
    .map(|scenario| succeeds(&mut sweep(root, scenario, &fixed, "1..4")));
    bugs.iter().chain(&documented).all(|it| *it)
        & manual_example(root, &old)
        & RELEASES.iter().fold(true, |passed, commit| passed & production_server(root, commit))
}

/// Returns the entries of `--known etcd` that apply to a release.
pub(crate) fn known_entries(name: &str) -> Vec<toml::Value> {
    let release = |text: &str| -> Vec<u32> { text.split('.').flat_map(str::parse).collect() };
    let current = release(name);
    let covers = |range: &toml::Value| {
        let range = range.as_str().unwrap_or_default();
        range.split_once("..").map_or(release(range) == current, |(first, end)| {
            release(first) <= current && (end.is_empty() || current < release(end))
        })
    };
    let list: toml::Table = SHIPPED_LIST.parse().expect("a unit test validates the list");
    let mut entries = list["failure"].as_array().expect("the list has entries").clone();
    entries.retain(|entry| entry["releases"].as_array().into_iter().flatten().any(covers));
    entries
}

/// Returns the entries that apply to 3.5.30 as a list, changed to apply to any release.
fn entries_of_current_etcd() -> String {
    let mut entries = known_entries("3.5.30");
    for entry in &mut entries {
        entry["releases"] = vec!["3.0.0.."].into();
    }
    toml::Table::from_iter([("failure".to_owned(), entries.into())]).to_string()
}

fn sweep(root: &Path, scenario: &str, server: &Path, seeds: &str) -> Command {
    let mut sweep = cargo(root);
    sweep.args(["--quiet", "sim-lto", "sweep", scenario, "--seeds", seeds, "--server"]).arg(server);
    sweep.args(["--shrink-seconds", "0"]);
    sweep
}

/// Fetches Debian unstable's etcd, with the packages of the external suites.
pub(crate) fn current_etcd(root: &Path) -> Option<PathBuf> {
    tools::from_unstable(root, "unpack", &target(root).join("suites"), &[])
        .map(|files| files.join("usr/bin/etcd"))
}

/// Runs the manual's commands on `etcd`, because this machine's own package may have the fix.
fn manual_example(root: &Path, etcd: &Path) -> bool {
    let page = std::fs::read_to_string(root.join("docs/etcd.md")).unwrap_or_default();
    let section = page.split("\n## ").find(|it| it.contains(DEBIAN_ETCD)).unwrap_or_default();
    let examples = transcript::examples(section);
    // A report of another release would give the new one another name.
    for report in section.split_whitespace().filter(|it| it.starts_with("target/simulations/etcd-"))
    {
        let _ = std::fs::remove_dir_all(root.join(report));
    }
    !examples.is_empty()
        && examples.iter().all(|example| {
            let words = example.command.split_whitespace().skip(1);
            let words = words.map(|word| if word == DEBIAN_ETCD { etcd } else { Path::new(word) });
            let output = cargo(root).args(words).output().map(|it| it.stdout).unwrap_or_default();
            let difference = example.difference_from(&String::from_utf8_lossy(&output));
            let report =
                |what: &String| eprintln!("ci: executables FAILED: `{}` {what}", example.command);
            difference.inspect(report).is_none()
        })
}

/// Upgrades from a release to the current `mettled` and back, and the reverse, with TLS, JWTs and the proxy.
fn production_server(root: &Path, commit: &str) -> bool {
    let Some(released) = upgrade::released_server(root, commit) else { return false };
    let (current, key) = (target(root).join("debug/mettled"), target(root).join("jwt.key"));
    let flags = [
        "--auto-tls",
        "--peer-auto-tls",
        "--auth-token=jwt,priv-key=/etc/server/jwt.key,sign-method=HS256",
    ];
    let upgrades = |from: &Path, to: &Path| {
        let mut sweep = sweep(root, "ci/src/proxied-upgrade.toml", from, "1..4");
        sweep.arg("--swap-server").arg(to).arg("--server-file").arg(&key);
        succeeds(
            sweep.args(flags.map(|flag| format!("--server-flag={flag}"))).args(["--same", "34%"]),
        )
    };
    cargo::binaries(root)
        && std::fs::write(&key, "a key that only simulated members use").is_ok()
        && upgrades(&released, &current) & upgrades(&current, &released)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_of_the_current_release_has_no_fixed_bug() {
        let list = entries_of_current_etcd();
        let has = |name: &str| list.contains(&format!("name = \"{name}\""));
        assert!(has("wal-hole") && has("compacted-read") && has("unbounded-watch"));
        assert!(!has("lost-write") && !has("add-while-down") && !list.contains("3.4.0"));
    }
}
