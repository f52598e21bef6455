//! Builds the simulator once and runs it. Shared by the `scenarios` and `sabotages` test binaries.

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::OnceLock;

use mettle_testing::Failed;

/// The flags of a simulated build. They must match the alias in `.cargo/config.toml`.
const FLAGS: &str = "target.'cfg(all())'.rustflags=['--cfg','madsim']";

/// Returns the workspace root.
pub(crate) fn root() -> PathBuf {
    let own = Path::new(env!("CARGO_MANIFEST_DIR"));
    own.ancestors().nth(2).expect("the crate is inside the workspace").to_path_buf()
}

/// Returns the target directory that this test was built in.
pub(crate) fn target() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).parent().expect("tmp is in the target directory").into()
}

/// Returns the simulator's profile, which is also its Cargo alias. `METTLE_SIM_PROFILE=sim-lto` selects the sweep build.
pub(crate) fn profile() -> String {
    std::env::var("METTLE_SIM_PROFILE").unwrap_or_else(|_| "sim".to_owned())
}

/// Returns the simulator's path, building it on first use.
pub(crate) fn simulator() -> Result<PathBuf, Failed> {
    static BUILT: OnceLock<Result<PathBuf, String>> = OnceLock::new();
    let built = BUILT.get_or_init(|| {
        built(&profile())
            .map_err(|failed| failed.message().unwrap_or("the build failed").to_owned())
    });
    built.clone().map_err(Failed::from)
}

/// Builds the simulator with a profile. Cargo's progress goes to the terminal, since a first build takes minutes.
pub(crate) fn built(profile: &str) -> Result<PathBuf, Failed> {
    let mut build = cargo("build", profile);
    succeeds(build.args(["-p", "mettle-sim"]).stderr(Stdio::inherit()))?;
    Ok(target().join(profile).join("mettle-sim"))
}

/// Returns a Cargo command for the simulated build. It inherits the environment, except flags that override the cfg.
pub(crate) fn cargo(verb: &str, profile: &str) -> Command {
    let mut command = Command::new("cargo");
    command.args([verb, "--profile", profile, "--config", FLAGS, "--target-dir"]).arg(target());
    command.env_remove("RUSTFLAGS").env_remove("CARGO_ENCODED_RUSTFLAGS");
    // `.ci/run` has linted this code already, and clippy turns off optimisations of the compiler.
    command.env_remove("RUSTC_WORKSPACE_WRAPPER");
    command
}

/// Runs a command in the workspace root and collects its output.
pub(crate) fn output(command: &mut Command) -> Result<Output, Failed> {
    Ok(command.current_dir(root()).stdin(Stdio::null()).output()?)
}

/// Runs a command that must succeed.
pub(crate) fn succeeds(command: &mut Command) -> Result<(), Failed> {
    let output = output(command)?;
    if output.status.success() { Ok(()) } else { Err(Failed::from(describe(command, &output))) }
}

/// Formats a command with its exit status, stdout and stderr, for failure messages.
pub(crate) fn describe(command: &Command, output: &Output) -> String {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    format!("{command:?}\n{}\n{}{}", output.status, text(&output.stdout), text(&output.stderr))
}
