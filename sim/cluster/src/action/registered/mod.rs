//! The actions that are registered by name. To add one, write a module with an [`Action`], and list it in [`ALL`].

#[cfg(madsim)]
mod freeze_thread;
#[cfg(madsim)]
mod request_burst;
mod rolling_restart;
#[cfg(madsim)]
mod suspend_unevenly;
#[cfg(madsim)]
mod write_burst;

use futures_util::future::BoxFuture;
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::plan::PlannedFault;
use mettle_world::member::Member;

use crate::context::RunContext;

const ALL: &[Action] = &[
    rolling_restart::ACTION,
    #[cfg(madsim)]
    request_burst::ACTION,
    RECOVERY_DRILL,
    #[cfg(madsim)]
    write_burst::ACTION,
    #[cfg(madsim)]
    freeze_thread::ACTION,
    #[cfg(madsim)]
    suspend_unevenly::ACTION,
    rolling_restart::SWAP_SERVER,
];

/// Its span is the request. The drill itself follows the run.
const RECOVERY_DRILL: Action = Action { name: "recovery_drill", run: |_, _, _| Box::pin(async {}) };

struct Action {
    /// The name of its [`Kind`](mettle_scenarios::fault::Kind).
    name: &'static str,
    /// Acts on these members. The action's impairments and exemptions end when it returns.
    run: for<'a> fn(&'a RunContext, &'a PlannedFault, &'a [Member]) -> BoxFuture<'a, ()>,
}

pub(super) async fn run(run: &RunContext, planned: &PlannedFault, resolved: &ResolvedTarget) {
    let action = ALL.iter().find(|it| it.name == planned.fault.word());
    let span = run.fault_begins(planned, resolved);
    (action.expect("every kind has an action").run)(run, planned, &resolved.group).await;
    run.fault_ends(planned, span);
}
