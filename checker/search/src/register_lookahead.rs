//! Lookahead for a register whose values may be written more than once. It checks that every value that
//! a remaining operation reads can still be written.
//!
//! A step that overwrites a value is a dead end if a remaining operation (a read or a successful
//! compare-and-set) needs the old value, and no remaining write of that value was called before that
//! operation returned. Of the operations that need a value, only the first to return must be checked: a
//! write that is early enough for it is early enough for the rest. Other values need no check, because
//! none of their writes was used since the register last held them. [`Sources::missing`] checks all
//! values once, before the first step.
//!
//! If every value is written once, this lookahead alone detects a premature write within one step. It
//! does not count how many compare-and-sets consume a value.

use std::collections::BTreeMap;

use super::register_op::RegisterOp;
use crate::model::{Call, Lookahead};

/// Sentinel for no value or no operation.
const NONE: u32 = u32::MAX;

/// Readers and writers by value.
pub(crate) struct Sources {
    /// For each value: the operations that need it, sorted by return time (`needs`), and those that write
    /// it, sorted by call time (`writes`).
    needs: Vec<Queue>,
    writes: Vec<Queue>,
    numbers: BTreeMap<Option<u64>, u32>,
    /// For each operation: the value that it needs and the value that it writes, each as (value index,
    /// position in that value's queue).
    of_op: Vec<[(u32, u32); 2]>,
    left: Vec<bool>,
}

/// Operations sorted by call or return time.
#[derive(Default)]
struct Queue {
    ops: Vec<(u64, u32)>,
    /// Every operation before this index is linearized.
    next: u32,
}

impl Queue {
    /// Returns the first operation other than `but` that is not yet linearized.
    fn first(&mut self, left: &[bool], but: u32) -> Option<(u64, u32)> {
        while self.ops.get(self.next as usize).is_some_and(|(_, op)| !left[*op as usize]) {
            self.next += 1;
        }
        let rest = self.ops.get(self.next as usize..).unwrap_or(&[]);
        rest.iter().copied().find(|(_, op)| *op != but && left[*op as usize])
    }
}

impl Sources {
    pub(crate) fn new(calls: &[Call<RegisterOp>]) -> Self {
        let mut sources = Sources {
            needs: Vec::new(),
            writes: Vec::new(),
            numbers: BTreeMap::new(),
            of_op: vec![[(NONE, 0); 2]; calls.len()],
            left: vec![true; calls.len()],
        };
        for (op, call) in calls.iter().enumerate() {
            let (needs, writes) = match call.op {
                RegisterOp::Read(value) => (Some(value), None),
                RegisterOp::Write(value) => (None, Some(value)),
                // A compare-and-set to the same value writes nothing.
                RegisterOp::Cas(from, to) => (Some(Some(from)), Some(to).filter(|to| *to != from)),
                RegisterOp::FailedCas(_) => (None, None),
            };
            // An indeterminate operation may not have happened, so it needs no value.
            if let (Some(value), Some(returned)) = (needs, call.returned) {
                let number = sources.number(value);
                sources.needs[number as usize].ops.push((returned, op as u32));
                sources.of_op[op][0].0 = number;
            }
            if let Some(value) = writes {
                let number = sources.number(Some(value));
                sources.writes[number as usize].ops.push((call.call, op as u32));
                sources.of_op[op][1].0 = number;
            }
        }
        for (side, queues) in [(0, &mut sources.needs), (1, &mut sources.writes)] {
            for queue in queues {
                queue.ops.sort_unstable();
                for (place, (_, op)) in queue.ops.iter().enumerate() {
                    sources.of_op[*op as usize][side].1 = place as u32;
                }
            }
        }
        sources
    }

    fn number(&mut self, value: Option<u64>) -> u32 {
        let next = self.numbers.len() as u32;
        let number = *self.numbers.entry(value).or_insert(next);
        if number == next {
            self.needs.push(Queue::default());
            self.writes.push(Queue::default());
        }
        number
    }

    /// Returns an operation that needs a value other than `initial` for which no write was called early
    /// enough.
    pub(crate) fn missing(&mut self, initial: Option<u64>) -> Option<usize> {
        let values: Vec<(Option<u64>, u32)> =
            self.numbers.iter().map(|(value, number)| (*value, *number)).collect();
        let mut all = values.into_iter().filter(|(value, _)| *value != initial);
        all.find_map(|(_, number)| self.lacks(number, NONE))
    }

    /// Returns a remaining operation that needs value `number` if no remaining write can supply it in time.
    /// Ignores operation `but`.
    fn lacks(&mut self, number: u32, but: u32) -> Option<usize> {
        let (returned, op) = self.needs[number as usize].first(&self.left, but)?;
        let written = self.writes[number as usize].first(&self.left, but);
        written.is_none_or(|(called, _)| called > returned).then_some(op as usize)
    }
}

impl Lookahead<Option<u64>> for Sources {
    fn linearize(&mut self, op: usize) {
        self.left[op] = false;
    }

    fn take_back(&mut self, op: usize) {
        self.left[op] = true;
        for (queues, (number, place)) in
            [&mut self.needs, &mut self.writes].into_iter().zip(self.of_op[op])
        {
            if number != NONE {
                let queue = &mut queues[number as usize];
                queue.next = queue.next.min(place);
            }
        }
    }

    fn impossible_after(
        &mut self,
        before: &Option<u64>,
        after: &Option<u64>,
        op: usize,
    ) -> Option<usize> {
        if before == after {
            return None;
        }
        let number = self.numbers.get(before).copied()?;
        self.lacks(number, op as u32)
    }
}
