//! The start times of an open-loop client's operations, either random or from a recorded workload.

use mettle_scenarios::tape::Tape;

use crate::host::ClientNumber;
use crate::stream::Stream;

/// The schedule of one client.
pub(super) enum Starts {
    /// Random start times. The first free lane takes each operation.
    Drawn {
        /// The random stream for the intervals.
        stream: Box<Stream>,
        /// Mean interval between starts (ns).
        gap_ns: u64,
        /// Time of the previous start (ns).
        last_ns: u64,
    },
    /// Times and lanes from a recorded workload.
    Taped(std::vec::IntoIter<Start>),
}

/// One scheduled operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Start {
    /// Start time (ns).
    pub(super) at_ns: u64,
    /// The lane that runs it.
    pub(super) taker: Taker,
}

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

impl Starts {
    /// Returns a client's schedule from a recorded workload.
    pub(super) fn taped(tape: &Tape, client: ClientNumber) -> Starts {
        let client = client.get();
        let steps = tape.steps.iter().filter(|step| step.name.client == client);
        let called =
            steps.map(|step| Start { at_ns: step.at_ns, taker: Taker::Lane(step.name.lane) });
        let skipped = tape.skipped.iter().filter(|start| start.client == client);
        let skipped = skipped.map(|start| Start { at_ns: start.at_ns, taker: Taker::Skipped });
        let mut starts: Vec<Start> = called.chain(skipped).collect();
        // Simultaneous starts took the free lanes in ascending order, and the rest were skipped.
        starts.sort_unstable();
        Starts::Taped(starts.into_iter())
    }
}

impl Iterator for Starts {
    type Item = Start;

    fn next(&mut self) -> Option<Start> {
        match self {
            Starts::Drawn { stream, gap_ns, last_ns } => {
                *last_ns += stream.below(2 * *gap_ns + 1);
                Some(Start { at_ns: *last_ns, taker: Taker::FirstFree })
            }
            Starts::Taped(starts) => starts.next(),
        }
    }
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
        let starts = Starts::taped(&tape, ClientNumber::traffic(1));
        let starts: Vec<_> = starts.map(|start| (start.at_ns, start.taker)).collect();
        let lane = Taker::Lane;
        assert_eq!(starts, [(5, lane(2)), (9, lane(0)), (9, lane(1)), (9, Taker::Skipped)]);
    }
}
