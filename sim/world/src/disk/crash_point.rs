//! Counts the operations that change a disk, so that a fault can cut the power at the Nth.

use std::task::{Poll, Waker};

use super::operation::Caller;
use super::volume::Volume;
use crate::stream::FaultId;

#[derive(Debug, Default)]
pub(super) struct Counter {
    count: u64,
    nth: u64,
    /// The time at which the device starts the Nth operation (ns).
    at_ns: Option<u64>,
    waker: Option<Waker>,
}

impl Volume {
    /// Starts counting writes, syncs and directory changes for fault `id`, which waits for the `nth`, or none for 0.
    pub fn count_operations(&mut self, id: FaultId, nth: u64) {
        self.counters.insert(id, Counter { nth, ..Counter::default() });
    }

    /// Returns the start time of the operation that fault `id` waits for (ns), once it has been issued.
    pub fn poll_operation(&mut self, id: FaultId, waker: &Waker) -> Poll<u64> {
        let counter = self.counters.entry(id).or_default();
        counter.waker = Some(waker.clone());
        counter.at_ns.map_or(Poll::Pending, Poll::Ready)
    }

    /// Stops counting for fault `id`, and returns the count.
    pub fn stop_counting(&mut self, id: FaultId) -> u64 {
        self.counters.remove(&id).map_or(0, |counter| counter.count)
    }

    pub(super) fn count_operation(&mut self, caller: Caller) {
        let (now_ns, is_live) = (self.device_ns(caller), self.admits(caller.incarnation));
        for counter in self.counters.values_mut().filter(|_| is_live) {
            counter.count += 1;
            if counter.count == counter.nth {
                counter.at_ns = Some(now_ns);
                self.wakes.extend(counter.waker.take());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use mettle_platform::Open;

    use super::*;
    use crate::disk::{DiskConfig, IoMode};
    use crate::member::Member;
    use crate::stream::Streams;
    use crate::trace::{Keep, Trace};

    #[test]
    fn changes_are_counted_at_their_device_time_and_reads_are_not() {
        let (id, trace) = (FaultId(1), Trace::new(Keep::Nothing));
        let mut disk = Volume::new(Member::new(1), Streams::new(1), DiskConfig::default(), trace);
        let caller = Caller { now_ns: 5, incarnation: disk.boot(0), mode: IoMode::Metered };
        disk.count_operations(id, 3);
        let file = disk.open(caller, "a", Open::Create).result.unwrap();
        let synced_ns = disk.sync(caller, file).due_ns;
        assert_eq!(disk.poll_operation(id, Waker::noop()), Poll::Pending);
        disk.write(caller, file, 0, "x".into()).result.unwrap();
        assert_eq!(disk.take_wakes().len(), 1);
        assert_eq!(disk.poll_operation(id, Waker::noop()), Poll::Ready(synced_ns));
        disk.open(caller, "a", Open::Create).result.unwrap();
        disk.read(caller, file, 0, 1).result.unwrap();
        disk.kill(u64::MAX);
        disk.write(caller, file, 0, "x".into()).result.unwrap_err();
        assert_eq!(disk.stop_counting(id), 3);
    }
}
