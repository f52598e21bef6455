//! Saved plans: a plan in its short form, with the options that decide what its faults do.

use mettle_sweep::command::verify::FailureRate;
use std::path::Path;

use mettle_scenarios::Plan;
use mettle_scenarios::file::read_text;
use mettle_scenarios::time::LONGEST_NS;
use serde::{Deserialize, Serialize};

use crate::rules::Rules;
use crate::system::System;
use crate::{FileSystem, planner, scenario};

#[derive(Deserialize)]
struct Envelope {
    test_options: Option<Options>,
}

/// Waivers and readable paths are left to the test, so that no file can loosen its checks.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    /// The nodes of the test. A shrunk plan may have fewer.
    nodes: u32,
    file_system: FileSystem,
    powersafe_overwrite: bool,
    buggify_ns: u64,
}

impl Options {
    fn new(nodes: u32, rules: &Rules) -> Options {
        Options {
            nodes,
            file_system: rules.file_system,
            powersafe_overwrite: rules.has_powersafe_overwrite,
            buggify_ns: rules.buggify_ns,
        }
    }
}

pub(crate) fn print(plan: &Plan, system: &System, rate: Option<&FailureRate>) -> String {
    let options = Options::new(system.nodes().max(plan.members), &system.rules);
    plan.print_saved_with(
        Some(serde_json::json!(options)),
        rate.map(|rate| serde_json::json!(rate)),
    )
}

/// Loads a saved plan or a report's `plan.json`, and applies its options to the system.
pub(crate) fn load(path: &Path, system: &mut System) -> Result<Plan, String> {
    scenario::require_limits(system)?;
    let file = path.display().to_string();
    let text = read_text(path).map_err(|error| format!("{file}: {error}"))?;
    let Envelope { test_options: mut options } =
        serde_json::from_str(text.trim_start_matches('\u{feff}'))
            .map_err(|error| format!("{file} is not a plan: {error}"))?;
    if let Some(report) = path.parent().filter(|_| options.is_none() && path.ends_with("plan.json"))
    {
        options = Rules::of_report(report)?.map(|rules| Options::new(system.nodes(), &rules));
    }
    let options = options.unwrap_or_else(|| Options::new(system.nodes(), &system.rules));
    let plan = planner::parse(&file, &text, system)?;
    if let Some(why) = mismatch(&plan, options.nodes.max(plan.members), system) {
        return Err(format!("{file} does not fit this test: {why}"));
    }
    let rules = &mut system.rules;
    rules.file_system = options.file_system;
    rules.has_powersafe_overwrite |= options.powersafe_overwrite;
    rules.buggify_ns = rules.buggify_ns.min(options.buggify_ns).min(LONGEST_NS);
    Ok(plan)
}

fn mismatch(plan: &Plan, nodes: u32, system: &System) -> Option<String> {
    let Some(tape) = plan.tape.as_ref().filter(|_| plan.plants.is_empty()) else {
        return Some("it is a plan for Mettle's own server".to_owned());
    };
    let last = tape.steps.iter().map(|step| step.name.client).max().unwrap_or(0);
    let clients = system.clients.unwrap_or(0);
    if nodes != system.nodes() {
        return Some(format!(
            "its number of nodes is {nodes}, and the test's is {}",
            system.nodes()
        ));
    }
    (last > clients).then(|| format!("it needs {last} clients, and the test has {clients}"))
}
