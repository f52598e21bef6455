//! Removes the options of the remaining requests, so that a shrunk run has only those that its failure needs.

use std::ops::Range;

use mettle_scenarios::Plan;
use mettle_scenarios::tape::{StepPurpose, Tape};
use serde_json::{Map, Value};

use super::super::search::{Part, Smallest};

/// The fields without which a request is still valid.
const OPTIONAL: [&str; 17] = [
    "limit",
    "sort_order",
    "sort_target",
    "serializable",
    "keys_only",
    "count_only",
    "min_mod_revision",
    "max_mod_revision",
    "min_create_revision",
    "max_create_revision",
    "prev_kv",
    "physical",
    "keys",
    "progress_notify",
    "filters",
    "fragment",
    "rpc",
];

/// The optional fields of the recorded operations and watches. Removing `RangeStream` leaves `Range`.
pub(in super::super) struct RequestOptions;

impl Part for RequestOptions {
    fn count(&self, from: &Smallest) -> usize {
        from.plan.tape.clone().map_or(0, |mut tape| remove(&mut tape, 0..0))
    }

    fn without(&self, from: &Smallest, places: Range<usize>) -> Option<Plan> {
        let mut plan = from.plan.clone();
        remove(plan.tape.as_mut()?, places);
        Some(plan)
    }
}

/// Removes the options with these indices, and returns how many there were in all.
fn remove(tape: &mut Tape, places: Range<usize>) -> usize {
    // An invalid request may be invalid because of an option.
    let steps =
        tape.steps.iter_mut().filter(|it| it.is_of_keys() && it.aim != StepPurpose::Refusal);
    let watches = tape.watches.iter_mut().filter_map(|it| it.watch.get_mut("request"));
    let mut count = 0;
    for request in steps.map(|it| &mut it.request).chain(watches) {
        visit(request, &mut |fields| {
            for name in OPTIONAL {
                if fields.get(name).is_none_or(|value| value == "Range") {
                    continue;
                }
                if places.contains(&count) && name == "rpc" {
                    fields[name] = "Range".into();
                } else if places.contains(&count) {
                    fields.remove(name);
                }
                count += 1;
            }
        });
    }
    count
}

/// Calls `change` on a request, and on those in a transaction.
fn visit(value: &mut Value, change: &mut impl FnMut(&mut Map<String, Value>)) {
    match value {
        Value::Array(elements) => elements.iter_mut().for_each(|it| visit(it, change)),
        Value::Object(fields) => {
            change(fields);
            fields.values_mut().for_each(|it| visit(it, change));
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn options_are_removed_one_by_one_at_any_depth() {
        let step = |request: Value| json!({ "name": "1.1", "member": 1, "at_ns": 0, "deadline_ns": 1, "op": "x", "request": request });
        let tape = |range: Value, put: Value| -> Tape {
            let steps = [step(range), step(json!({ "success": [{ "request_put": put }] }))];
            serde_json::from_value(json!({ "steps": steps })).unwrap()
        };
        let mut left = tape(
            json!({ "key": "a", "limit": 3, "rpc": "RangeStream" }),
            json!({ "key": "a", "prev_kv": true }),
        );
        assert_eq!(remove(&mut left, 1..3), 3);
        assert_eq!(
            left,
            tape(json!({ "key": "a", "limit": 3, "rpc": "Range" }), json!({ "key": "a" }))
        );
        assert_eq!(remove(&mut left, 0..0), 1);
    }
}
