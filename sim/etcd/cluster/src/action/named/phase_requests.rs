//! Requests something that follows the traffic, such as a drill, or the traffic of Kubernetes. The action's span is only
//! the request; a phase or a workload serves it.

use mettle_scenarios::kinds::kubernetes::KUBERNETES;
use mettle_scenarios::kinds::shipped::{EARLY_END, EPILOGUE, RAFT_CORE, RECOVERY_DRILL};
use mettle_scenarios::plan::PlannedFault;
use mettle_world::member::Member;

use crate::action::registry::register;
use crate::context::RunContext;

register!(RECOVERY_DRILL => request);
register!(EPILOGUE => request);
register!(EARLY_END => request);
register!(RAFT_CORE => request);
register!(KUBERNETES => request);

fn request(_: &RunContext, _: &PlannedFault, _: &[Member]) -> impl Future<Output = ()> {
    std::future::ready(())
}
