//! Peer reconnect backoff.
//!
//! A cluster must be available within a few election timeouts after a partition heals. A reconnect therefore takes at
//! most 2.4 election timeouts: 2 for an unanswered dial and 0.4 of backoff. The total is capped at 1.2 s.

use std::time::Duration;

use crate::planted;

/// Dial timeout, independent of the election timeout.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum backoff before reconnecting.
const RECONNECT_AFTER: Duration = Duration::from_millis(200);
/// Lower bound on the election timeout used for backoff, so a dead peer is dialled at most 50 times a second.
const ELECTION_MIN: Duration = Duration::from_millis(50);

/// The reconnect delays of one connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Retries {
    /// The backoff after a stream fails.
    pub(super) pause: Duration,
    /// Time after which a pending dial is raced by a second one.
    pub(super) redial_after: Duration,
}

impl Retries {
    pub(super) fn new(election_timeout: Duration) -> Retries {
        if planted!("fixed_dial_timeout") {
            return Retries { pause: RECONNECT_AFTER, redial_after: CONNECT_TIMEOUT };
        }
        let election = election_timeout.max(ELECTION_MIN);
        Retries {
            pause: (election * 2 / 5).min(RECONNECT_AFTER),
            redial_after: (election * 2).min(CONNECT_TIMEOUT),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_follow_the_election_timeout_between_two_bounds() {
        let of = |election_ms| {
            let Retries { pause, redial_after } = Retries::new(Duration::from_millis(election_ms));
            (pause.as_millis(), redial_after.as_millis())
        };
        assert_eq!([5, 200, 500, 5000].map(of), [(20, 100), (80, 400), (200, 1000), (200, 1000)]);
    }
}
