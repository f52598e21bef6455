//! Embeds the shipped scenarios and saved plans, so that an installed simulator works outside a checkout.

#[path = "src/command/shipped/walk.rs"]
mod walk;

use std::path::{Path, PathBuf};
use std::{env, fs, io};

fn main() -> io::Result<()> {
    let packaged = || env::var_os("DEP_METTLE_SCENARIOS_ROOT").expect("mettle-scenarios sets it");
    let root = walk::in_checkout(Path::new("")).unwrap_or_else(|| packaged().into());
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets it"));
    // `cargo sim` and the tests read the checkout at run time, so only a release build reruns when a file changes.
    // OUT_DIR is PROFILE/build/PACKAGE/out. `cargo ci dist` uses another profile, and sets the variable.
    println!("cargo::rerun-if-env-changed=METTLE_DIST");
    let is_release = out.ancestors().nth(3).is_some_and(|profile| profile.ends_with("release"))
        || env::var_os("METTLE_DIST").is_some();
    let tracked = if is_release { &root } else { Path::new("build.rs") };
    println!("cargo::rerun-if-changed={}", tracked.display());
    fs::write(out.join("built_in.rs"), format!("{:?}", walk::read(&root)?))
}
