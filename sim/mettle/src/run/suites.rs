//! Runs an existing test suite during the faults, which excuse its failures as they do those of a client.

use mettle_excuses::{Failure, table};
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;

use super::errors::DISTURBED;
use super::{Run, State};
use crate::rules::{NO_ERROR, SCRIPT};
use crate::script::Harness as _;

/// The shortest pause between two runs of a suite (ns).
const PAUSE_NS: u64 = SECOND / 10;
/// The most times that a suite starts during the faults. Computation takes no simulated time, so a short suite would
/// otherwise start hundreds of times.
const STARTS_MAX: u64 = 32;

/// The runs of a suite that passed before or after the faults, that passed during them, and whose failure one excused.
pub(crate) const SUITE_RUNS: [&str; 3] =
    ["suite passed without faults", "suite passed", "suite excused"];

/// The indexes of [`SUITE_RUNS`].
#[derive(Clone, Copy)]
pub(super) enum SuiteRun {
    Undisturbed,
    Passed,
    Excused,
}

impl State {
    pub(super) fn count_suite(&mut self, run: SuiteRun) {
        *self.counters.entry(SUITE_RUNS[run as usize].to_owned()).or_default() += 1;
    }
}

impl Run {
    /// Repeats a suite until the faults are healed.
    pub(super) async fn run_suite(self, script: usize) {
        self.begin_script(script);
        while !self.time_is_up() && self.state().findings.is_empty() {
            let began_ns = self.world.now_ns();
            let result = self.run_once(script, self.last_moment_ns()).await;
            if !self.state().findings.is_empty() {
                return;
            }
            let failure = Failure::new(0_u64, began_ns..=self.world.now_ns(), NO_ERROR);
            if result == Some(Ok(())) {
                let mut state = self.state();
                state.count_check(SCRIPT);
                state.count_suite(SuiteRun::Passed);
            } else if self.fault_excuses(&mut self.state(), &failure) {
                self.state().count_suite(SuiteRun::Excused);
            } else {
                let error =
                    result.and_then(Result::err).unwrap_or_else(|| "it did not end".to_owned());
                let why = self.why_unexplained(&self.state());
                return self.fail_script(script, &format!("{why}: {error}"));
            }
            let next_ns = began_ns + self.plan.duration_ns / STARTS_MAX;
            self.until(next_ns.max(self.world.now_ns() + PAUSE_NS), |_| false).await;
        }
        self.leave_script(script);
    }

    fn fault_excuses(&self, state: &mut State, failure: &Failure<'_>) -> bool {
        let causes: Vec<(Member, _)> =
            DISTURBED.iter().flat_map(|kind| state.impairments.periods(*kind)).collect();
        state.excuses.excuse(&table::RECOVERING_CLUSTER, causes, failure)
            || self.disks_excuse(state, failure)
            || self.holds_excuse(state, 0, failure)
    }
}
