//! Operator-enabled corruption checks: at startup, periodically, and after compactions.
//!
//! Only every 64th entry has a state digest, so the [digest audit](super::digest_audit) needs write load to advance. A
//! check also works on an idle cluster: the member proposes no-op *filler* entries up to the next index with a digest,
//! then publishes that digest for the audit to compare.
//!
//! The first filler is proposed alone. Once it is applied the member has caught up, so its peers still remember the
//! digests that follow.
//!
//! # Source
//! etcd `etcdserver/corrupt.go`: the three triggers, and that only the leader runs the last two.

use std::time::Duration;

use crate::command::DigestReport;
use crate::consensus::types::Index;
use crate::limits::CorruptionChecks;
use crate::mvcc::DIGEST_EVERY;

/// The member's status at a tick, as input to the check.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CheckInput {
    pub(crate) leads: bool,
    /// Whether there is a leader and at least one other voter to compare with.
    pub(crate) can_compare: bool,
    pub(crate) applied: Index,
    /// The revision of the last compaction.
    pub(crate) compacted: i64,
    /// The latest state digest and its log index.
    pub(crate) newest: Option<(Index, u64)>,
}

/// What the member must propose next for a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// This number of no-op filler entries.
    Fill(u64),
    /// The state digest at this index.
    Publish(Index, u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Idle,
    /// Waiting for the first filler to be applied.
    Begun,
    /// Waiting for a digest at this index or later.
    Filling(Index),
    /// Waiting for the published digest to be applied.
    Published,
}

/// Schedules corruption checks and tracks the one in progress.
pub(crate) struct Checks {
    stage: Stage,
    /// Ticks since startup.
    ticks: u64,
    periodic_ticks: Option<u64>,
    compaction_ticks: Option<u64>,
    /// The last compaction revision for which this member started a check.
    compacted: i64,
    /// The tick at which the current step is retried, since proposals can be lost.
    again_at: u64,
    retry_ticks: u64,
}

impl Checks {
    /// Creates the scheduler. One tick lasts `heartbeat`; a step without effect is retried after `retry_ticks`.
    pub(crate) fn new(asked: CorruptionChecks, heartbeat: Duration, retry_ticks: u32) -> Checks {
        let ticks = |time: Duration| (time.as_nanos().div_ceil(heartbeat.as_nanos()) as u64).max(1);
        Checks {
            stage: if asked.at_start { Stage::Begun } else { Stage::Idle },
            ticks: 0,
            periodic_ticks: asked.every.map(ticks),
            compaction_ticks: asked.after_compaction.map(ticks),
            compacted: -1,
            again_at: 0,
            retry_ticks: retry_ticks.into(),
        }
    }

    /// Advances by one heartbeat interval, and returns what to propose, if anything.
    pub(crate) fn tick(&mut self, input: CheckInput) -> Option<Step> {
        self.ticks += 1;
        if !input.can_compare {
            return None;
        }
        if input.leads && self.stage == Stage::Idle {
            self.begin_if_due(input.compacted);
        }
        if let Stage::Filling(least) = self.stage
            && input.newest.is_some_and(|(index, _)| index >= least)
        {
            self.enter(Stage::Published);
        }
        if self.ticks < self.again_at {
            return None;
        }
        self.again_at = self.ticks + self.retry_ticks;
        match (self.stage, input.newest) {
            (Stage::Idle, _) => None,
            (Stage::Begun, _) => Some(Step::Fill(1)),
            (Stage::Published, Some((index, digest))) => Some(Step::Publish(index, digest)),
            // `Published` needs fillers too if there is no digest, as after installing a snapshot.
            (Stage::Filling(_) | Stage::Published, _) => {
                Some(Step::Fill(DIGEST_EVERY - input.applied % DIGEST_EVERY))
            }
        }
    }

