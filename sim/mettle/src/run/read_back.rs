//! Reads everything after each restart, before new writes can hide what was lost.

use std::collections::{BTreeSet, VecDeque};

use mettle_world::member::Member;

use super::lanes::{Purpose, Step};

/// No round begins once a run has made this many reads.
const READS_MAX: usize = 200_000;
/// The attempts at a read whose failure is explained or allowed, and may be permanent.
const ATTEMPTS_MAX: u32 = 2;

#[derive(Default)]
pub(super) struct ReadBack {
    /// The model's final operations that only read.
    reads: Vec<Step>,
    /// The indexes of those that have not succeeded in this round.
    unread: VecDeque<usize>,
    /// The number of the round, and the node whose restart began it.
    pub(super) round: Option<(u32, Member)>,
    failures: u32,
    made: usize,
}

impl ReadBack {
    pub(super) fn new<'s>(final_steps: impl Iterator<Item = &'s Step>) -> ReadBack {
        let mut seen = BTreeSet::new();
        let reads = final_steps.filter(|it| !it.is_write && seen.insert(it.op.to_string()));
        ReadBack { reads: reads.cloned().collect(), ..ReadBack::default() }
    }

    /// Begins a round, or returns the note for the verdict.
    pub(super) fn begin(&mut self, member: Member) -> Result<(), &'static str> {
        if self.reads.is_empty() {
            return Err(
                "the data after a restart, because all of the model's final operations write",
            );
        }
        if self.made >= READS_MAX {
            return Err("the data after some restarts, because the run reached its limit of reads");
        }
        self.round = Some((self.round.map_or(0, |(number, _)| number + 1), member));
        (self.unread, self.failures) = ((0..self.reads.len()).collect(), 0);
        Ok(())
    }

    pub(super) fn is_done(&self) -> bool {
        self.unread.is_empty()
    }

    pub(super) fn next(&self) -> Option<Step> {
        let (index, (round, _)) = (*self.unread.front()?, self.round?);
        Some(Step { purpose: Purpose::ReadBack { round, index }, ..self.reads[index].clone() })
    }

    /// Returns whether a write to `partition` must wait. The read that it waits for is then the next.
    pub(super) fn holds_back(&mut self, partition: u64) -> bool {
        let place = self.unread.iter().position(|it| self.reads[*it].partition == partition);
        place.inspect(|place| self.unread.swap(0, *place)).is_some()
    }

    /// Completes a read, unless a node has restarted since its call.
    pub(super) fn complete(&mut self, round: u32, index: usize) {
        (self.made, self.failures) = (self.made + 1, 0);
        if self.round.is_some_and(|(current, _)| current == round)
            && let Some(place) = self.unread.iter().position(|it| *it == index)
        {
            self.unread.remove(place);
        }
    }

    /// Counts a failure that may be permanent. Returns whether to skip the read, so that the traffic can continue.
    pub(super) fn gives_up(&mut self) -> bool {
        self.failures += 1;
        self.failures >= ATTEMPTS_MAX
    }
}
