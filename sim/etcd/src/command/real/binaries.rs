//! Locates the binaries that `real` needs: the server, and a harness built without `cfg(madsim)`.
//!
//! An installed simulator uses installed binaries. Under Cargo, in a checkout, they are built from source.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use mettle_scenarios::invocation;

use crate::console::Console;
use crate::error::HarnessError;

/// A binary of this workspace.
struct Binary {
    program: &'static str,
    package: &'static str,
    /// An alternative to installing the binary, appended to the error message.
    or: &'static str,
}

const RUNNER: Binary = Binary { program: "mettle-real", package: "mettle-real", or: "" };
const SERVER: Binary =
    Binary { program: "mettled", package: "mettle-server", or: ", or name a server with --server" };

/// Returns the binary that runs the clients and the checker, or `None` if the current one can.
pub(super) fn runner(console: Console) -> Result<Option<PathBuf>, HarnessError> {
    cfg!(madsim).then(|| find(&RUNNER, console)).transpose()
}

/// Returns the absolute path of the server binary. `named` is the value of `--server`.
pub(super) fn server(named: Option<&Path>, console: Console) -> Result<PathBuf, HarnessError> {
    named.map_or_else(|| find(&SERVER, console), named_server)
}

/// Returns whether a binary is `mettled`, by its `--version` output rather than its file name.
pub(super) fn is_mettled(server: &Path) -> bool {
    let version = Command::new(server).arg("--version").stdin(Stdio::null()).output();
    version.is_ok_and(|it| it.stdout.starts_with(b"mettled "))
}

fn find(binary: &Binary, console: Console) -> Result<PathBuf, HarnessError> {
    if invocation::is_cargo() { built(binary, console) } else { installed(binary) }
}

/// Resolves `--server`, which is a path or a bare name on `PATH`.
fn named_server(server: &Path) -> Result<PathBuf, HarnessError> {
    let is_bare = server.components().count() == 1 && !server.exists();
    let found = if is_bare { which::which(server).ok() } else { None };
    let path = found.as_deref().unwrap_or(server).canonicalize();
    path.map_err(|cause| HarnessError::NoServer { path: server.to_owned(), cause })
}

fn own_path() -> Result<PathBuf, HarnessError> {
    std::env::current_exe().map_err(|cause| HarnessError::NoProgram { cause })
}

fn installed(&Binary { program, package, or }: &Binary) -> Result<PathBuf, HarnessError> {
    let beside = Some(own_path()?.with_file_name(program)).filter(|path| path.is_file());
    let found = beside.or_else(|| which::which(program).ok());
    found.ok_or(HarnessError::NotInstalled { program, package, or })
}

/// Builds a binary into the target directory of the running simulator, which is `TARGET/PROFILE/mettle-sim`.
fn built(
    &Binary { program, package, .. }: &Binary,
    console: Console,
) -> Result<PathBuf, HarnessError> {
    let own = own_path()?;
    let target = own.ancestors().nth(2).unwrap_or(Path::new("target"));
    // Both packages are selected each time, so that both builds have the same features and share their libraries.
    let args = ["build", "--release", "-p", RUNNER.package, "-p", SERVER.package, "--bin", program];
    let mut cargo = Command::new("cargo");
    cargo.args(args).arg("--quiet").arg("--target-dir").arg(target);
    console.text(&format!("building {package} for real processes"));
    let cause = match cargo.stdin(Stdio::null()).stdout(Stdio::null()).status() {
        Ok(status) if status.success() => return Ok(target.join("release").join(program)),
        Ok(status) => status.to_string(),
        Err(cause) => cause.to_string(),
    };
    Err(HarnessError::NotBuilt { cause, command: format!("cargo {}", args.join(" ")) })
}