    /// Handles this process's own report, applied in a batch ending at `applied`. Returns whether the check is done.
    pub(crate) fn on_own_statement(&mut self, said: DigestReport, applied: Index) -> bool {
        let is_done = self.stage == Stage::Published && !said.is_filler();
        if is_done {
            self.enter(Stage::Idle);
        } else if self.stage == Stage::Begun {
            self.enter(Stage::Filling(applied));
        }
        is_done
    }

    fn begin_if_due(&mut self, compacted: i64) {
        let is_now = |every: Option<u64>| every.is_some_and(|n| self.ticks.is_multiple_of(n));
        if is_now(self.periodic_ticks)
            || is_now(self.compaction_ticks) && compacted > self.compacted
        {
            self.compacted = compacted;
            self.enter(Stage::Begun);
        }
    }

    fn enter(&mut self, stage: Stage) {
        (self.stage, self.again_at) = (stage, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TICK: Duration = Duration::from_millis(100);
    const LEADER: CheckInput = CheckInput {
        leads: true,
        can_compare: true,
        applied: 70,
        compacted: -1,
        newest: Some((64, 7)),
    };

    /// Returns the ticks, counted from 1, at which the check proposes something.
    fn busy(checks: &mut Checks, input: CheckInput, ticks: u64) -> Vec<u64> {
        (1..=ticks).filter(|_| checks.tick(input).is_some()).collect()
    }

    #[test]
    fn a_check_fills_the_log_and_publishes_a_new_digest() {
        let asked = CorruptionChecks { at_start: true, ..CorruptionChecks::default() };
        let (mut checks, follower) =
            (Checks::new(asked, TICK, 10), CheckInput { leads: false, ..LEADER });
        assert_eq!(checks.tick(CheckInput { can_compare: false, ..follower }), None);
        assert_eq!(checks.tick(follower), Some(Step::Fill(1)));
        assert!(!checks.on_own_statement(DigestReport::filler(1), 70));
        assert_eq!(
            checks.tick(follower),
            Some(Step::Fill(58)),
            "the digest of entry 64 is too old"
        );
        assert_eq!(busy(&mut checks, follower, 25), [10, 20], "lost fillers are retried");
        let filled = CheckInput { applied: 128, newest: Some((128, 9)), ..follower };
        assert_eq!(checks.tick(filled), Some(Step::Publish(128, 9)));
        assert!(!checks.on_own_statement(DigestReport::filler(1), 129));
        assert!(checks.on_own_statement(DigestReport::after(1, 128, 9), 130));
        assert_eq!(busy(&mut checks, filled, 100), [0; 0]);
    }

    #[test]
    fn only_the_leader_runs_periodic_checks() {
        let asked = CorruptionChecks { every: Some(30 * TICK), ..CorruptionChecks::default() };
        let mut checks = Checks::new(asked, TICK, 100);
        assert_eq!(busy(&mut checks, CheckInput { leads: false, ..LEADER }, 60), [0; 0]);
        assert_eq!(busy(&mut checks, LEADER, 60), [30]);
    }

    #[test]
    fn each_compaction_is_checked_once() {
        let asked =
            CorruptionChecks { after_compaction: Some(TICK), ..CorruptionChecks::default() };
        let mut checks = Checks::new(asked, TICK, 100);
        assert_eq!(busy(&mut checks, LEADER, 50), [0; 0]);
        for compacted in [5, 9] {
            assert_eq!(busy(&mut checks, CheckInput { compacted, ..LEADER }, 50), [1]);
            checks.enter(Stage::Idle);
            assert_eq!(busy(&mut checks, CheckInput { compacted, ..LEADER }, 50), [0; 0]);
        }
    }

    #[test]
    fn without_a_flag_nothing_is_proposed() {
        let mut checks = Checks::new(CorruptionChecks::default(), TICK, 10);
        assert_eq!(busy(&mut checks, CheckInput { compacted: 5, ..LEADER }, 1000), [0; 0]);
    }
}
