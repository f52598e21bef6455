//! The median, p99 and maximum of a set of latencies.

use std::time::Duration;

#[derive(Clone, Copy)]
pub(crate) struct Latencies {
    pub(crate) median: Duration,
    pub(crate) p99: Duration,
    pub(crate) longest: Duration,
}

impl Latencies {
    pub(crate) fn of(mut times: Vec<Duration>) -> Latencies {
        assert!(!times.is_empty(), "no latencies were recorded");
        times.sort_unstable();
        let count = times.len();
        Latencies {
            median: times[count / 2],
            p99: times[count * 99 / 100],
            longest: times[count - 1],
        }
    }
}
