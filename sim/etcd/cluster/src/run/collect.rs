//! Collects the parts of an outcome that simulated members and real processes have in common.

use mettle_checker::history::Record;

use crate::admin_model::{self, Case};
use crate::context::RunContext;
use crate::context::fault_counters;
use crate::outcome::{Outcome, Violation};

/// Adds what the clients and the faults have recorded. This takes the history, so count the faults' effects first.
pub(super) fn recordings(run: &RunContext, outcome: &mut Outcome) {
    let RunContext { spec, environment, recorder, ledger, .. } = run;
    outcome.timeline.faults = ledger.spans();
    outcome.exemptions = ledger.exemptions();
    outcome.consequences =
        fault_counters::of(&spec.faults, &|id| environment.net.effect(id), &environment.disk);
    outcome.operations = recorder.operations();
    outcome.records = recorder.take();
    check_administration(run, &outcome.records);
    outcome.examined.extend(recorder.take_cases());
    outcome.violations.extend(recorder.take_breaches());
    outcome.traffic = recorder.traffic();
    outcome.calls = recorder.calls();
    outcome.access = recorder.access(std::mem::take);
    outcome.sent = recorder.wire_forms(std::mem::take);
}

fn check_administration(run: &RunContext, records: &[Record]) {
    for Case { check: rule, member, at_ns, failure } in
        admin_model::check(run.model(), &run.capabilities(), records)
    {
        run.count_case(rule);
        if let Some(reason) = failure {
            run.recorder.broken(Violation {
                rule,
                members: member.into_iter().collect(),
                reason,
                at_ns,
            });
        }
    }
}
