//! A lock-free latency histogram for metrics.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// A histogram of durations with `N` buckets. The first ends at `FIRST` microseconds, and each further one at twice
/// the previous bound.
#[derive(Debug)]
pub struct Distribution<const FIRST: u64, const N: usize> {
    buckets: [AtomicU64; N],
    overflow: AtomicU64,
    micros: AtomicU64,
}

/// The contents of a histogram, in one unit of time.
pub struct Summary {
    /// Each bucket's upper bound, with its cumulative count.
    pub buckets: Vec<(f64, u64)>,
    pub sum: f64,
    pub count: u64,
}

impl<const FIRST: u64, const N: usize> Default for Distribution<FIRST, N> {
    fn default() -> Self {
        let buckets = [const { AtomicU64::new(0) }; N];
        Distribution { buckets, overflow: AtomicU64::new(0), micros: AtomicU64::new(0) }
    }
}

impl<const FIRST: u64, const N: usize> Distribution<FIRST, N> {
    pub fn record(&self, time: Duration) {
        let bucket = (0..N).find(|bucket| time <= Duration::from_micros(FIRST << bucket));
        bucket
            .map_or(&self.overflow, |bucket| &self.buckets[bucket])
            .fetch_add(1, Ordering::Relaxed);
        // Round, because truncation would halve the sum of operations that take about a microsecond.
        let micros = time.saturating_add(Duration::from_nanos(500)).as_micros();
        self.micros.fetch_add(micros as u64, Ordering::Relaxed);
    }

    pub fn summary(&self, unit: Duration) -> Summary {
        let scaled = |micros: u64| micros as f64 / unit.as_micros() as f64;
        let mut count = 0;
        let buckets = self.buckets.iter().enumerate().map(|(bucket, own)| {
            count += own.load(Ordering::Relaxed);
            (scaled(FIRST << bucket), count)
        });
        let buckets = buckets.collect();
        count += self.overflow.load(Ordering::Relaxed);
        Summary { buckets, sum: scaled(self.micros.load(Ordering::Relaxed)), count }
    }
}

/// A histogram of durations.
///
/// # Source
/// etcd `server/storage/wal/metrics.go`: 14 buckets, starting at 1 ms.
#[derive(Debug, Default)]
pub struct Histogram {
    pub distribution: Distribution<1000, 14>,
}

impl Histogram {
    /// Records one duration.
    pub fn took(&self, time: Duration) {
        self.distribution.record(time);
    }

    /// Returns each bucket's upper bound in seconds, with its cumulative count.
    #[cfg(test)]
    pub(crate) fn cumulated(&self) -> Vec<(f64, u64)> {
        self.distribution.summary(Duration::from_secs(1)).buckets
    }

    /// Returns the sum of all durations in seconds, and their count.
    #[cfg(test)]
    pub(crate) fn sum_and_count(&self) -> (f64, u64) {
        let Summary { sum, count, .. } = self.distribution.summary(Duration::from_secs(1));
        (sum, count)
    }
}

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
