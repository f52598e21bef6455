//! A leader's replication progress and flow control for one follower, like `Progress` in etcd's `raft` library.
//!
//! - *Probe*: the follower's match index is unknown. The leader sends one append, then waits for an append or heartbeat
//!   response.
//! - *Replicate*: the logs match. Appends are pipelined, up to a limit on their number and size (Raft thesis §10.2.2).
//! - *Snapshot*: the follower needs compacted entries. No appends are sent until the snapshot transfer ends.
//!
//! Invariants:
//! - `matched < next`: acknowledged entries are not sent again.
//! - `inflight` fits in the window, and its indexes are increasing and strictly between `matched` and `next`.

use std::collections::VecDeque;
use std::ops::Range;

use super::types::{Config, Index};
use crate::probe;

/// Default for [`Config::inflight_bytes_max`].
///
/// It must be well below the capacity of a peer's send queue. Otherwise appends to a follower that is far behind would
/// be dropped from the queue and rebuilt after each response.
pub const INFLIGHT_BYTES_MAX: usize = 8 << 20;

/// The mode in which the leader replicates to a follower.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum ProgressState {
    /// Sends one append at a time, to find where the logs match.
    Probe {
        /// Whether an append is in flight.
        paused: bool,
    },
    /// Pipelines appends without waiting for responses.
    Replicate {
        /// For each unacknowledged append, oldest first: its last index, and its range in a running count of bytes.
        inflight: VecDeque<(Index, Range<u64>)>,
    },
    /// A snapshot is being sent, and appends are paused.
    Snapshot {
        /// Lower bound for the last index that the snapshot includes.
        after: Index,
    },
}

/// A leader's view of one follower's replication state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Progress {
    /// Match index: the follower's log is durable and equal to the leader's up to this index.
    pub(super) matched: Index,
    /// Index of the next entry to send.
    pub(super) next: Index,
    /// Current replication mode.
    pub(super) state: ProgressState,
    /// Whether the follower has responded since the last quorum check.
    pub(super) active: bool,
    /// Whether the follower was added since the last quorum check.
    pub(super) is_new: bool,
    /// Highest commit index sent to the follower.
    pub(super) sent_commit: Index,
    /// Highest index announced to the follower as durable on the leader.
    pub(super) sent_durable: Index,
}

impl Progress {
    /// Creates the progress of a follower whose log is unknown. Probing starts at the leader's `last_index`.
    pub(super) fn new(last_index: Index) -> Self {
        Self {
            matched: 0,
            next: last_index + 1,
            state: ProgressState::Probe { paused: false },
            active: false,
            is_new: false,
            sent_commit: 0,
            sent_durable: 0,
        }
    }

    /// Returns whether appends to the follower are pipelined.
    pub(super) fn is_replicating(&self) -> bool {
        matches!(self.state, ProgressState::Replicate { .. })
    }

    /// Returns whether flow control currently forbids sending an append.
    pub(super) fn is_paused(&self, config: &Config) -> bool {
        match &self.state {
            ProgressState::Probe { paused } => *paused,
            ProgressState::Replicate { inflight } => is_full(inflight, config),
            ProgressState::Snapshot { .. } => true,
        }
    }

    /// Records that an append with `bytes` bytes of entries up to index `last` was sent. It is empty if `last < next`.
    pub(super) fn sent(&mut self, last: Index, bytes: usize) {
        match &mut self.state {
            ProgressState::Probe { paused } => *paused = true,
            ProgressState::Replicate { inflight } => {
                if last >= self.next {
                    self.next = last + 1;
                    let before = inflight.back().map_or(0, |(_, bytes)| bytes.end);
                    inflight.push_back((last, before..before + bytes as u64));
                }
            }
            ProgressState::Snapshot { .. } => {}
        }
    }

    /// Records that the follower acknowledged entries up to `index`. Returns whether the match index advanced.
    pub(super) fn accepted(&mut self, index: Index, first_index: Index) -> bool {
        let has_advanced = index > self.matched;
        self.matched = self.matched.max(index);
        self.next = self.next.max(index + 1);
        match &mut self.state {
            ProgressState::Probe { .. } if has_advanced || index == self.matched => {
                self.replicate();
            }
            ProgressState::Snapshot { .. } if self.matched + 1 >= first_index => {
                probe!("consensus follower is back from a snapshot");
                self.replicate();
            }
            ProgressState::Replicate { inflight } => {
                while inflight.front().is_some_and(|(last, _)| *last <= index) {
                    inflight.pop_front();
                }
            }
            _ => {}
        }
        has_advanced
    }

    /// Records that the follower rejected the append with previous index `rejected`, and backs up to `hint` or
    /// earlier. Returns false if the rejection is stale.
    pub(super) fn rejected(&mut self, rejected: Index, hint: Index) -> bool {
        match &mut self.state {
            ProgressState::Replicate { .. } if rejected > self.matched => {
                self.probe(self.matched + 1);
            }
            ProgressState::Probe { paused } if rejected + 1 == self.next => {
                probe!("consensus leader retries an earlier index");
                *paused = false;
                self.next = rejected.min(hint + 1).max(self.matched + 1);
            }
            _ => {
                probe!("consensus rejection out of date");
                return false;
            }
        }
        true
    }

    /// Records a heartbeat response: marks the follower as active and allows one more append if it was paused.
    pub(super) fn record_heartbeat_response(&mut self, config: &Config) {
        self.active = true;
        match &mut self.state {
            ProgressState::Probe { paused } => *paused = false,
            ProgressState::Replicate { inflight } if is_full(inflight, config) => {
                probe!("consensus full window opened by a heartbeat");
                inflight.pop_front();
            }
            _ => {}
        }
    }

    /// Switches to probing, starting at index `next`.
    pub(super) fn probe(&mut self, next: Index) {
        self.next = next;
        self.state = ProgressState::Probe { paused: false };
    }

    /// Asserts the invariants listed in the module documentation.
    pub(super) fn check_invariants(&self, inflight_max: usize) {
        let Progress { matched, next, .. } = *self;
        assert!(matched < next, "expected match index {matched} < next index {next}");
        let ProgressState::Replicate { inflight } = &self.state else { return };
        assert!(
            inflight.len() <= inflight_max,
            "{} appends in flight exceed the limit of {inflight_max}",
            inflight.len()
        );
        let mut before = matched;
        for &(last, _) in inflight {
            assert!(
                before < last,
                "in-flight append ends at index {last}, expected above {before}"
            );
            before = last;
        }
        assert!(
            before < next,
            "in-flight append ends at index {before}, expected below next index {next}"
        );
    }

    fn replicate(&mut self) {
        self.next = self.matched + 1;
        self.state = ProgressState::Replicate { inflight: VecDeque::new() };
    }
}

/// Returns whether the appends in flight have reached the count limit or the byte limit.
fn is_full(inflight: &VecDeque<(Index, Range<u64>)>, config: &Config) -> bool {
    let bytes =
        inflight.front().zip(inflight.back()).map_or(0, |(first, last)| last.1.end - first.1.start);
    inflight.len() >= config.inflight_max || bytes >= config.inflight_bytes_max as u64
}
