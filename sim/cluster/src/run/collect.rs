//! Collects the parts of an outcome that simulated members and real processes have in common.

use crate::admin_model;
use crate::client::recorder::Breach;
use crate::context::RunContext;
use crate::context::fault_counters;
use crate::outcome::{Outcome, Violation, with_sent};

/// Adds what the clients and the faults have recorded. This takes the history, so count the faults' effects first.
pub(super) fn recordings(run: &RunContext, outcome: &mut Outcome) {
    let RunContext { spec, environment, recorder, ledger, .. } = run;
    outcome.timeline.faults = ledger.spans();
    (outcome.exemptions, outcome.strikes) = (ledger.exemptions(), ledger.strikes());
    outcome.consequences =
        fault_counters::of(&spec.actions, &|id| environment.net.effect(id), &environment.disk);
    outcome.operations = recorder.operations();
    outcome.records = recorder.take();
    admin_model::check(run, &outcome.records);
    outcome.examined.extend(recorder.take_cases());
    for Breach { rule, reason, at_ns } in recorder.take_breaches() {
        outcome.violations.push(Violation { rule, reason, at_ns });
    }
    outcome.traffic = recorder.traffic();
    outcome.calls = recorder.calls();
    outcome.access = recorder.access(std::mem::take);
    with_sent(ledger.model(), |it| *it = recorder.wire_forms(std::mem::take));
}
