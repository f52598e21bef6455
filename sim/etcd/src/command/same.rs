//! `same`: checks that runs are deterministic.
//!
//! Each seed of each scenario runs in two processes with different environments, which must produce identical events.

use super::determinism;
use super::load::scenarios;
use super::sweep::count;
use crate::args::SameArgs;
use crate::console::Console;
use crate::error::{EXIT_HARNESS, HarnessError};
use crate::parent::Program;

/// Runs each seed twice, and prints the event hash or the first difference.
pub(crate) fn same(args: &SameArgs, program: Program) -> Result<u8, HarnessError> {
    let console = Console::new(false);
    let loaded = scenarios(&args.scenarios, &[])?;
    let seeds = args.seeds();
    let (mut same, mut different) = (0, 0);
    for (path, scenario) in &loaded {
        for seed in seeds.clone() {
            let plan = program.plan(scenario, seed, &[]);
            let repro = super::repro::scenario(path, &plan, program);
            let twice = determinism::run(&plan, program).map_err(|cause| cause.of_run(&repro))?;
            let run = format!("{} seed={seed} (twice)", scenario.name);
            if twice.same() {
                same += 1;
                console.text(&format!("{run}: same: event hash {}", twice.hash()));
            } else {
                different += 1;
                console.text(&format!("{run}: {}", twice.describe()));
            }
        }
    }
    if same + different > 1 {
        console.text(&format!("{} identical, {different} different", count(same, "run")));
    }
    Ok(if different == 0 { 0 } else { EXIT_HARNESS })
}
