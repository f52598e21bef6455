//! Runs the planned actions: the released faults, with one module per family, and the [named] ones, with one each.
//!
//! Each planned fault runs as its own task. The task waits for the fault's start time and trigger, resolves the target
//! (the current leader, a random follower), checks the fault budget, and injects the fault. It heals the fault after
//! its duration, or when the workload ends. The [ledger](crate::context::ledger) counts which faults were armed,
//! fired and had an effect. The [registry] finds the code that injects a fault.
//!
//! Each family has a module of the same name in `scenarios/src/fault/`, which defines the faults' names and valid
//! targets. The module here, or in [`mettle_plans::inject`], injects and heals them, and defines what counts as
//! an effect.

#[cfg(madsim)]
pub(crate) mod admin_calls;
mod budget;
mod client;
#[cfg(madsim)]
mod client_process;
#[cfg(madsim)]
mod disk;
mod families;
#[cfg(madsim)]
mod image;
mod named;
mod needs;
pub(crate) mod operator;
#[cfg(test)]
mod pages;
mod process;
mod registry;
#[cfg(madsim)]
mod repair;
mod shared;
mod start;
mod witness;

use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::plan::PlannedFault;
use mettle_world::trace::Kind;

use crate::context::RunContext;

/// Starts a task for each planned action.
pub(crate) fn start_all(context: &RunContext) -> Vec<tokio::task::JoinHandle<()>> {
    let start = |planned: &PlannedFault| {
        if let Some(registration) = registry::find(&planned.fault) {
            (registration.scheduling.prepare)(context, planned);
        }
        tokio::spawn(run(context.clone(), planned.clone()))
    };
    context.spec.faults.iter().map(start).collect()
}

/// Runs one planned action from its trigger until it is healed.
pub async fn run(run: RunContext, planned: PlannedFault) {
    match run.target.adapt(&run.spec, &planned) {
        Ok(adapted) => {
            // A custom workload can run an action that is not in the plan.
            (registry::of(&adapted.fault).scheduling.prepare)(&run, &adapted);
            mettle_plans::inject::schedule(&run, adapted).await;
        }
        Err(reason) => {
            run.model().not_checked(format!("the fault `{}`: {reason}", planned.fault.word()));
            skip(&run, planned.id, &reason);
        }
    }
}

/// Injects a fault and heals it, and then ends its turn.
async fn inject(
    run: RunContext,
    planned: PlannedFault,
    resolved: ResolvedTarget,
    turn: registry::Turn,
) {
    #[cfg(madsim)]
    if let Some(group) = planned.target.client() {
        return client_process::run(&run, &planned, group).await;
    }
    #[cfg(madsim)]
    let began_ns = run.environment.now_ns();
    (registry::of(&planned.fault).run)(&run, &planned, &resolved).await;
    drop(turn);
    #[cfg(madsim)]
    repair::watch(&run, &planned, &resolved.group, began_ns).await;
}

/// Adds what the actions have recorded to the outcome.
#[cfg(madsim)]
pub(crate) fn collect(run: &RunContext, outcome: &mut crate::outcome::Outcome) {
    operator::maintenance::collect(run, outcome);
}

/// Records that a fault is skipped. `reason` goes into the trace, and so into the event hash.
pub(crate) fn skip(run: &RunContext, id: u32, reason: &str) {
    run.note(Kind::Fault, format_args!("{id} is skipped: {reason}"));
    run.ledger.skip(id, reason);
}

/// Resolves the fault's target in the current cluster state, or returns the reason to skip the fault.
fn resolve(run: &RunContext, planned: &PlannedFault) -> Result<ResolvedTarget, String> {
    let kind = planned.fault.kind();
    let mut view = run.view();
    view.struck = mettle_plans::inject::start::involved(run, planned);
    if kind.targets.strikes_stopped {
        let gone = run.cluster.gone();
        view.running = view.members.iter().copied().filter(|m| !gone.contains(m)).collect();
    }
    if planned.fault.damages() {
        return budget::resolve(run, planned, view);
    }
    let resolved = view.resolve(planned.id, planned.target).ok_or_else(|| no_match(planned))?;
    needs::check(run, planned, &resolved.group)?;
    Ok(resolved)
}

fn no_match(planned: &PlannedFault) -> String {
    format!("{}: no member matches the target", planned.target)
}
