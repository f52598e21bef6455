//! The course of one planned fault: it waits for its time and trigger, finds its target, and is injected and healed.

use crate::inject::Run;
use crate::target::ResolvedTarget;

/// A run that schedules faults.
pub trait Scheduler: Run {
    /// A fault with its target and schedule.
    type Planned;
    /// What a fault holds while it is active, to exclude others.
    type Turn;

    /// Waits until a fault is due. Returns it with its actual start time, or `None` if its trigger never fires.
    fn await_start(&self, planned: Self::Planned) -> impl Future<Output = Option<Self::Planned>>;
    /// Waits until a fault that is due may start. Returns `None` if it never may.
    fn admit(&self, planned: &Self::Planned) -> impl Future<Output = Option<Self::Turn>>;
    /// Chooses the members that a fault affects, within the fault budget. Otherwise records that it is skipped.
    fn resolve(&self, planned: &Self::Planned) -> Option<ResolvedTarget>;
    /// Injects a fault, and returns when it is healed.
    fn inject(
        &self,
        planned: Self::Planned,
        resolved: ResolvedTarget,
        turn: Self::Turn,
    ) -> impl Future<Output = ()>;
}

/// Runs one planned fault from its trigger until it is healed.
pub async fn schedule<S: Scheduler>(run: &S, planned: S::Planned) {
    let Some(planned) = run.await_start(planned).await else { return };
    let Some(turn) = run.admit(&planned).await else { return };
    // `why` continues a run without its later faults.
    if run.streams().has_forked(run.now_ns()) {
        return;
    }
    let Some(resolved) = run.resolve(&planned) else { return };
    run.inject(planned, resolved, turn).await;
}
