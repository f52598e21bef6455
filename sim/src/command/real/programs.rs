//! The programs of a run of real processes: a plain build of this one, and the server.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::console::Console;
use crate::error::HarnessError;

/// What is started for a run.
#[derive(Clone, Debug)]
pub(super) struct Programs {
    /// Runs the clients and the judge; this very program when absent.
    pub(super) runner: Option<PathBuf>,
    /// The server, absolute.
    pub(super) server: PathBuf,
}

/// Where plain builds go, from the workspace root.
const FOLDER: &str = "target";

/// Finds the programs; those of this source are built first.
pub(super) fn programs(server: Option<&Path>, console: Console) -> Result<Programs, HarnessError> {
    let built = Path::new(FOLDER).join("release");
    let mut wanted = Vec::new();
    if cfg!(madsim) {
        wanted.extend(["-p", "mettle-sim", "--bin", "mettle-sim"]);
    }
    if server.is_none() {
        wanted.extend(["-p", "mettle-server", "--bin", "mettled"]);
    }
    if !wanted.is_empty() {
        build(&wanted, console)?;
    }
    let server = server.map_or_else(|| built.join("mettled"), Path::to_owned);
    let wrong = |cause| HarnessError::NoServer { path: server.clone(), cause };
    let server = server.canonicalize().map_err(wrong)?;
    let runner = cfg!(madsim).then(|| built.join("mettle-sim"));
    Ok(Programs { runner, server })
}

/// Builds programs of this workspace for the real world.
fn build(wanted: &[&str], console: Console) -> Result<(), HarnessError> {
    let mut cargo = Command::new("cargo");
    cargo.args(["build", "--release", "--quiet", "--target-dir", FOLDER]).args(wanted);
    // What the cargo that runs this program left here would have everything built anew.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_") && text != "CARGO_HOME" {
            cargo.env_remove(&name);
        }
    }
    console.say("building for the real world");
    let status = cargo.stdin(Stdio::null()).stdout(Stdio::null()).status();
    let cause = match status {
        Ok(status) if status.success() => return Ok(()),
        Ok(status) => status.to_string(),
        Err(cause) => cause.to_string(),
    };
    let command = format!("cargo build --release {}", wanted.join(" "));
    Err(HarnessError::NotBuilt { cause, command })
}
