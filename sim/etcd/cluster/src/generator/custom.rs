//! Takes a client's operations from a custom workload supplied by a test.

use std::fmt;

use mettle_checker::history::Response;
use mettle_scenarios::settings::Traffic;
use mettle_scenarios::tape::StepPurpose;
use mettle_world::stream::Streams;

use super::{CallTimeout, LaneNumber, Operation, When};
use crate::generator::{Turn, Workload};

/// Adapts a custom [`Workload`] to one sequential client process (a lane).
pub struct Own {
    workload: Box<dyn Workload>,
    streams: Streams,
    lane: LaneNumber,
    ordinal: u64,
    pace_ns: u64,
    deadline_ns: u64,
}

impl Own {
    /// Creates the adapter for `lane`.
    pub fn new(
        workload: Box<dyn Workload>,
        streams: Streams,
        lane: LaneNumber,
        traffic: &Traffic,
    ) -> Own {
        let Traffic { pace_ns, deadline_ns, .. } = *traffic;
        Own { workload, streams, lane, ordinal: 0, pace_ns, deadline_ns }
    }

    /// Returns the workload's next operation, with a random pause before it.
    pub(super) fn next_operation(&mut self) -> Operation {
        self.ordinal += 1;
        let name = self.lane.step(self.ordinal);
        let mut random = self.streams.open("traffic", self.lane.entity(), self.ordinal);
        let pause_ns = random.below(self.pace_ns.saturating_mul(2).saturating_add(1));
        let request = self.workload.next(&mut Turn { name: name.to_string(), random });
        let patience = CallTimeout::of(self.deadline_ns);
        let when = When::After(pause_ns);
        Operation { name, member: None, when, request, patience, aim: StepPurpose::Answer }
    }

    /// Passes a response on to the workload.
    pub(super) fn hear(&mut self, operation: &Operation, answer: &Response) {
        self.workload.hear(&operation.request, answer);
    }
}

impl fmt::Debug for Own {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Own").field("lane", &self.lane).finish_non_exhaustive()
    }
}
