//! What `coverage` and `mutants` share: the server modules that they measure, and the instrumented build.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use serde_json::Value;

use crate::cargo::{SIMULATED_FLAGS, cargo, target};

/// The server's source directory, relative to the workspace root.
pub(crate) const SOURCE: &str = "server/src";

/// The modules that the simulator must cover, each with its path prefixes under [`SOURCE`].
pub(crate) const CORE: [(&str, &[&str]); 8] = [
    ("consensus", &["consensus/"]),
    ("wal", &["wal/"]),
    ("mvcc", &["mvcc/"]),
    ("apply", &["apply/"]),
    ("watch", &["watch/"]),
    ("lease", &["node/lease/", "api/lease", "peer/lease"]),
    ("auth", &["auth/", "api/auth", "api/access"]),
    ("start-up", &["server.rs", "server/"]),
];

/// Returns the core module of a path under [`SOURCE`], if it belongs to one.
pub(crate) fn core_module(path: &str) -> Option<&'static str> {
    let has = |prefixes: &[&str]| prefixes.iter().any(|prefix| path.starts_with(prefix));
    CORE.iter().find(|(_, prefixes)| has(prefixes)).map(|(name, _)| *name)
}

/// Builds the simulator with the rustc wrapper `ci/wrappers/NAME.sh`, and moves it to `TARGET/NAME/`. Returns the
/// compiler's errors, as JSON, if there are any.
///
/// Cargo keeps separate artifacts of the workspace's crates for each wrapper, and shares those of the dependencies.
pub(crate) fn build(root: &Path, name: &str) -> Result<Result<PathBuf, Vec<Value>>, String> {
    let directory = target(root).join(name);
    let mut command = cargo(root);
    command.args(["build", "--profile", "sim", "-p", "mettle-sim", "--config", SIMULATED_FLAGS]);
    command.env("RUSTC_WORKSPACE_WRAPPER", root.join(format!("ci/wrappers/{name}.sh")));
    command.env("METTLE_MUTATED", directory.join("src"));
    let output = command.args(["--message-format", "json"]).stderr(Stdio::inherit()).output();
    let output = output.map_err(|cause| format!("cannot start cargo: {cause}"))?;
    let lines = output.stdout.split(|byte| *byte == b'\n');
    let mut messages = lines.filter_map(|line| serde_json::from_slice::<Value>(line).ok());
    if !output.status.success() {
        let diagnostics = messages.map(|it| it["message"].clone());
        return Ok(Err(diagnostics.filter(|it| it["level"] == "error").collect()));
    }
    let built = messages.find_map(|it| it["executable"].as_str().map(PathBuf::from));
    let (built, program) = (built.ok_or("cargo built no binary")?, directory.join("mettle-sim"));
    // Left in place, the binary would be taken for the one that `cargo sim` builds.
    std::fs::create_dir_all(&directory)
        .and_then(|()| std::fs::copy(&built, &program))
        .and_then(|_| std::fs::remove_file(&built))
        .map_err(|cause| format!("cannot write {}: {cause}", program.display()))?;
    Ok(Ok(program))
}

/// Formats the errors of a failed build.
pub(crate) fn rendered(errors: &[Value]) -> String {
    let texts: String = errors.iter().filter_map(|it| it["rendered"].as_str()).collect();
    format!("the simulator does not build\n{texts}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_prefix_matches_a_source_file() {
        let files = crate::tidy::files(&crate::workspace_root().join(SOURCE), "rs");
        for prefix in CORE.iter().flat_map(|(_, prefixes)| *prefixes) {
            assert!(files.iter().any(|it| it.to_string_lossy().starts_with(prefix)), "{prefix}");
        }
        assert_eq!(core_module("node/lease/lessor.rs"), Some("lease"));
        assert_eq!(core_module("wal_dir.rs"), None);
    }
}
