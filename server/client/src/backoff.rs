//! Exponential backoff.

use std::time::Duration;

/// Returns the delay after `failures` consecutive failures: `first`, doubled for each further one, up to `max`.
pub(crate) fn backoff(first: Duration, max: Duration, failures: u32) -> Duration {
    first.saturating_mul(2u32.saturating_pow(failures.saturating_sub(1))).min(max)
}

/// Returns the delay before a request or a watch is retried.
pub(crate) fn retry_delay(failures: u32) -> Duration {
    backoff(Duration::from_millis(25), Duration::from_millis(500), failures)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_doubles_up_to_its_limit() {
        assert_eq!(
            [1, 2, 3, 6, u32::MAX].map(|n| retry_delay(n).as_millis()),
            [25, 50, 100, 500, 500]
        );
    }
}
