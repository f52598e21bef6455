//! Checks that election timeouts are randomized (Raft paper, section 5.2), since equal timeouts cause split votes.
//!
//! Other mechanisms hide equal timeouts from clients, so the drawn values themselves are checked.

use mettle_platform::hook::Fact;
use mettle_scenarios::checks;

use crate::check::{Check, Context, Event, register};
use crate::violation::{MaybeViolation, report_if};

/// A correct server fails the check in at most one of this many runs. Only the first draws of a run count, so the rate
/// does not grow with the length of the run.
const ODDS: u64 = 10_000_000_000;

/// The timeouts drawn so far. Each must be uniform in `timeout_ticks..2 * timeout_ticks`.
#[derive(Debug, Default)]
struct Timeouts {
    first: Option<u32>,
    draws: u32,
    /// With proper randomization, all draws equal the first with a probability of 1 in this many.
    odds: u64,
    /// Whether two draws differed, or equal draws were reported.
    is_decided: bool,
}

register!(Timeouts, Run, rank = 200);

impl Check for Timeouts {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let Event::Fact(Fact::TimeoutDrawn { ticks, timeout_ticks }) = event else { return None };
        let member = at.member;
        at.cases.add(checks::TIMEOUTS_DIFFER, at.in_epoch);
        at.cases.add(checks::TIMEOUTS_IN_RANGE, at.in_epoch);
        if ticks < timeout_ticks || ticks - timeout_ticks >= timeout_ticks {
            let reason = format!(
                "{member} drew an election timeout of {ticks} ticks, expected at least {timeout_ticks} and less \
                 than twice that"
            );
            return Some((checks::TIMEOUTS_IN_RANGE, reason));
        }
        self.is_decided |= *self.first.get_or_insert(ticks) != ticks;
        if self.is_decided {
            return None;
        }
        self.draws += 1;
        let draws = self.draws;
        self.odds = if draws == 1 { 1 } else { self.odds.saturating_mul(timeout_ticks.into()) };
        self.is_decided = self.odds >= ODDS;
        report_if(self.is_decided, checks::TIMEOUTS_DIFFER, || {
            format!(
                "election timeouts are not randomized: the first {draws} were all {ticks} ticks"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Fixture;

    fn broken(draws: &[u32], timeout_ticks: u32) -> Vec<&'static str> {
        let draw = |&ticks| Event::Fact(Fact::TimeoutDrawn { ticks, timeout_ticks });
        Fixture::of::<Timeouts>().check(draws.iter().map(draw))
    }

    #[test]
    fn equal_draws_are_found_once_chance_cannot_explain_them() {
        assert!(broken(&[12; 10], 10).is_empty());
        assert_eq!(broken(&[12; 11], 10), [checks::TIMEOUTS_DIFFER]);
        assert_eq!(broken(&[12; 99], 10), [checks::TIMEOUTS_DIFFER], "reported only once");
        assert!(broken(&[5; 15], 5).is_empty(), "fewer values need more draws");
        assert_eq!(broken(&[5; 16], 5), [checks::TIMEOUTS_DIFFER]);
    }

    #[test]
    fn one_other_draw_settles_the_run() {
        let mut draws = [12; 99];
        draws[3] = 13;
        assert!(broken(&draws, 10).is_empty());
    }

    #[test]
    fn a_draw_lies_between_one_timeout_and_two() {
        assert!(broken(&[10, 19], 10).is_empty());
        assert_eq!(broken(&[9, 20], 10), [checks::TIMEOUTS_IN_RANGE; 2]);
    }
}
