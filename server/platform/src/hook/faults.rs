//! The points at which the simulator changes a member from within: stalled tasks, lower thresholds and altered state.
//!
//! The server calls these only in the simulated build.

use std::future::poll_fn;
use std::sync::OnceLock;
use std::task::ready;

use super::HOOK;

/// A part of the replicated state that the simulator can alter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatePart {
    /// The table of applied proposals. It gains a member with the id [`ALTERED_ID`].
    Proposals,
    /// The leases. They gain one with the id [`ALTERED_ID`].
    Leases,
}

/// The id that an altered state gains.
pub const ALTERED_ID: u32 = 0x0a17_e2ed;

/// Returns the part of its state that the calling member must alter now, if any.
pub fn alteration() -> Option<StatePart> {
    HOOK.get()?.alteration()
}

/// Returns a future that completes when the simulator releases the calling task, if it holds the window `probe`.
pub fn held(probe: &'static str) -> Option<crate::future::BoxFuture<'static, ()>> {
    HOOK.get()?.stall(probe)
}

/// Wraps the task named `task`, so that the simulator can stall it whenever it is about to run.
pub fn stallable<T>(task: &'static str, work: impl Future<Output = T>) -> impl Future<Output = T> {
    let (mut work, mut stall) = (Box::pin(work), None);
    poll_fn(move |cx| {
        if stall.is_none() {
            stall = HOOK.get().and_then(|hook| hook.stall(task));
        }
        if let Some(wait) = &mut stall {
            ready!(wait.as_mut().poll(cx));
            stall = None;
        }
        work.as_mut().poll(cx)
    })
}

/// Returns the value of a threshold in this run: `default`, or a small multiple of `least`. `drawn` caches it.
pub fn threshold<T: Copy + Ord + TryFrom<u64>>(
    drawn: &OnceLock<Option<u64>>,
    name: &'static str,
    least: u64,
    default: T,
) -> T {
    let factor = drawn.get_or_init(|| HOOK.get()?.threshold_factor(name));
    let lowered = factor.and_then(|factor| T::try_from(factor * least).ok());
    lowered.map_or(default, |lowered| lowered.min(default))
}
