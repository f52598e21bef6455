//! A lock-free latency histogram for metrics.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Number of buckets. Each bucket's upper bound is twice the previous one.
///
/// # Source
/// etcd `server/storage/wal/metrics.go`: 14 buckets, starting at 1 ms.
const BUCKETS: usize = 14;

/// A histogram of durations.
#[derive(Debug, Default)]
pub struct Histogram {
    buckets: [AtomicU64; BUCKETS],
    count: AtomicU64,
    micros: AtomicU64,
}

impl Histogram {
    /// Records one duration.
    pub fn took(&self, time: Duration) {
        let bucket = (0..BUCKETS).find(|bucket| time <= Duration::from_millis(1 << bucket));
        if let Some(bucket) = bucket {
            self.buckets[bucket].fetch_add(1, Ordering::Relaxed);
        }
        self.count.fetch_add(1, Ordering::Relaxed);
        self.micros.fetch_add(time.as_micros() as u64, Ordering::Relaxed);
    }

    /// Returns each bucket's upper bound in seconds, with its cumulative count.
    pub fn cumulated(&self) -> Vec<(f64, u64)> {
        let mut sum = 0;
        let counted = self.buckets.iter().enumerate().map(|(bucket, count)| {
            sum += count.load(Ordering::Relaxed);
            (f64::from(1u32 << bucket) / 1000.0, sum)
        });
        counted.collect()
    }

    /// Returns the sum of all durations in seconds, and their count.
    pub fn sum_and_count(&self) -> (f64, u64) {
        let micros = Duration::from_micros(self.micros.load(Ordering::Relaxed));
        (micros.as_secs_f64(), self.count.load(Ordering::Relaxed))
    }
}

// Aliases for renamed items, kept for backward compatibility.
#[doc(hidden)]
pub use self::Histogram as Times;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_fall_into_buckets() {
        let times = Histogram::default();
        for micros in [500, 1000, 1001, 60_000_000] {
            times.took(Duration::from_micros(micros));
        }
        let cumulated = times.cumulated();
        assert_eq!(cumulated[..3], [(0.001, 2), (0.002, 3), (0.004, 3)]);
        assert_eq!(cumulated.last(), Some(&(8.192, 3)));
        assert_eq!(times.sum_and_count(), (60.002_501, 4));
    }
}
