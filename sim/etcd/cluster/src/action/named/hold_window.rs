//! Marks the time for which a window may be held. The workloads send the requests, since they know what to expect.

use mettle_scenarios::kinds::window::HOLD_WINDOW;
use mettle_scenarios::plan::PlannedFault;
use mettle_world::member::Member;

use crate::action::registry::register;
use crate::context::RunContext;

register!(HOLD_WINDOW => last);

async fn last(run: &RunContext, planned: &PlannedFault, _: &[Member]) {
    run.sleep_until(run.spec.duration_ns.min(planned.at_ns + planned.duration_ns)).await;
}
