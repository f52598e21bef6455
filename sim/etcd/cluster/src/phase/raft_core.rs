//! Tests the Raft core alone after the run, if its plan asks for that. A case costs a thousandth of a run.

use std::collections::BTreeMap;

use mettle_observe::core_cases::CORE_CASES;
use mettle_scenarios::kinds::shipped::{CASES, RAFT_CORE};
use mettle_world::trace::Kind;

use super::{Phase, Stage};
use crate::context::RunContext;
use crate::context::ledger::Effect;

pub(super) const PHASE: Phase = Phase {
    stage: Stage::Stopped,
    run: |progress| {
        play_all(progress.attempt.run);
        Box::pin(std::future::ready(Ok(None)))
    },
};

fn play_all(run: &RunContext) {
    for request in run.spec.faults.iter().filter(|planned| planned.fault.word() == RAFT_CORE.name) {
        let mut stream = run.environment.streams.open(RAFT_CORE.name, request.id.into(), 0);
        let mut examined = BTreeMap::new();
        run.ledger.effect(request.id, Effect::Seen);
        for _ in 0..request.arguments().number(&CASES) {
            run.count_case(CORE_CASES);
            if let Some((rule, reason)) =
                run.tools().test_core(stream.below(u64::MAX), &mut examined)
            {
                run.violate(rule, [], reason);
                break;
            }
        }
        // The cases leave no other event, and the event hash must show if they do not repeat.
        run.note(Kind::Note, format_args!("raft core: observed cases {examined:?}"));
        run.ledger.count("raft core: observed cases".to_owned(), examined.values().sum());
    }
}
