//! Checks a plan's values against the ranges that the scenario reader declares, so the two cannot drift apart.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use serde_json::{Value, json};

use super::Plan;
use crate::reader::{Form, KeySpec, Keys};
use crate::settings::{
    Cluster, DiskSettings, LONGEST_VALUE, LimitSettings, NetworkSettings, ServiceSettings, Traffic,
};
use crate::time::{LONGEST_NS, MILLISECOND};

/// The key whose value is out of range, and the error message.
type Excess = (String, String);

type Ranges = BTreeMap<&'static str, RangeInclusive<u64>>;

pub(super) fn check(plan: &Plan) -> Result<(), Excess> {
    let times = json!({ "duration_ns": plan.duration_ns, "converge_ns": plan.converge_ns });
    let tables = [
        (times, Vec::new()),
        (json!(plan.cluster), Keys::forms(Cluster::read)),
        (json!(plan.limits), Keys::forms(LimitSettings::read_keys)),
        (json!(plan.network), Keys::forms(NetworkSettings::read_keys)),
        (json!(plan.disk), Keys::forms(DiskSettings::read_keys)),
        (json!(plan.traffic), Keys::forms(Traffic::read)),
        (json!(plan.service), Keys::forms(ServiceSettings::read_keys)),
    ];
    let faults = plan.faults.iter().map(|it| (json!(it), it.fault.kind().parameters()));
    for (table, keys) in tables.into_iter().chain(faults) {
        let mut ranges = Ranges::new();
        collect(&keys, &mut ranges);
        within("", &table, &ranges)?;
    }
    for step in plan.tape.iter().flat_map(|tape| &tape.steps) {
        within("deadline_ns", &step.deadline_ns.into(), &Ranges::new())?;
    }
    let (heartbeat_ms, deadline_ns) = (plan.cluster.heartbeat_ms, plan.traffic.deadline_ns);
    match [("heartbeat_ms", heartbeat_ms), ("deadline_ns", deadline_ns)].iter().find(|it| it.1 == 0)
    {
        Some((key, _)) => Err(((*key).to_owned(), format!("`{key}` is zero"))),
        None => Ok(()),
    }
}

/// Collects the ranges of all numeric keys, recursively. A key that occurs twice gets a range that covers both.
fn collect(keys: &[KeySpec], ranges: &mut Ranges) {
    for KeySpec { key, form, .. } in keys {
        match form {
            Form::Table(inner) => collect(inner, ranges),
            Form::Whole(own) | Form::Number(own) => {
                let known = ranges.entry(key).or_insert(own.clone());
                *known = *own.start().min(known.start())..=*own.end().max(known.end());
            }
            _ => {}
        }
    }
}

fn within(key: &str, value: &Value, ranges: &Ranges) -> Result<(), Excess> {
    if let Value::Object(fields) = value {
        return fields.iter().try_for_each(|(key, value)| within(key, value, ranges));
    }
    let Some(number) = value.as_u64() else { return Ok(()) };
    let range = match key.rsplit_once('_').unwrap_or((key, "")) {
        _ if ranges.contains_key(key) => ranges[key].clone(),
        (_, "ns") => 0..=LONGEST_NS,
        (_, "ms") => 0..=LONGEST_NS / MILLISECOND,
        (_, "permille") => 0..=1_000,
        ("least" | "most", "") => 0..=LONGEST_VALUE,
        (name, "s") if ranges.contains_key(name) => ranges[name].clone(),
        _ => return Ok(()),
    };
    if range.contains(&number) {
        return Ok(());
    }
    let (least, most) = range.into_inner();
    Err((key.to_owned(), format!("`{key}` is {number}, but must be from {least} to {most}")))
}
