//! Lets the seed hold the threads of executables.

use mettle_scenarios::kinds::shipped::HOLD_THREADS;
use mettle_scenarios::plan::PlannedFault;
use mettle_world::member::Member;

use crate::action::registry::register;
use crate::context::RunContext;
use crate::context::ledger::Effect;
use crate::target::executable::processes::{Holding, hold_threads};

register!(HOLD_THREADS => hold);

/// How often the action looks whether a thread has been held yet (ns).
const LOOK_NS: u64 = 100_000_000;

async fn hold(run: &RunContext, planned: &PlannedFault, group: &[Member]) {
    let holding = hold_threads(group);
    let end_ns = planned.at_ns + planned.duration_ns;
    while run.now_ns() < end_ns {
        run.sleep_until(end_ns.min(run.now_ns() + LOOK_NS)).await;
        if holding.as_ref().is_some_and(Holding::has_held) {
            run.ledger.effect(planned.id, Effect::Seen);
            break;
        }
    }
    run.sleep_until(end_ns).await;
}
