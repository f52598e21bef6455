//! Election timeouts are drawn by chance (Raft, section 5.2): members that wait equally long split their votes.
//!
//! Other defences hide equal timeouts from clients, so the draws themselves are judged.

use mettle_scenarios::checks;

use super::durable::Broken;
use crate::member::Member;

/// Fair draws break the rule in one of so many runs at most. Only the first draws of a run count, so a long
/// run has no more chances than a short one.
const ODDS: u64 = 10_000_000_000;

/// What is known of the draws of a run.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Timeouts {
    /// Nobody has drawn.
    #[default]
    Unheard,
    /// All draws came to `ticks`. Fair draws do so in one of `odds` runs.
    Equal { ticks: u32, draws: u32, odds: u64 },
    /// Two draws differed, or the rule is broken already.
    Judged,
}

impl Timeouts {
    /// A member drew `ticks`, one of `timeout_ticks` equally likely values.
    pub(super) fn drawn(&mut self, member: Member, ticks: u32, timeout_ticks: u32) -> Broken {
        if ticks < timeout_ticks || ticks - timeout_ticks >= timeout_ticks {
            let reason = format!(
                "{member} waits {ticks} ticks for a leader, and the election timeout is {timeout_ticks}"
            );
            return Some((checks::TIMEOUTS_IN_RANGE, reason));
        }
        let (draws, odds) = match *self {
            Timeouts::Unheard => (1, 1),
            Timeouts::Equal { ticks: first, draws, odds } if first == ticks => {
                (draws + 1, odds.saturating_mul(u64::from(timeout_ticks)))
            }
            Timeouts::Equal { .. } | Timeouts::Judged => {
                *self = Timeouts::Judged;
                return None;
            }
        };
        if odds < ODDS {
            *self = Timeouts::Equal { ticks, draws, odds };
            return None;
        }
        *self = Timeouts::Judged;
        Some((
            checks::TIMEOUTS_DIFFER,
            format!("members drew {draws} timeouts, each of {ticks} ticks"),
        ))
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
        assert_eq!(broken(&[12; 99], 10), [checks::TIMEOUTS_DIFFER], "the rule is broken once");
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
