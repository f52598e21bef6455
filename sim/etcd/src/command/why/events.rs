//! Lists the events around a point in time, in the format of `replay --from --to`.

use mettle_checker::display::fitted;
use mettle_scenarios::Plan;

use crate::error::HarnessError;
use crate::parent::{self, Program, RunJob};
use mettle_world::trace::{InspectOptions, Topic, Window};

/// Length of the window on each side of the point in time (ns).
const REACH_NS: u64 = 250_000_000;

/// Number of events shown before and after the point in time.
const SHOWN: [usize; 2] = [7, 2];

/// Maximum line length, in characters.
const WIDTH: usize = 100;

/// Reruns the plan and returns the events just before and just after `at_ns`.
pub(super) fn events(
    plan: &Plan,
    at_ns: u64,
    program: Program,
) -> Result<[Vec<String>; 2], HarnessError> {
    let list = Window {
        from_ns: at_ns.saturating_sub(REACH_NS),
        to_ns: at_ns + REACH_NS,
        member: None,
        only: vec![Topic::Raft, Topic::Rpc, Topic::Fault, Topic::Proc],
    };
    let look = InspectOptions { list: Some(list), ..InspectOptions::default() };
    let mut job = RunJob::by(program, plan.clone());
    job.look = Some(look.argument());
    Ok(nearest(&parent::listed(&job)?, at_ns))
}

fn nearest(listing: &str, at_ns: u64) -> [Vec<String>; 2] {
    let timed = listing.lines().filter_map(|line| {
        let seconds: f64 = line.split_whitespace().next()?.parse().ok()?;
        Some((seconds * 1e9 <= at_ns as f64, fitted(line, WIDTH)))
    });
    let (before, after): (Vec<_>, Vec<_>) = timed.partition(|(is_before, _)| *is_before);
    let lines = |timed: Vec<(bool, String)>| timed.into_iter().map(|(_, line)| line);
    let first = before.len().saturating_sub(SHOWN[0]);
    [lines(before).skip(first).collect(), lines(after).take(SHOWN[1]).collect()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_events_are_split_at_the_instant() {
        let line = |at: u64| format!("  {at}.000000 m1  raft  commits {at}\n");
        let listing = "a warning\n".to_owned() + &(1..=20).map(line).collect::<String>();
        let [before, after] = nearest(&listing, 12_000_000_000);
        assert_eq!((before.len(), after.len()), (SHOWN[0], SHOWN[1]));
        assert!(before[6].ends_with("commits 12") && after[0].ends_with("commits 13"));
        assert_eq!(fitted(&"ü".repeat(WIDTH + 5), WIDTH).chars().count(), WIDTH);
    }
}
