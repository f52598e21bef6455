//! Generates the source of a standalone Rust test that runs a plan with the simulator.

use mettle_reports::verdict::Bucket;
use mettle_scenarios::{Plan, invocation};

use crate::parent::Program;

/// Test code that starts `cargo sim`. It unsets `RUSTFLAGS`, which would override the alias's flags.
const IN_A_CHECKOUT: &str = r#"let mut simulator = Command::new("cargo");
    simulator.arg("sim").current_dir(env!("CARGO_MANIFEST_DIR")).env_remove("RUSTFLAGS");"#;

/// Returns the source of a test that fails as long as the plan's run fails.
pub(super) fn test(plan: &Plan, bucket: &Bucket, program: Program) -> String {
    let name: String =
        plan.scenario.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect();
    let text = serde_json::to_string(plan).expect("a plan serializes to JSON");
    let server =
        program.executables.map_or_else(String::new, |it| format!(".args({:?})", it.args()));
    let fence = "#".repeat(1 + hashes(&text));
    let (place, simulator) = if invocation::is_cargo() {
        ("sim/etcd/tests", IN_A_CHECKOUT.to_owned())
    } else {
        let program = std::env::args_os().next().unwrap_or_default();
        let program = program.to_string_lossy();
        ("tests", format!("let mut simulator = Command::new({program:?});"))
    };
    format!(
        r#"//! {bucket}.
//!
//! Save this file as `{place}/{name}.rs`.

use std::process::Command;

/// The smallest run that `shrink` found.
const PLAN: &str = r{fence}"{text}"{fence};

#[test]
fn {name}_seed_{seed}() {{
    let plan = std::env::temp_dir().join("{name}_{seed}.json");
    std::fs::write(&plan, PLAN).unwrap();
    {simulator}
    let run = simulator.arg("run").arg(&plan){server}.output().unwrap();
    assert!(run.status.success(), "{{}}", String::from_utf8_lossy(&run.stdout));
}}
"#,
        seed = plan.seed,
    )
}

/// Returns the length of the longest run of `#` in `text`.
fn hashes(text: &str) -> usize {
    text.split(|c| c != '#').map(str::len).max().unwrap_or(0)
}
