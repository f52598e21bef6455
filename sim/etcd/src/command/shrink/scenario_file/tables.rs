//! Formats a plan as the TOML tables of a scenario: settings, faults, operations and watches.

use std::collections::{BTreeMap, BTreeSet};

use mettle_reports::verdict::Bucket;
use mettle_scenarios::Plan;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::settings::ServiceSettings;
use mettle_scenarios::tape::{Step, StepPurpose, Watch};
use serde_json::Value;

use super::keys::{Key, json, key, table, time, toml, unlike, value};
use mettle_plans::shrink::defaults;

/// Returns the scenario text for a plan, with a traffic duration of `duration_ns`.
pub(super) fn text(plan: &Plan, bucket: &Bucket, duration_ns: u64) -> String {
    let defaults = defaults(plan.seed);
    let mut text = format!(
        "title = {}\nwhy = {}\n",
        json(&plan.title),
        json(&format!("Shrunk from a failure with seed {}: {bucket}", plan.seed))
    );
    if plan.unrestricted {
        text.push_str("unrestricted = true\n");
    }
    let tests = crate::planner::directed_tests(plan);
    if !tests.is_empty() {
        text = text + "directed_tests = " + &toml(&value(&tests)) + "\n";
    }
    let mut cluster = vec![key("members", plan.members.to_string())];
    cluster.extend(unlike(&plan.cluster, &defaults.cluster));
    if plan.converge_ns != defaults.converge_ns {
        cluster.push(key("converge_within", time(plan.converge_ns)));
    }
    let taped = taped(plan, duration_ns);
    let mut traffic = vec![key("duration", time(duration_ns))];
    if plan.tape.is_some() && taped.is_empty() {
        traffic.push(key("drawn", false.to_string()));
    }
    traffic.extend(unlike(&plan.traffic, &defaults.traffic));
    if plan.traffic.rate > 0 {
        // These keys do not apply to open-loop traffic, and the parser rejects them there.
        traffic.retain(|(name, _)| !["depth", "pace", "together"].contains(&name.as_str()));
    }
    table(&mut text, "[cluster]", cluster);
    table(&mut text, "[limits]", unlike(&plan.limits, &defaults.limits));
    table(&mut text, "[network]", unlike(&plan.network, &defaults.network));
    table(&mut text, "[disk]", unlike(&plan.disk, &defaults.disk));
    table(&mut text, "[traffic]", traffic);
    table(
        &mut text,
        "[service]",
        unlike(&ServiceSettings { trials: false, ..plan.service.clone() }, &defaults.service),
    );
    faults(&mut text, plan, duration_ns);
    text.push_str(&taped);
    let nothing = ["ok_operations", "faults_fired", "watch_events"];
    table(&mut text, "[floor]", nothing.map(|name| key(name, "0".to_owned())).into());
    text
}

/// Returns the id of the fault that `planned` follows, if it is a `[[fault.then]]` step.
fn follows(planned: &PlannedFault) -> Option<u32> {
    planned.start.as_ref()?.follows
}

/// Writes each fault with the steps that follow it.
fn faults(text: &mut String, plan: &Plan, duration_ns: u64) {
    let mut names = BTreeSet::new();
    for first in plan.faults.iter().filter(|planned| follows(planned).is_none()) {
        let steps = std::iter::successors(Some(first), |before| {
            plan.faults.iter().find(|planned| follows(planned) == Some(before.id))
        });
        for planned in steps.take(plan.faults.len()) {
            let mut keys = fault(planned, duration_ns);
            // The repeats of a fault share its name, but a scenario may use each name only once.
            if let Some(name) = planned.name.as_ref().filter(|name| names.insert(*name)) {
                keys.push(key("name", json(name)));
            }
            let head = if follows(planned).is_some() { "[[fault.then]]" } else { "[[fault]]" };
            table(text, head, keys);
        }
    }
}

fn fault(planned: &PlannedFault, duration_ns: u64) -> Vec<Key> {
    let mut keys = unlike(&planned.fault, &Value::Null);
    keys.push(key("target", toml(&value(&planned.target))));
    if follows(planned).is_none() {
        keys.push(key("at", time(planned.at_ns)));
    }
    if planned.duration_ns > 0 {
        // Every fault is healed when the traffic ends.
        keys.push(key("for", time(planned.duration_ns.min(duration_ns))));
    }
    if let Some(start) = &planned.start {
        keys.extend(start.after.as_ref().map(|after| key("after", json(&after.to_string()))));
        let has_nth = start.after.is_some() && start.skip > 0;
        keys.extend(has_nth.then(|| key("nth", (start.skip + 1).to_string())));
        keys.extend((start.delay_ns > 0).then(|| key("delay", time(start.delay_ns))));
    }
    keys.push(key("id", planned.id.to_string()));
    keys
}

/// Formats the recorded operations and watches that a run of the plan actually starts.
///
/// A watch that is scheduled after the traffic starts when the traffic ends, and each watch waits for the watcher's
/// previous one. The parser sorts watches by time, so these effective start times are written.
fn taped(plan: &Plan, duration_ns: u64) -> String {
    let mut text = String::new();
    let Some(tape) = &plan.tape else { return text };
    let traffic = &plan.traffic;
    for step in &tape.steps {
        let has_lane = traffic.rate > 0 || u64::from(step.name.lane) < traffic.depth;
        let has_client = u64::from(step.name.client) <= traffic.clients;
        if (!step.is_of_keys() || has_client && has_lane) && step.at_ns < plan.duration_ns {
            table(&mut text, "[[operation]]", operation(step, traffic.deadline_ns));
        }
    }
    let mut latest_ns: BTreeMap<u16, u64> = BTreeMap::new();
    for Watch { watcher, member, at_ns, watch, .. } in &tape.watches {
        if u64::from(*watcher) < traffic.watchers {
            let own_ns = if *at_ns < plan.duration_ns { *at_ns } else { duration_ns };
            let begin_ns = latest_ns.entry(*watcher).or_default();
            *begin_ns = own_ns.max(*begin_ns);
            let keys = vec![
                key("at", time(*begin_ns)),
                key("member", member.to_string()),
                key("watcher", watcher.to_string()),
                key("watch", toml(watch)),
            ];
            table(&mut text, "[[watch]]", keys);
        }
    }
    text
}

fn operation(step: &Step, default_deadline_ns: u64) -> Vec<Key> {
    let keys = [
        Some(key("at", time(step.at_ns))),
        Some(key("member", step.member.to_string())),
        Some(key("name", json(&step.name.to_string()))),
        (step.deadline_ns != default_deadline_ns).then(|| key("deadline", time(step.deadline_ns))),
        step.hurried.then(|| key("hurried", true.to_string())),
        step.abandoned_ns.map(|ns| key("abandoned", time(ns))),
        (step.aim != StepPurpose::Answer).then(|| key("aim", toml(&value(&step.aim)))),
        Some(key(&step.op, toml(&step.request))),
    ];
    keys.into_iter().flatten().collect()
}
