//! Removes steps from the transactions of a test's model.

use std::ops::Range;

use mettle_scenarios::Plan;
use serde_json::Value;

use super::super::search::{Part, Smallest};

/// The steps of each request `{"txn": [STEP, …]}`. A transaction that loses all its steps is removed.
pub(in super::super) struct TransactionSteps;

impl Part for TransactionSteps {
    fn count(&self, from: &Smallest) -> usize {
        let operations = from.plan.tape.iter().flat_map(|tape| &tape.steps);
        operations.filter_map(|operation| operation.request["txn"].as_array()).map(Vec::len).sum()
    }

    fn without(&self, from: &Smallest, places: Range<usize>) -> Option<Plan> {
        let mut plan = from.plan.clone();
        let mut numbers = 0..;
        plan.tape.as_mut()?.steps.retain_mut(|operation| {
            let Some(Value::Array(steps)) = operation.request.get_mut("txn") else { return true };
            steps.retain(|_| numbers.next().is_some_and(|number| !places.contains(&number)));
            !steps.is_empty()
        });
        Some(plan)
    }
}
