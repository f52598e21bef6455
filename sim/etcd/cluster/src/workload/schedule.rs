//! The start times of an open-loop client's operations, either random or from a recorded workload.

use mettle_scenarios::tape::Tape;
use mettle_world::host::ClientNumber;
use mettle_world::stream::Stream;

/// The start time (ns) of a scheduled operation, and the lane that runs it.
pub(super) type Start = (u64, Taker);

/// The lane (one of a client's concurrent request sequences) that runs a scheduled operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Taker {
    /// A specific lane.
    Lane(u16),
    /// None: the operation was skipped in the recording, because no lane was free.
    Skipped,
    /// The first lane that is free.
    FirstFree,
}

/// Returns a client's schedule from a recorded workload.
pub(super) fn recorded(tape: &Tape, client: ClientNumber) -> Vec<Start> {
    let steps = tape.steps.iter().filter(|step| step.name.client == client.get());
    let mut starts: Vec<_> = steps.map(|step| (step.at_ns, Taker::Lane(step.name.lane))).collect();
    let skipped = tape.skipped.iter().filter(|start| start.client == client.get());
    starts.extend(skipped.map(|start| (start.at_ns, Taker::Skipped)));
    // Simultaneous starts took the free lanes in ascending order, and the rest were skipped.
    starts.sort_unstable();
    starts
}

/// Returns random starts from `at_ns` on, with a mean interval of `gap_ns`.
pub(super) fn drawn(mut gaps: Stream, gap_ns: u64, mut at_ns: u64) -> impl Iterator<Item = Start> {
    std::iter::repeat_with(move || {
        at_ns += gaps.below(2 * gap_ns + 1);
        (at_ns, Taker::FirstFree)
    })
}

#[cfg(test)]
mod tests {
    use mettle_scenarios::tape::{SkippedStart, Step};

    use super::*;

    #[test]
    fn recorded_starts_are_in_time_order() {
        let step = |client, lane, at_ns: u64| -> Step {
            let name = format!("{client}l{lane}.1");
            let step = serde_json::json!({
                "name": name, "member": 1, "at_ns": at_ns, "deadline_ns": 1, "op": "put", "request": {}
            });
            serde_json::from_value(step).unwrap()
        };
        let steps = vec![step(1, 1, 9), step(2, 0, 1), step(1, 0, 9), step(1, 2, 5)];
        let skipped = vec![SkippedStart { client: 1, at_ns: 9 }];
        let tape = Tape { steps, skipped, ..Tape::default() };
        let starts = recorded(&tape, ClientNumber::traffic(1));
        let lane = Taker::Lane;
        assert_eq!(starts, [(5, lane(2)), (9, lane(0)), (9, lane(1)), (9, Taker::Skipped)]);
    }
}
