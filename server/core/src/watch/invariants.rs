//! The watch hub's invariants, which are checked between calls.
//!
//! The checks run where debug assertions are on: in tests, and in the simulator's build.

use super::hub::Hub;
use super::stream::Stream;
use super::synced::WatcherKey;

/// Number of calls between full scans of all watchers.
const SCAN_CALLS: u32 = 64;

impl Hub {
    /// Asserts the cheap invariants after every call, and the expensive ones periodically.
    pub(super) fn check_after_call(&mut self) {
        if cfg!(any(debug_assertions, madsim)) {
            self.calls_checked = self.calls_checked.wrapping_add(1);
            self.check_invariants();
            if self.calls_checked.is_multiple_of(SCAN_CALLS) {
                self.scan_invariants();
            }
        }
    }

    /// Asserts the cheap invariants.
    pub(super) fn check_invariants(&self) {
        let (open, opened) = (self.streams.len() as u64, self.streams_opened);
        assert!(open <= opened, "{open} streams are open, but only {opened} were ever opened");
        for stream in &self.progress_wanted {
            assert!(
                self.streams.contains_key(stream),
                "{stream:?} is closed but has a pending progress request"
            );
        }
    }

    /// Asserts the invariants that require scanning every watcher and outbox.
    pub(super) fn scan_invariants(&self) {
        let (mut synced, mut unsynced) = (0, 0);
        let outboxes: usize = self.streams.values().map(Stream::outbox_bytes).sum();
        assert_eq!(
            self.waiting_bytes(),
            outboxes,
            "hub byte counter differs from the sum of its outboxes"
        );
        for (id, stream) in &self.streams {
            stream.check_invariants();
            for (watch_id, watcher) in &stream.watchers {
                let name: WatcherKey = (*id, *watch_id);
                let listed = self.unsynced.contains(&name);
                assert_ne!(
                    watcher.synced, listed,
                    "watcher {name:?} must be either synced or unsynced"
                );
                if watcher.synced {
                    synced += 1;
                } else {
                    unsynced += 1;
                    let (next, now) = (watcher.next, self.revision);
                    assert!(
                        next <= now,
                        "unsynced watcher {name:?} needs revision {next}, beyond the hub's {now}"
                    );
                }
            }
            let ready = !stream.watchers.is_empty()
                && stream.watchers.values().all(|watcher| watcher.may_progress(self.revision));
            let waits = self.progress_wanted.contains(id);
            assert!(
                !(waits && ready),
                "{id:?} has a pending progress request that could be served"
            );
        }
        let watchers = self.streams.values().flat_map(|stream| stream.watchers.values());
        let want_previous = watchers.filter(|watcher| watcher.request.prev_kv).count();
        assert_eq!(self.want_previous, want_previous, "wrong count of prev_kv watchers");
        assert_eq!(self.synced.len(), synced, "synced watcher index differs from the streams");
        assert_eq!(self.unsynced.len(), unsynced, "unsynced watcher set differs from the streams");
    }
}
