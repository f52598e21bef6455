//! Deducts the time for which threads were held from the time limits of a run. None of this runs inside the kernel.

use std::time::Duration;

use mettle_excuses::Failure;
use mettle_excuses::table::HELD_THREAD;
use mettle_world::member::Member;

use super::errors::DISTURBED;
use super::{Run, State};
use crate::rules::NO_HANG;

impl Run {
    pub(super) fn held_since(&self, since_ns: u64) -> u64 {
        let now_ns = self.world.now_ns();
        self.world.holds(|holds| holds.held_ns(since_ns..now_ns))
    }

    /// Returns how much is left of a limit that began at `began_ns` (ns). Once only holds leave any, that is a use of
    /// their excuse.
    pub(super) fn left_ns(&self, state: &mut State, began_ns: u64, limit_ns: u64) -> u64 {
        let now_ns = self.world.now_ns();
        let end_ns = began_ns.saturating_add(limit_ns);
        if now_ns < end_ns {
            return end_ns - now_ns;
        }
        let extended_ns = end_ns + self.held_since(began_ns);
        let failure = Failure::at(Member::first(), now_ns, NO_HANG);
        let cause = (now_ns < extended_ns).then_some((Member::first(), end_ns..extended_ns));
        if state.excuses.excuse(&HELD_THREAD, cause, &failure) { extended_ns - now_ns } else { 0 }
    }

    /// Starts the limit of a client's call, and returns a function for the time that is left.
    pub(super) fn start_limit(&self, limit_ns: u64) -> impl Fn() -> Duration {
        let began_ns = self.world.now_ns();
        move || Duration::from_nanos(self.left_ns(&mut self.state(), began_ns, limit_ns))
    }

    /// Like [`Run::until`], with a limit that starts now.
    pub(super) async fn within(&self, limit_ns: u64, is_done: impl Fn(&State) -> bool) {
        let time_left = self.start_limit(limit_ns);
        while let left_ns @ 1.. = time_left().as_nanos() as u64 {
            if self.until(self.world.now_ns() + left_ns, &is_done).await
                || !self.state().findings.is_empty()
            {
                return;
            }
        }
    }

    /// Returns whether a call failed within a cluster's time to start or to recover, once holds are deducted from that.
    pub(super) fn holds_excuse(
        &self,
        state: &mut State,
        ready_ns: u64,
        failure: &Failure<'_>,
    ) -> bool {
        let periods = DISTURBED.iter().flat_map(|kind| state.impairments.periods(*kind));
        let ends = periods.map(|(_, time)| time.end).chain([ready_ns]);
        let extension = |end_ns: u64| {
            let held_ns = self.held_since(end_ns.saturating_sub(self.system.rules.recovery_ns));
            (held_ns > 0).then(|| (Member::first(), end_ns..end_ns.saturating_add(held_ns)))
        };
        let causes: Vec<_> = ends.filter_map(extension).collect();
        state.excuses.excuse(&HELD_THREAD, causes, failure)
    }
}
