//! Requests a recovery drill. The action's span is only the request; the drill is a phase that follows the run.

use mettle_kinds::released::RECOVERY_DRILL;
use mettle_spec::PlannedAction;
use mettle_world::member::Member;

use crate::action::registry::register;
use crate::context::RunContext;

register!(RECOVERY_DRILL => request);

fn request(_: &RunContext, _: &PlannedAction, _: &[Member]) -> impl Future<Output = ()> {
    std::future::ready(())
}
