//! Installs the servers of `examples/systems`, and runs each example with its safe and its unsafe setting.
#![allow(clippy::print_stderr, reason = "command-line output")]

use std::path::{Path, PathBuf};
use std::process::Command;

use anstream::eprintln;

use crate::cargo::{self, target};
use crate::sweep_result;
use crate::tools::{self, succeeds};

pub(crate) const DIRECTORY: &str = "examples/systems";

/// Each example, with its unsafe setting and the check which that fails.
const EXAMPLES: [(&str, &str, &str); 9] = [
    ("redis", "appendfsync=everysec", "linearizability"),
    ("postgres", "synchronous_commit=off", "linearizability"),
    ("nats", "sync_interval=2m", "linearizability"),
    ("zookeeper", "reads=plain", "linearizability"),
    ("postgres-transactions", "level=repeatable-read", "G2-item"),
    ("mariadb-transactions", "snapshot=OFF", "isolation"),
    ("sentinel", "window=0s", "consistency"),
    ("zookeeper-membership", "reads=plain", "linearizability"),
    ("etcd-upgrade", "reads=serializable", "linearizability"),
];

/// The packages of Debian 12, each with a file that it installs.
const PACKAGES: [(&str, &str); 6] = [
    ("etcd-server", "/usr/bin/etcd"),
    ("mariadb-server-core", "/usr/sbin/mariadbd"),
    ("python3", "/usr/bin/python3"),
    ("redis-server", "/usr/bin/redis-server"),
    ("postgresql-15", "/usr/lib/postgresql/15/bin/postgres"),
    ("zookeeper", "/usr/share/java/zookeeper.jar"),
];

const SAFE_SEEDS: &str = "0..3";
/// The search stops at the first failure.
const UNSAFE_SEEDS: &str = "0..30";

pub(crate) fn check(root: &Path) -> bool {
    let nats = tools::directory(root, "nats");
    let nats = tools::from_unstable(root, "unpack_one", &nats, &["nats-server"]);
    let (Some(site), Some(nats), Some(etcd)) = (install(root), nats, tools::etcd_3_5(root)) else {
        return false;
    };
    if !cargo::run(root, "mettle", &["build", "--release", "-p", "mettle-cli"]) {
        return false;
    }
    let sweep = |name: &str, seeds: &str| {
        let mut sweep = Command::new(target(root).join("release/mettle"));
        sweep.arg("sweep").arg(root.join(DIRECTORY).join(name).with_extension("toml"));
        sweep.args(["--seeds", seeds, "--shrink-seconds", "0", "--report-dir"]);
        sweep.arg(target(root).join("simulations").join(name));
        sweep.arg(match name {
            "etcd-upgrade" => format!("--set=new={}", etcd.join("etcd").display()),
            _ => format!("--set=site={}", site.display()),
        });
        let server = format!("--set=server={}", nats.join("usr/sbin/nats-server").display());
        sweep.args((name == "nats").then_some(server));
        sweep
    };
    let results = EXAMPLES.map(|(name, setting, check)| {
        let failed = sweep(name, UNSAFE_SEEDS).args(["--set", setting, "--json"]).output();
        let is_caught = failed.as_ref().is_ok_and(|it| sweep_result::is_broken_by(it, check));
        if !is_caught {
            let printed: String =
                failed.iter().map(|it| String::from_utf8_lossy(&it.stderr)).collect();
            eprintln!("ci: systems FAILED: {name} with {setting} is not caught:\n{printed}");
        }
        is_caught & succeeds(sweep(name, SAFE_SEEDS).arg("--twice"))
    });
    results.iter().all(|it| *it)
}

/// Installs Debian's servers and the clients' libraries. Returns the directory of the libraries.
pub(crate) fn install(root: &Path) -> Option<PathBuf> {
    let missing = PACKAGES.iter().filter(|(_, file)| !Path::new(file).exists());
    let missing: Vec<&str> = missing.map(|(package, _)| *package).collect();
    let apt = ["install", "--yes", "--quiet", "--no-install-recommends"];
    if !missing.is_empty() && !succeeds(Command::new("apt-get").args(apt).args(&missing)) {
        eprintln!("ci: install these packages as root, and try again: {}", missing.join(" "));
        return None;
    }
    let list = std::fs::read_to_string(root.join(DIRECTORY).join("requirements.txt")).ok()?;
    let libraries: Vec<&str> = list.lines().filter_map(|it| it.split_whitespace().next()).collect();
    let site = tools::directory(root, "clients");
    tools::pip_install(&site, &libraries).then_some(site)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_example_is_run_with_the_unsafe_setting_that_it_names() {
        let files = crate::tidy::files(&crate::workspace_root(), "toml");
        assert_eq!(files.iter().filter(|it| it.starts_with(DIRECTORY)).count(), EXAMPLES.len());
        for (name, setting, _) in EXAMPLES {
            let file = crate::workspace_root().join(format!("{DIRECTORY}/{name}.toml"));
            assert!(std::fs::read_to_string(file).unwrap().contains(setting), "{name}");
        }
    }
}
