//! Checks a history against its model: with a search, with the rules of `mettle-workloads`, or with the test's own code.

mod linearizability;

use std::time::Duration;

use mettle_reports::verdict::{Finding, Status};
use mettle_workloads::{History, Promises, Verdict};

use crate::history::{Impossible, Record, quote};
use crate::models::custom::{Check, Operation, Violation};
use crate::models::{Crashes, Kind, bank};
use crate::run::Traffic;
use crate::system::System;
use crate::workload::typed;
use crate::{Answer, Model, jepsen};
pub(crate) use linearizability::linearizability;
pub(crate) use mettle_workloads::{CONSISTENCY, ISOLATION};

pub(crate) const LINEARIZABILITY: &str = "linearizability";
/// The checks of a history. A run has one of them.
pub(crate) const OF_HISTORY: [&str; 3] = [LINEARIZABILITY, ISOLATION, CONSISTENCY];

/// Maximum number of operations that a test's own check may cite.
const CITED_MAX: usize = 20;

fn promises(system: &System) -> Promises {
    system.rules.promises.parse(system.workload.kind()).expect("the test was validated")
}

/// Returns the name of the check that a system's history gets.
pub(crate) fn name(system: &System) -> &'static str {
    let kind = system.workload.kind();
    if !system.has_model() || kind.is_sequential() && !promises(system).are_weak() {
        return LINEARIZABILITY;
    }
    kind.standard().map_or(CONSISTENCY, mettle_workloads::Model::check_name)
}

/// Returns the findings about a history, and the details of a check without a search.
pub(crate) fn history(system: &System, traffic: &Traffic) -> (Vec<Finding>, Verdict) {
    let name = name(system);
    let records = &traffic.history;
    let kind = system.workload.kind();
    if let Some(model) = kind.standard().filter(|_| name != LINEARIZABILITY) {
        let verdict = match by_rules(model, system, traffic) {
            Ok(verdict) => verdict,
            Err((id, expected)) => {
                let reason = format!("a reply is impossible: in #{id}, {expected}");
                let impossible = finding(name, Status::Broken, reason, records, vec![id]);
                return (vec![impossible], Verdict::default());
            }
        };
        let violation = verdict.violation.as_ref().map(|violation| {
            let ids = violation.evidence.iter().map(|id| *id as usize).collect();
            finding(name, Status::Broken, violation.reason.clone(), records, ids)
        });
        let doubt =
            |doubt: &str| finding(name, Status::Unknown, doubt.to_owned(), records, Vec::new());
        return (violation.or(verdict.doubt.map(doubt)).into_iter().collect(), verdict);
    }
    let crashes = Crashes { times: traffic.crashes.clone(), end_calls: system.is_engine() };
    let mut findings = system.workload.check(records, &crashes);
    if kind.is_built_in() && findings.first().is_some_and(|first| first.verdict == Status::Broken) {
        let model = kind.standard().unwrap_or(mettle_workloads::Model::Map);
        let verdict = by_rules(model, system, traffic).unwrap_or_default();
        if let Some(violation) = verdict.violation {
            // A search says where the history stops making sense, and this says what became of the values.
            let first = &mut findings[0];
            first.reason = format!("{}; {}", first.reason, violation.reason);
            let cited = first.records.clone();
            first.records.extend(violation.evidence.iter().filter(|id| !cited.contains(id)));
        }
    }
    (findings, Verdict::default())
}

/// The error is the id of an operation that the model cannot represent, and what it expects.
fn by_rules(
    model: mettle_workloads::Model,
    system: &System,
    traffic: &Traffic,
) -> Result<Verdict, (usize, String)> {
    let mut history = match model {
        mettle_workloads::Model::Bank => {
            History::of_bank(bank::ACCOUNTS, bank::ACCOUNTS as i64 * bank::BALANCE)
        }
        _ => History::new(model),
    };
    for (id, record) in traffic.history.iter().enumerate() {
        if let Answer::Ok(reply) = &record.answer
            && let Some(Impossible { wanted }) = reply.value.downcast_ref()
        {
            return Err((id, format!("the client must return {wanted}")));
        }
        let mut operation = jepsen::operation(id, record, system.workload);
        if system.workload.kind() == Kind::Register && operation.function == "cas" {
            "write".clone_into(&mut operation.function);
            operation.input = operation.input[1].take();
        }
        history.push(&operation).map_err(|expected| (id, expected))?;
    }
    for loss in &traffic.losses {
        history.push_crash(jepsen::moment(*loss));
    }
    Ok(history.check(&promises(system)))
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

fn finding(
    check: &str,
    verdict: Status,
    reason: String,
    history: &[Record],
    ids: Vec<usize>,
) -> Finding {
    let at_ns = ids.iter().map(|id| history[*id].returned.unwrap_or(history[*id].call).at_ns).max();
    let records = ids.into_iter().map(|id| id as u64).collect();
    Finding { verdict, checker: check.to_owned(), reason, at_ns, records }
}
