//! The checks that need a model's own types: the search for a linearization, and a test's own check.

mod linearizability;

use std::time::Duration;

use mettle_reports::verdict::{Finding, Status};
use serde_json::Value;

use crate::history::{Record, quote};
use crate::models::custom::{Check, Operation, Violation};
use crate::{Answer, Model};
pub(crate) use linearizability::linearizability;
pub(crate) use mettle_workloads::{CONSISTENCY, ISOLATION};

pub(crate) const LINEARIZABILITY: &str = "linearizability";
/// The checks of a history. A run has one of them.
pub(crate) const OF_HISTORY: [&str; 3] = [LINEARIZABILITY, ISOLATION, CONSISTENCY];

/// Maximum number of operations that a test's own check may cite.
const CITED_MAX: usize = 20;

pub(crate) fn typed<M: Model>(op: &Value) -> M::Op {
    serde::Deserialize::deserialize(op).expect("the plan's operations were validated")
}

pub(crate) fn custom<M: Model>(
    history: &[Record],
    check: Check<M::Op, M::Reply>,
) -> Option<Finding> {
    let operations = history.iter().enumerate().map(|(id, record)| Operation {
        id,
        process: record.process,
        op: typed::<M>(&record.op),
        answer: match &record.answer {
            Answer::Ok(reply) => {
                Answer::Ok(reply.value.downcast_ref().expect("a reply has its model's type"))
            }
            Answer::DidNotHappen => Answer::DidNotHappen,
            Answer::Unknown(error) => Answer::unknown(error),
        },
        called: Duration::from_nanos(record.call.at_ns),
        returned: record.returned.map(|moment| Duration::from_nanos(moment.at_ns)),
        is_final: record.is_final,
        call_order: record.call.order,
        return_order: record.returned.map(|moment| moment.order),
    });
    let violation = check(&operations.collect::<Vec<_>>()).err()?;
    Some(own_finding(violation, history))
}

/// Returns the finding of a test's own check.
pub(crate) fn own_finding(Violation { reason, mut ids }: Violation, history: &[Record]) -> Finding {
    ids.retain(|id| *id < history.len());
    ids.truncate(CITED_MAX);
    let mut finding = finding(CONSISTENCY, Status::Broken, quote(&reason), history, ids);
    finding.at_ns = finding.at_ns.or(history.last().map(|last| last.call.at_ns));
    finding
}

pub(crate) fn finding(
    check: &str,
    verdict: Status,
    reason: String,
    history: &[Record],
    ids: Vec<usize>,
) -> Finding {
    let at_ns = ids.iter().map(|id| history[*id].returned.unwrap_or(history[*id].call).at_ns).max();
    let records = ids.iter().map(|id| *id as u64).collect();
    let nodes = ids.iter().filter_map(|id| history[*id].server);
    Finding { at_ns, records, ..Finding::new(verdict, check, reason) }.on(nodes)
}
