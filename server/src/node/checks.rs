//! Checks for corruption that an operator has asked for: at the start, from time to time, and after compactions.
//!
//! The [`audit`](super::audit) compares states while entries come, since only every 64th entry has a digest. A *check* does
//! not wait for entries. The member fills the log with *fillers*, which change nothing, up to the next entry with a digest.
//! It then says that digest, and the audit does the rest.
//!
//! The first filler goes alone. When that filler is applied, the member has caught up, and the others still remember the
//! digests that follow.
//!
//! # Source
//! etcd `etcdserver/corrupt.go`: the three occasions, and that the leader makes the last two checks.

use std::time::Duration;

use crate::command::Statement;
use crate::consensus::types::Index;
use crate::limits::CorruptionChecks;
use crate::mvcc::DIGEST_EVERY;

/// What a member knows at a tick.
#[derive(Clone, Copy, Debug)]
pub(super) struct Standing {
    pub(super) leads: bool,
    /// Somebody leads, and another member can compare.
    pub(super) can_compare: bool,
    pub(super) applied: Index,
    /// The revision of the last compaction.
    pub(super) compacted: i64,
    /// The last entry that has a digest, and that digest.
    pub(super) newest: Option<(Index, u64)>,
}

/// What a member is to propose for a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// So many fillers.
    Fill(u64),
    /// This digest after this entry.
    Say(Index, u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Idle,
    /// The first filler is not applied yet.
    Begun,
    /// A digest of this entry, or of a later one, is needed.
    Filling(Index),
    /// The digest is said, and not applied yet.
    Said,
}

/// See the head of the file.
pub(super) struct Checks {
    stage: Stage,
    /// Ticks since the start.
    ticks: u64,
    periodic_ticks: Option<u64>,
    compaction_ticks: Option<u64>,
    /// The last compaction for which this member has begun a check.
    compacted: i64,
    /// Proposals may get lost: the step is repeated at this tick.
    again_at: u64,
    retry_ticks: u64,
}

impl Checks {
    /// A tick takes `heartbeat`. A step that has no effect is repeated after `retry_ticks`.
    pub(super) fn new(asked: CorruptionChecks, heartbeat: Duration, retry_ticks: u32) -> Checks {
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

    /// A heartbeat interval has passed.
    pub(super) fn tick(&mut self, standing: Standing) -> Option<Step> {
        self.ticks += 1;
        if !standing.can_compare {
            return None;
        }
        if standing.leads && self.stage == Stage::Idle {
            self.begin_if_due(standing.compacted);
        }
        if let Stage::Filling(least) = self.stage
            && standing.newest.is_some_and(|(index, _)| index >= least)
        {
            self.enter(Stage::Said);
        }
        if self.ticks < self.again_at {
            return None;
        }
        self.again_at = self.ticks + self.retry_ticks;
        match (self.stage, standing.newest) {
            (Stage::Idle, _) => None,
            (Stage::Begun, _) => Some(Step::Fill(1)),
            (Stage::Said, Some((index, digest))) => Some(Step::Say(index, digest)),
            // A state that came as a snapshot has no digests.
            (Stage::Filling(_) | Stage::Said, _) => {
                Some(Step::Fill(DIGEST_EVERY - standing.applied % DIGEST_EVERY))
            }
        }
    }

    /// A statement of this process was applied, with the entries up to `applied`. True when that ends a check.
    pub(super) fn hear_own(&mut self, said: Statement, applied: Index) -> bool {
        let is_done = self.stage == Stage::Said && !said.is_filler();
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
    const LEADER: Standing = Standing {
        leads: true,
        can_compare: true,
        applied: 70,
        compacted: -1,
        newest: Some((64, 7)),
    };

    /// The ticks, counted from 1, at which something is proposed.
    fn busy(checks: &mut Checks, standing: Standing, ticks: u64) -> Vec<u64> {
        (1..=ticks).filter(|_| checks.tick(standing).is_some()).collect()
    }

    #[test]
    fn a_check_fills_the_log_and_says_a_new_digest() {
        let asked = CorruptionChecks { at_start: true, ..CorruptionChecks::default() };
        let (mut checks, follower) =
            (Checks::new(asked, TICK, 10), Standing { leads: false, ..LEADER });
        assert_eq!(checks.tick(Standing { can_compare: false, ..follower }), None);
        assert_eq!(checks.tick(follower), Some(Step::Fill(1)));
        assert!(!checks.hear_own(Statement::filler(1), 70));
        assert_eq!(
            checks.tick(follower),
            Some(Step::Fill(58)),
            "the digest of entry 64 is too old"
        );
        assert_eq!(busy(&mut checks, follower, 25), [10, 20], "fillers may get lost");
        let filled = Standing { applied: 128, newest: Some((128, 9)), ..follower };
        assert_eq!(checks.tick(filled), Some(Step::Say(128, 9)));
        assert!(!checks.hear_own(Statement::filler(1), 129));
        assert!(checks.hear_own(Statement::after(1, 128, 9), 130));
        assert_eq!(busy(&mut checks, filled, 100), [0; 0]);
    }

    #[test]
    fn only_a_leader_checks_from_time_to_time() {
        let asked = CorruptionChecks { every: Some(30 * TICK), ..CorruptionChecks::default() };
        let mut checks = Checks::new(asked, TICK, 100);
        assert_eq!(busy(&mut checks, Standing { leads: false, ..LEADER }, 60), [0; 0]);
        assert_eq!(busy(&mut checks, LEADER, 60), [30]);
    }

    #[test]
    fn each_compaction_is_checked_once() {
        let asked =
            CorruptionChecks { after_compaction: Some(TICK), ..CorruptionChecks::default() };
        let mut checks = Checks::new(asked, TICK, 100);
        assert_eq!(busy(&mut checks, LEADER, 50), [0; 0]);
        for compacted in [5, 9] {
            assert_eq!(busy(&mut checks, Standing { compacted, ..LEADER }, 50), [1]);
            checks.enter(Stage::Idle);
            assert_eq!(busy(&mut checks, Standing { compacted, ..LEADER }, 50), [0; 0]);
        }
    }

    #[test]
    fn without_a_flag_nothing_is_proposed() {
        let mut checks = Checks::new(CorruptionChecks::default(), TICK, 10);
        assert_eq!(busy(&mut checks, Standing { compacted: 5, ..LEADER }, 1000), [0; 0]);
    }
}
