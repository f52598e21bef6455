//! Freezes one thread of an executable.

use mettle_scenarios::plan::PlannedFault;

use super::Action;
use crate::effects::Effect;
use crate::member::Member;
use crate::run_context::RunContext;
use crate::traced::processes::freeze_thread;

pub(super) const ACTION: Action = Action {
    name: "freeze_thread",
    run: |run, planned, group| Box::pin(freeze(run, planned, group)),
};

async fn freeze(run: &RunContext, planned: &PlannedFault, group: &[Member]) {
    let freeze = |member: &Member| {
        let (ledger, id) = (run.ledger.clone(), planned.id);
        freeze_thread(*member, move || ledger.effect(id, Effect::Seen))
    };
    let _frozen: Vec<_> = group.iter().filter_map(freeze).collect();
    run.sleep_until(planned.at_ns + planned.duration_ns).await;
}
