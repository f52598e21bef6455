//! Freezes one thread of an executable.

use mettle_kinds::released::FREEZE_THREAD;
use mettle_scenarios::time::SECOND;
use mettle_spec::PlannedAction;
use mettle_world::member::Member;
use tokio::sync::mpsc;

use crate::action::registry::register;
use crate::context::RunContext;
use crate::context::ledger::Effect;
use crate::target::executable::processes::freeze_thread;

register!(FREEZE_THREAD => freeze);

/// The duration counts from the first freeze, because it takes a moment to find a busy thread.
async fn freeze(run: &RunContext, planned: &PlannedAction, group: &[Member]) {
    let (report, mut began) = mpsc::channel(1);
    let freeze = |member: &Member| {
        let report = report.clone();
        freeze_thread(*member, move || report.try_send(()).unwrap_or_default())
    };
    let _frozen: Vec<_> = group.iter().filter_map(freeze).collect();
    tokio::select! {
        biased;
        _ = began.recv() => run.ledger.effect(planned.id, Effect::Seen),
        () = run.sleep_until(planned.at_ns + SECOND) => return,
    }
    run.sleep_until(run.now_ns() + planned.duration_ns).await;
}
