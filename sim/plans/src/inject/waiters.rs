//! The tasks that wait for the nth occurrence of an event.

use std::collections::BTreeMap;

use crate::member::Member;

/// The pending waiters for events of type `E`. A signal of type `S` wakes each.
#[derive(Debug)]
pub struct Waiters<E, S> {
    pending: Vec<Waiter<E, S>>,
    /// The member that raised each fault's trigger, by the fault's id.
    raised_by: BTreeMap<u32, Member>,
}

#[derive(Debug)]
struct Waiter<E, S> {
    event: E,
    /// The number of occurrences still to let pass.
    skip: u64,
    fault: Option<u32>,
    signal: S,
}

impl<E, S> Default for Waiters<E, S> {
    fn default() -> Self {
        Waiters { pending: Vec::new(), raised_by: BTreeMap::new() }
    }
}

impl<E, S> Waiters<E, S> {
    /// Adds a waiter that lets `skip` occurrences pass. `fault` is the id of the fault that the event triggers.
    pub fn push(&mut self, event: E, skip: u64, fault: Option<u32>, signal: S) {
        self.pending.push(Waiter { event, skip, fault, signal });
    }

    /// Drops the waiters that have timed out.
    pub fn cancel(&mut self, has_timed_out: impl Fn(&S) -> bool) {
        self.pending.retain(|waiter| !has_timed_out(&waiter.signal));
    }

    /// Returns the member that raised a fault's trigger, if one did.
    pub fn raised_by(&self, fault: u32) -> Option<Member> {
        self.raised_by.get(&fault).copied()
    }

    /// Removes and returns the waiters that an event of the member `by` completes. The caller wakes them after
    /// releasing its locks.
    pub fn due(&mut self, by: Option<Member>, happens: impl Fn(&E) -> bool) -> Vec<S> {
        let is_due = |waiter: &mut Waiter<E, S>| {
            happens(&waiter.event)
                && waiter.skip.checked_sub(1).map(|left| waiter.skip = left).is_none()
        };
        let due = self.pending.extract_if(.., is_due).map(|waiter| {
            self.raised_by.extend(waiter.fault.zip(by));
            waiter.signal
        });
        due.collect()
    }
}
