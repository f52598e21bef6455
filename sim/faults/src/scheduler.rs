//! The course of one planned fault: it waits for its time and trigger, finds its target, and is injected and healed.

use mettle_plans::inject::start::{Events, due};
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::plan::PlannedFault;

/// A run that schedules faults.
pub trait Scheduler: Events {
    /// What a fault holds while it is active, to exclude others.
    type Turn;

    /// Records that a fault's trigger never fired.
    fn missed(&self, _planned: &PlannedFault) {}
    /// Waits until a fault that is due may start. Returns `None` if it never may.
    fn admit(&self, planned: &PlannedFault) -> impl Future<Output = Option<Self::Turn>>;
    /// Chooses the members that a fault affects, within the fault budget. Otherwise records that it is skipped.
    fn resolve(&self, planned: &PlannedFault) -> Option<ResolvedTarget>;
    /// Injects a fault, and returns when it is healed.
    fn inject(
        &self,
        planned: PlannedFault,
        resolved: ResolvedTarget,
        turn: Self::Turn,
    ) -> impl Future<Output = ()>;
}

/// Runs one planned fault from its trigger until it is healed.
pub async fn schedule(run: &impl Scheduler, planned: PlannedFault) {
    let Some(planned) = begin(run, planned).await else { return };
    let Some(turn) = run.admit(&planned).await else { return };
    // `why` continues a run without its later faults.
    if run.streams().has_forked(run.now_ns()) {
        return;
    }
    let Some(resolved) = run.resolve(&planned) else { return };
    run.inject(planned, resolved, turn).await;
}

/// Waits until a fault is due. Returns it with its actual start time, or `None` if its trigger never fires.
pub async fn begin(run: &impl Scheduler, planned: PlannedFault) -> Option<PlannedFault> {
    let Some(at_ns) = due(run, &planned).await else {
        run.missed(&planned);
        return None;
    };
    Some(PlannedFault { at_ns, ..planned })
}
