//! How soon a broken way to a peer is tried again.
//!
//! A cluster has to serve within a few election timeouts after a partition ends. So a way waits for 2.4 election
//! timeouts at most: two for a dial that gets no answer, and 0.4 before the next stream. From 500 ms on, that is 1.2 s.

use std::time::Duration;

use crate::planted;

/// A connection is tried for so long, whatever the election timeout is.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The longest pause before a broken way is tried again.
const RECONNECT_AFTER: Duration = Duration::from_millis(200);
/// Shorter election timeouts count as this one: a peer that is down is dialled 50 times a second at most.
const ELECTION_MIN: Duration = Duration::from_millis(50);

/// The waits of one way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Retries {
    /// The pause after a stream has broken.
    pub(super) pause: Duration,
    /// A dial without an answer gets another beside it after so long.
    pub(super) redial_after: Duration,
}

impl Retries {
    pub(super) fn new(election_timeout: Duration) -> Retries {
        if planted!("S49") {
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
