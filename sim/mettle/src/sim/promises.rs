//! The methods that say what a system promises about its model.

use std::time::Duration;

use super::Sim;
use crate::rules::limit_ns;

/// What the system promises. By default, that is the most that its model can check. A promise that does not apply to the
/// model ends the test with an error.
impl Sim {
    /// Checks [transactions](crate::models::transactions) against a level such as `snapshot-isolation`, instead of
    /// `strict-serializable`.
    pub fn isolation(mut self, level: &str) -> Sim {
        self.0.system.rules.promises.isolation = Some(level.to_owned());
        self
    }

    /// Lets the check of registers assume an order of their versions that the level does not imply: `wfr-keys`,
    /// `sequential-keys`, `linearizable-keys` or `commit-order`.
    pub fn assume(mut self, assumption: &str) -> Sim {
        self.0.system.rules.promises.assume.push(assumption.to_owned());
        self
    }

    /// Lets a read miss the writes that were acknowledged at most this long before it. The summary measures the lag.
    ///
    /// # Panics
    /// If the time is zero, or more than an hour.
    #[track_caller]
    pub fn stale_reads(mut self, limit: Duration) -> Sim {
        self.0.system.rules.promises.stale_reads_ns = Some(limit_ns("stale_reads", limit));
        self
    }

    /// Lets a crash or a change of leader lose the writes that were acknowledged at most this long before it. The summary
    /// counts them.
    ///
    /// # Panics
    /// If the time is zero, or more than an hour.
    #[track_caller]
    pub fn lost_writes(mut self, limit: Duration) -> Sim {
        self.0.system.rules.promises.lost_writes_ns = Some(limit_ns("lost_writes", limit));
        self
    }
}
