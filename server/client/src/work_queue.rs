//! A work queue for controllers: it merges duplicate keys, never hands one key to two workers, and retries with backoff.
//!
//! # Source
//! Kubernetes `client-go/util/workqueue`, for the semantics and the default delays.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use mettle_platform::{Clock, timeout};
use tokio::sync::Notify;

use crate::Client;
use crate::backoff::backoff;

/// A work queue's limit and delays.
#[derive(Clone, Copy, Debug)]
pub struct QueueOptions {
    /// Maximum number of distinct keys. Adding another waits until one is done. Default: 1,000,000.
    pub keys_max: usize,
    /// Delay before the first retry. It doubles with each further failure. Default: 5 ms.
    pub first_retry: Duration,
    /// Maximum delay before a retry. Default: 1,000 s.
    pub retry_max: Duration,
}

impl Default for QueueOptions {
    fn default() -> QueueOptions {
        QueueOptions {
            keys_max: 1_000_000,
            first_retry: Duration::from_millis(5),
            retry_max: Duration::from_secs(1000),
        }
    }
}

/// A queue of keys to reconcile. Clones share it.
#[derive(Clone)]
pub struct WorkQueue<K>(Arc<Shared<K>>);

struct Shared<K> {
    clock: Arc<dyn Clock>,
    options: QueueOptions,
    state: Mutex<State<K>>,
    changed: Notify,
}

/// When a key is due, and a counter that keeps keys with equal times in order.
type Slot = (Instant, u64);

struct State<K> {
    keys: BTreeMap<K, Entry>,
    schedule: BTreeMap<Slot, K>,
    slots: u64,
}

#[derive(Default)]
struct Entry {
    /// `None` while a worker has the key.
    slot: Option<Slot>,
    /// Whether the key was added while a worker had it.
    is_dirty: bool,
    failures: u32,
}

impl<K: Ord + Clone> State<K> {
    /// Schedules `key` for `due`, unless it is already due earlier.
    fn schedule(&mut self, key: K, due: Instant) {
        let entry = self.keys.entry(key.clone()).or_default();
        if entry.slot.is_none_or(|(before, _)| due < before) {
            self.slots += 1;
            if let Some(before) = entry.slot.replace((due, self.slots)) {
                self.schedule.remove(&before);
            }
            self.schedule.insert((due, self.slots), key);
        }
    }

    /// Adds `key`. Returns `false` if the queue is full.
    fn add(&mut self, key: &K, now: Instant, keys_max: usize) -> bool {
        let is_full = self.keys.len() >= keys_max;
        match self.keys.get_mut(key) {
            None if is_full => return false,
            Some(running @ Entry { slot: None, .. }) => running.is_dirty = true,
            _ => self.schedule(key.clone(), now),
        }
        true
    }

    /// Takes the next key that is due, or returns the time until there is one.
    fn take(&mut self, now: Instant) -> Result<K, Option<Duration>> {
        let first = self.schedule.first_entry().ok_or(None)?;
        if first.key().0 > now {
            return Err(Some(first.key().0 - now));
        }
        let key = first.remove();
        self.keys.entry(key.clone()).or_default().slot = None;
        Ok(key)
    }

    fn finish(&mut self, key: &K, is_done: bool, now: Instant, options: QueueOptions) {
        let entry = self.keys.entry(key.clone()).or_default();
        entry.failures = if is_done { 0 } else { entry.failures.saturating_add(1) };
        if std::mem::take(&mut entry.is_dirty) {
            self.schedule(key.clone(), now);
        } else if is_done {
            self.keys.remove(key);
        } else {
            let delay = backoff(options.first_retry, options.retry_max, entry.failures);
            self.schedule(key.clone(), now + delay);
        }
    }
}

