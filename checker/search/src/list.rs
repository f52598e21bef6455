//! A linked list of call and return events in time order. The search removes operations from it as it
//! linearizes them, and reinserts them when it backtracks.

use crate::model::Call;

/// The null link.
pub(crate) const END: u32 = u32::MAX;

/// The call or the return of an operation.
#[derive(Clone, Copy)]
struct Entry {
    op: u32,
    /// For a call: the index of its return, or `END` if it has none. For a return: `END`.
    back: u32,
    before: u32,
    after: u32,
    is_call: bool,
}

/// A doubly linked list of entries. The first entry is a sentinel.
pub(crate) struct List(Vec<Entry>);

/// Peak bytes per operation while the list is being built.
pub(crate) const BYTES: usize = 2 * (size_of::<Entry>() + size_of::<Event>()) + size_of::<u32>();

/// (time, whether it is a return, operation index).
type Event = (u64, bool, u32);

impl List {
    /// Builds the list. Calls sort before returns with the same time, so such operations count as concurrent.
    pub(crate) fn new<Op>(calls: &[Call<Op>]) -> Self {
        let mut events: Vec<Event> = Vec::with_capacity(calls.len() * 2);
        for (op, call) in calls.iter().enumerate() {
            events.push((call.call, false, op as u32));
            events.extend(call.returned.map(|returned| (returned.max(call.call), true, op as u32)));
        }
        events.sort_unstable();
        let mut list = Vec::with_capacity(events.len() + 1);
        list.push(Entry { op: END, back: END, before: END, after: END, is_call: false });
        let mut call_entry = vec![0; calls.len()];
        for (_, is_return, op) in events {
            let own = list.len() as u32;
            if is_return {
                let call: u32 = call_entry[op as usize];
                list[call as usize].back = own;
            } else {
                call_entry[op as usize] = own;
            }
            list[own as usize - 1].after = own;
            list.push(Entry { op, back: END, before: own - 1, after: END, is_call: !is_return });
        }
        List(list)
    }

    /// Returns the entry of the first operation that may be linearized next.
    pub(crate) fn first(&self) -> Option<u32> {
        self.call(self.0[0].after)
    }

    /// Returns the candidate that follows `entry`.
    pub(crate) fn next(&self, entry: u32) -> Option<u32> {
        self.call(self.0[entry as usize].after)
    }

    /// Returns `entry` if it is a call. Candidates end at the first return: later calls must follow that operation.
    fn call(&self, entry: u32) -> Option<u32> {
        (entry != END && self.0[entry as usize].is_call).then_some(entry)
    }

    /// Returns the index of the operation that `entry` belongs to.
    pub(crate) fn op(&self, entry: u32) -> usize {
        self.0[entry as usize].op as usize
    }

    /// Returns the return entry of a call, or `END`. Later returns have higher indexes, and `END` is the highest.
    pub(crate) fn back(&self, entry: u32) -> u32 {
        self.0[entry as usize].back
    }

    /// Removes a call and its return from the list.
    pub(crate) fn lift(&mut self, entry: u32) {
        self.unlink(entry);
        if self.back(entry) != END {
            self.unlink(self.back(entry));
        }
    }

    /// Reinserts a call and its return. Operations must be reinserted in the reverse order of `lift`.
    pub(crate) fn unlift(&mut self, entry: u32) {
        if self.back(entry) != END {
            self.relink(self.back(entry));
        }
        self.relink(entry);
    }

    fn unlink(&mut self, entry: u32) {
        let Entry { before, after, .. } = self.0[entry as usize];
        self.0[before as usize].after = after;
        if after != END {
            self.0[after as usize].before = before;
        }
    }

    fn relink(&mut self, entry: u32) {
        let Entry { before, after, .. } = self.0[entry as usize];
        self.0[before as usize].after = entry;
        if after != END {
            self.0[after as usize].before = entry;
        }
    }
}
