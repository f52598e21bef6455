//! When the operations of an open loop start: at drawn times, or at those of a tape.

use mettle_scenarios::tape::Tape;

use crate::host::ClientNumber;
use crate::stream::Stream;

/// The starts of one client.
pub(super) enum Starts {
    /// Times are drawn, and whoever is free takes the operation.
    Drawn {
        /// Where from.
        stream: Box<Stream>,
        /// The mean distance (ns).
        gap_ns: u64,
        /// The last start (ns).
        last_ns: u64,
    },
    /// Times and lanes stand on a tape.
    Taped(std::vec::IntoIter<Start>),
}

/// One start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Start {
    /// When (ns).
    pub(super) at_ns: u64,
    /// Who has to call.
    pub(super) taker: Taker,
}

/// Who calls the operation of a start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Taker {
    /// This lane.
    Lane(u16),
    /// Nobody: no lane was free.
    Nobody,
    /// The first lane that is free.
    WhoeverIsFree,
}

impl Starts {
    /// The starts of a client on a tape.
    pub(super) fn taped(tape: &Tape, client: ClientNumber) -> Starts {
        let client = client.get();
        let steps = tape.steps.iter().filter(|step| step.name.client == client);
        let called =
            steps.map(|step| Start { at_ns: step.at_ns, taker: Taker::Lane(step.name.lane) });
        let skipped = tape.skipped.iter().filter(|start| start.client == client);
        let skipped = skipped.map(|start| Start { at_ns: start.at_ns, taker: Taker::Nobody });
        let mut starts: Vec<Start> = called.chain(skipped).collect();
        // Several at one time took the free lanes in their order, until there was none.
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
                Some(Start { at_ns: *last_ns, taker: Taker::WhoeverIsFree })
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
    fn starts_of_a_tape_come_in_the_order_of_time() {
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
        assert_eq!(starts, [(5, lane(2)), (9, lane(0)), (9, lane(1)), (9, Taker::Nobody)]);
    }
}