impl<K: Ord + Clone> WorkQueue<K> {
    /// Creates an empty queue that uses the clock of `client`.
    pub fn new(client: &Client, options: QueueOptions) -> WorkQueue<K> {
        let state =
            Mutex::new(State { keys: BTreeMap::new(), schedule: BTreeMap::new(), slots: 0 });
        WorkQueue(Arc::new(Shared {
            clock: client.clock.clone(),
            options,
            state,
            changed: Notify::new(),
        }))
    }

    fn state(&self) -> MutexGuard<'_, State<K>> {
        self.0.state.lock().expect("lock poisoned")
    }

    /// Makes `key` due now. If a worker has it, it becomes due when that worker has finished.
    pub async fn add(&self, key: K) {
        loop {
            let changed = pin!(self.0.changed.notified());
            if self.state().add(&key, self.0.clock.now(), self.0.options.keys_max) {
                return self.0.changed.notify_waiters();
            }
            changed.await;
        }
    }

    /// Waits for a key that is due. Cancelling the call loses none.
    pub async fn next(&self) -> Work<K> {
        loop {
            let changed = pin!(self.0.changed.notified());
            let taken = self.state().take(self.0.clock.now());
            match taken {
                Ok(key) => return Work { queue: self.clone(), key, is_done: false },
                Err(Some(wait)) => timeout(&*self.0.clock, wait, changed).await.unwrap_or(()),
                Err(None) => changed.await,
            }
        }
    }
}

/// A key that a worker has taken. Dropping it without [`Work::done`] retries the key after a backoff.
pub struct Work<K: Ord + Clone> {
    queue: WorkQueue<K>,
    key: K,
    is_done: bool,
}

impl<K: Ord + Clone> Work<K> {
    /// Returns the key.
    pub fn key(&self) -> &K {
        &self.key
    }

    /// Reports success, which also resets the key's backoff.
    pub fn done(mut self) {
        self.is_done = true;
    }
}

impl<K: Ord + Clone> Drop for Work<K> {
    fn drop(&mut self) {
        let Shared { clock, options, changed, .. } = &*self.queue.0;
        self.queue.state().finish(&self.key, self.is_done, clock.now(), *options);
        changed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[expect(clippy::disallowed_methods, reason = "only needs a reference instant")]
    fn with(keys: &[char]) -> (State<char>, Instant) {
        let (mut state, now) =
            (State { keys: BTreeMap::new(), schedule: BTreeMap::new(), slots: 0 }, Instant::now());
        assert!(keys.iter().all(|key| state.add(key, now, 2)));
        (state, now)
    }

    #[test]
    fn duplicates_merge_and_the_limit_counts_distinct_keys() {
        let (mut state, now) = with(&['b', 'a', 'b']);
        assert!(!state.add(&'c', now, 2));
        assert_eq!([(); 3].map(|()| state.take(now)), [Ok('b'), Ok('a'), Err(None)]);
        state.finish(&'b', true, now, QueueOptions::default());
        assert!(state.add(&'c', now, 2));
    }

    #[test]
    fn a_key_that_is_added_while_it_runs_waits_for_its_worker() {
        let (mut state, now) = with(&['a']);
        assert_eq!(state.take(now), Ok('a'));
        assert!(state.add(&'a', now, 1));
        assert_eq!(state.take(now), Err(None));
        state.finish(&'a', true, now, QueueOptions::default());
        assert_eq!(state.take(now), Ok('a'));
    }

    #[test]
    fn failures_back_off_until_the_key_is_added_again() {
        let (mut state, mut now) = with(&['a']);
        for expected in [5, 10, 20].map(Duration::from_millis) {
            assert_eq!(state.take(now), Ok('a'));
            state.finish(&'a', false, now, QueueOptions::default());
            assert_eq!(state.take(now), Err(Some(expected)));
            now += expected;
        }
        let early = now.checked_sub(Duration::from_millis(15)).unwrap();
        assert!(state.add(&'a', early, 1));
        assert_eq!([(); 2].map(|()| state.take(early)), [Ok('a'), Err(None)]);
    }
}
