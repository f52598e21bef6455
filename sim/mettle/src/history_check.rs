//! Gives a run's history the check that its model and its promises call for.

use mettle_reports::timeline::FaultSpan;
use mettle_reports::verdict::{Claim, Finding, Status};
use mettle_workloads::{History, Moment, Promises, Verdict};

use crate::check::{CONSISTENCY, ISOLATION, LINEARIZABILITY, finding};
use crate::history::Impossible;
use crate::models::{Crashes, Kind};
use crate::run::Traffic;
use crate::system::System;
use crate::{Answer, jepsen};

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

/// Returns what a history of `ok` successful operations has established if it passes.
pub(crate) fn claim(system: &System, ok: u64) -> Option<Claim> {
    let (check, model) = (name(system), system.workload.kind().standard());
    let property = match model {
        _ if check == LINEARIZABILITY => "linearizable".to_owned(),
        Some(model) => promises(system).claim(model),
        None => "accepted by the test's own check".to_owned(),
    };
    Claim::of(ok, if check == ISOLATION { "transaction" } else { "operation" }, &property)
}

/// Returns the findings about a history, and the details of a check without a search.
pub(crate) fn check(
    system: &System,
    traffic: &Traffic,
    faults: &[FaultSpan],
) -> (Vec<Finding>, Verdict) {
    let name = name(system);
    let records = &traffic.history;
    let kind = system.workload.kind();
    if let Some(model) = kind.standard().filter(|_| name != LINEARIZABILITY) {
        let verdict = match by_rules(model, system, traffic, faults) {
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
                .named(&violation.anomaly)
        });
        let doubted = verdict.doubted.iter().map(|id| *id as usize).collect();
        let doubt =
            |doubt: &str| finding(name, Status::Unknown, doubt.to_owned(), records, doubted);
        return (violation.or(verdict.doubt.map(doubt)).into_iter().collect(), verdict);
    }
    let crashes = Crashes { times: traffic.crashes.clone(), end_calls: system.is_engine() };
    let mut findings = system.workload.check(records, &crashes);
    if kind.is_built_in() && findings.first().is_some_and(|first| first.verdict == Status::Broken) {
        let model = kind.standard().unwrap_or(mettle_workloads::Model::Map);
        let verdict = by_rules(model, system, traffic, faults).unwrap_or_default();
        if let Some(violation) = verdict.violation {
            // A search says where the history stops making sense, and this says what became of the values.
            let first = &mut findings[0];
            first.reason = format!("{}; {}", first.reason, violation.reason);
            first.anomaly = Some(violation.anomaly);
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
    faults: &[FaultSpan],
) -> Result<Verdict, (usize, String)> {
    let mut history = History::new(model);
    if let Some(state) = jepsen::initial_state(system.workload) {
        history.start_with(&state).expect("the model has such a state");
    }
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
    for fault in faults {
        let moment = |ns| Moment { order: 0, ns };
        history.push_fault(moment(fault.start_ns), fault.end_ns.map(moment));
    }
    Ok(history.check(&promises(system)))
}
