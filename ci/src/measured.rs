//! The server's core modules, and the instrumented builds of `coverage` and `mutants`.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::cargo::{SIMULATED_FLAGS, cargo, target};

/// The server's source directories, relative to the workspace root. No module is in both.
pub(crate) const SOURCES: [&str; 2] = ["server/src", "server/core/src"];

/// The modules that the simulator must cover, each with its path prefixes under [`SOURCES`].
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

/// Returns the core module of a path under [`SOURCES`], if it belongs to one.
pub(crate) fn core_module(path: &str) -> Option<&'static str> {
    let has = |prefixes: &[&str]| prefixes.iter().any(|prefix| path.starts_with(prefix));
    CORE.iter().find(|(_, prefixes)| has(prefixes)).map(|(name, _)| *name)
}

/// What a build made, or the compiler's errors as JSON.
pub(crate) type Compiled<T> = Result<T, Vec<Value>>;

/// Runs Cargo with the rustc wrapper `ci/wrappers/NAME.sh`, and returns each executable with its target's name.
///
/// Cargo keeps separate artifacts of the workspace's crates for each wrapper, and shares those of the dependencies.
pub(crate) fn compile(
    root: &Path,
    name: &str,
    mut command: Command,
) -> Result<Compiled<Vec<(String, PathBuf)>>, String> {
    command.env("RUSTC_WORKSPACE_WRAPPER", root.join(format!("ci/wrappers/{name}.sh")));
    command.env("METTLE_MUTATED", target(root).join(name).join("src"));
    let output = command.args(["--message-format", "json"]).stderr(Stdio::inherit()).output();
    let output = output.map_err(|cause| format!("cannot start cargo: {cause}"))?;
    let lines = output.stdout.split(|byte| *byte == b'\n');
    let messages = lines.filter_map(|line| serde_json::from_slice::<Value>(line).ok());
    if !output.status.success() {
        let diagnostics = messages.map(|it| it["message"].clone());
        return Ok(Err(diagnostics.filter(|it| it["level"] == "error").collect()));
    }
    let executable = |it: Value| {
        Some((it["target"]["name"].as_str()?.into(), it["executable"].as_str()?.into()))
    };
    Ok(Ok(messages.filter_map(executable).collect()))
}

/// Builds the simulator with the wrapper `name`, and moves it to `TARGET/NAME/`.
pub(crate) fn build(root: &Path, name: &str) -> Result<Compiled<PathBuf>, String> {
    let directory = target(root).join(name);
    let mut command = cargo(root);
    command.args(["build", "--profile", "sim", "-p", "mettle-sim", "--config", SIMULATED_FLAGS]);
    let built = match compile(root, name, command)? {
        Ok(mut programs) => programs.pop().map(|(_, program)| program),
        Err(errors) => return Ok(Err(errors)),
    };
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
    format!("the build failed\n{texts}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_prefix_matches_a_source_file() {
        let files =
            SOURCES.map(|it| crate::tidy::files(&crate::workspace_root().join(it), "rs")).concat();
        for prefix in CORE.iter().flat_map(|(_, prefixes)| *prefixes) {
            assert!(files.iter().any(|it| it.to_string_lossy().starts_with(prefix)), "{prefix}");
        }
        assert_eq!(core_module("node/lease/lessor.rs"), Some("lease"));
        assert_eq!(core_module("wal_dir.rs"), None);
    }
}
