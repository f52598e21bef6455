//! `plan`: prints the plan that a scenario and a seed produce, without running it.

mod order;

use std::fmt::Write as _;

use mettle_scenarios::Plan;
use mettle_scenarios::fault::Fault;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::tape::{Step, Tape, Watch};
use mettle_scenarios::time::{MILLISECOND, written};
use serde_json::Value;

use crate::count;

/// Maximum number of operations and watches to list.
pub const LISTED_MOST: usize = 20;

/// Lists the plan's faults and its first operations and watches. With `is_json`, returns the full plan as `run` takes it.
pub fn text(plan: &Plan, is_json: bool) -> String {
    if is_json { plan.print() } else { page(plan) }
}

/// Lists the plan for a reader.
pub fn page(plan: &Plan) -> String {
    let seconds = plan.duration_ns as f64 / 1e9;
    let (members, clients) =
        (count(plan.members.into(), "node"), count(plan.traffic.clients, "client"));
    let mut page =
        format!("{}  seed {}  {members}, {clients}, {seconds:.0} s\n", plan.scenario, plan.seed);
    let mut above = None;
    for (from_ns, planned) in order::causal(&plan.faults) {
        let before = order::step_before(&plan.faults, planned);
        // Print `then` only if a step's predecessor is on the previous line. Otherwise name the predecessor.
        let apart = before.filter(|before| Some(before.id) != above);
        let when = match &planned.start {
            Some(_) if before.is_some() && apart.is_none() => "then".to_owned(),
            Some(_) => format!("from {}", moment(from_ns)),
            None => moment(from_ns),
        };
        let _ = writeln!(page, "  {when:>13}  {}", what(planned, apart));
        above = Some(planned.id);
    }
    let tests = mettle_plans::planner::directed_tests(plan);
    for test in &tests {
        let _ = writeln!(page, "  {:>13}  directed test {}", "afterwards", test.name());
    }
    if plan.faults.is_empty() && tests.is_empty() {
        page += "  no faults\n";
    }
    if let Some(tape) = &plan.tape {
        page += &listed(tape);
    }
    page
}

/// Formats the first operations and watches in time order, followed by a count of the rest.
fn listed(tape: &Tape) -> String {
    let steps = tape.steps.iter().map(|Step { name, member, at_ns, op, request, .. }| {
        let place = if *member == 0 { String::new() } else { format!(" at m{member}") };
        (*at_ns, format!("operation {name}{place}: {op} {request}"))
    });
    let watches = tape.watches.iter().map(|Watch { watcher, member, at_ns, watch, .. }| {
        (*at_ns, format!("watcher {watcher} at m{member}: {watch}"))
    });
    let mut all: Vec<(u64, String)> = steps.chain(watches).collect();
    all.sort_by_key(|(at_ns, _)| *at_ns);
    let mut lines = String::new();
    for (at_ns, line) in all.iter().take(LISTED_MOST) {
        let _ = writeln!(lines, "  {:>13}  {line}", moment(*at_ns));
    }
    if all.len() > LISTED_MOST {
        let _ = writeln!(lines, "  and {} more; --json prints all", all.len() - LISTED_MOST);
    }
    lines
}

/// Formats a time as `7.213 s`.
fn moment(ns: u64) -> String {
    format!("{:.3} s", ns as f64 / 1e9)
}

/// Formats a fault as `slow_disk of leader for 5s, after leader_elected, delay 2s: factor 20`.
fn what(planned: &PlannedFault, follows: Option<&PlannedFault>) -> String {
    let PlannedFault { fault, target, duration_ns, .. } = planned;
    let mut line = format!("{} of {target}", fault.word());
    if *duration_ns > 0 {
        line = line + " for " + &rounded(*duration_ns);
    }
    if let Some(name) = &planned.name {
        let _ = write!(line, ", called {name}");
    }
    if let Some(before) = follows {
        let _ = write!(line, ", follows {}", before.fault.word());
    }
    if let Some(trigger) = planned.trigger() {
        let _ = write!(line, ", after {trigger}");
    }
    if let Some(start) = planned.start.as_ref().filter(|start| start.skip > 0) {
        let _ = write!(line, ", occurrence {}", start.skip + 1);
    }
    if let Some(start) = planned.start.as_ref().filter(|start| start.delay_ns > 0) {
        let _ = write!(line, ", delay {}", rounded(start.delay_ns));
    }
    let settings = settings(fault);
    if !settings.is_empty() {
        line = line + ": " + &settings.join(", ");
    }
    line
}

/// Formats each of the fault's parameters as `name value`.
fn settings(fault: &Fault) -> Vec<String> {
    let Ok(Value::Object(fields)) = serde_json::to_value(fault) else { return Vec::new() };
    let own = fields.iter().filter(|(name, _)| *name != "kind");
    own.map(|(name, value)| match (name.strip_suffix("_ns"), value.as_u64()) {
        (Some(name), Some(ns)) => format!("{name} {}", rounded(ns)),
        _ => format!("{name} {}", value.to_string().trim_matches('"')),
    })
    .collect()
}

fn rounded(ns: u64) -> String {
    written(ns.next_multiple_of(MILLISECOND))
}
