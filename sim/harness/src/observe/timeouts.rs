//! Checks that election timeouts are randomized (Raft paper, section 5.2), since equal timeouts cause split votes.
//!
//! Other mechanisms hide equal timeouts from clients, so the drawn values themselves are checked.

use mettle_scenarios::checks;

use super::check::{Check, Context, Event};
use super::durable::MaybeViolation;
use crate::member::Member;
use mettle_server::probe::Fact;

/// A correct server fails the check in at most one of this many runs. Only the first draws of a run count, so the rate
/// does not grow with the length of the run.
const ODDS: u64 = 10_000_000_000;

/// The state of the check over the timeouts drawn so far.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Timeouts {
    /// No timeout has been drawn.
    #[default]
    NoDraws,
    /// All timeouts so far equalled `ticks`. With proper randomization, that has a probability of 1 in `odds`.
    Equal { ticks: u32, draws: u32, odds: u64 },
    /// The check is decided: two draws differed, or a violation was reported.
    Decided,
}

impl Timeouts {
    /// Checks a drawn timeout `ticks`, which must be uniform in `timeout_ticks..2 * timeout_ticks`.
    pub(super) fn drawn(
        &mut self,
        member: Member,
        ticks: u32,
        timeout_ticks: u32,
    ) -> MaybeViolation {
        if ticks < timeout_ticks || ticks - timeout_ticks >= timeout_ticks {
            let reason = format!(
                "{member} drew an election timeout of {ticks} ticks, expected at least {timeout_ticks} and less \
                 than twice that"
            );
            return Some((checks::TIMEOUTS_IN_RANGE, reason));
        }
        let (draws, odds) = match *self {
            Timeouts::NoDraws => (1, 1),
            Timeouts::Equal { ticks: first, draws, odds } if first == ticks => {
                (draws + 1, odds.saturating_mul(u64::from(timeout_ticks)))
            }
            Timeouts::Equal { .. } | Timeouts::Decided => {
                *self = Timeouts::Decided;
                return None;
            }
        };
        if odds < ODDS {
            *self = Timeouts::Equal { ticks, draws, odds };
            return None;
        }
        *self = Timeouts::Decided;
        Some((
            checks::TIMEOUTS_DIFFER,
            format!(
                "election timeouts are not randomized: the first {draws} were all {ticks} ticks"
            ),
        ))
    }
}

impl Check for Timeouts {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let Event::Fact(Fact::Waits { ticks, timeout_ticks }) = event else { return None };
        self.drawn(at.member, ticks, timeout_ticks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn broken(draws: &[u32], timeout_ticks: u32) -> Vec<&'static str> {
        let mut timeouts = Timeouts::default();
        let draw = |ticks: &u32| timeouts.drawn(Member::new(1), *ticks, timeout_ticks);
        draws.iter().filter_map(draw).map(|(rule, _)| rule).collect()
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
