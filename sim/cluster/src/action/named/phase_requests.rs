//! Requests a recovery drill, or the tests of the epilogue. The action's span is only the request; both are phases that
//! follow the history.

use mettle_kinds::released::{EPILOGUE, RECOVERY_DRILL};
use mettle_spec::PlannedAction;
use mettle_world::member::Member;

use crate::action::registry::register;
use crate::context::RunContext;

register!(RECOVERY_DRILL => request);
register!(EPILOGUE => request);

fn request(_: &RunContext, _: &PlannedAction, _: &[Member]) -> impl Future<Output = ()> {
    std::future::ready(())
}
