//! Tracks the revisions that the workload depends on: highest seen, compacted, deleted and delivered.

use std::collections::{BTreeMap, BTreeSet};

use crate::member::Member;
use mettle_checker::history::{EventType, Request, Response, WatchResponse};

/// What clients collectively know about the store's revisions.
#[derive(Debug, Default)]
pub(super) struct RevisionTracker {
    /// Per member, the revision up to which the watcher collecting checker evidence has received all events.
    delivered: BTreeMap<Member, i64>,
    /// Highest revision seen in any response.
    revision: i64,
    /// Highest revision that may have been compacted.
    compacted: i64,
    /// Number of requests that may have created a revision.
    writes: i64,
    /// Revisions in which a watcher saw a delete event.
    deletions: BTreeSet<i64>,
}

impl RevisionTracker {
    #[cfg(madsim)]
    pub(super) fn restart(&mut self, revision: i64) {
        *self = RevisionTracker {
            revision,
            compacted: revision,
            writes: self.writes,
            ..RevisionTracker::default()
        };
    }

    /// Updates the state for a request that is about to be sent.
    pub(super) fn asked(&mut self, request: &Request) {
        // A grant counts because revoking or expiring the lease later deletes its keys in one revision.
        let writes = matches!(
            request,
            Request::Put(_) | Request::DeleteRange(_) | Request::Txn(_) | Request::LeaseGrant(_)
        );
        self.writes += i64::from(writes);
        // The server rejects compaction of a future revision.
        if let Request::Compact(compact) = request
            && compact.revision <= self.revision
        {
            self.compacted = self.compacted.max(compact.revision);
        }
    }

    /// Updates the highest revision from a response.
    pub(super) fn answered(&mut self, response: &Response) {
        let revision = response.header().map_or(0, |header| header.revision);
        self.revision = self.revision.max(revision);
    }

    /// Updates the highest revision and the known deletes from a watch response.
    pub(super) fn watched(&mut self, response: &WatchResponse) {
        self.revision = self.revision.max(response.header.revision);
        let deletions = response.events.iter().filter(|event| event.kind == EventType::Delete);
        self.deletions.extend(deletions.map(|event| event.kv.mod_revision));
    }

    pub(super) fn delivered(&mut self, member: Member, revision: i64) {
        let delivered = self.delivered.entry(member).or_default();
        *delivered = (*delivered).max(revision);
    }

    pub(super) fn delivered_by(&self, member: Member) -> i64 {
        self.delivered.get(&member).copied().unwrap_or(0)
    }

    /// Returns the highest revision in `(after, to]` that is known to contain a delete.
    pub(super) fn deleted_between(&self, after: i64, to: i64) -> Option<i64> {
        self.deletions.range(after + 1..=to).next_back().copied()
    }

    pub(super) fn revision(&self) -> i64 {
        self.revision
    }

    pub(super) fn writes(&self) -> i64 {
        self.writes
    }

    /// Records that auto-compaction may have removed the revisions before `revision`.
    pub(super) fn forgets_before(&mut self, revision: i64) {
        self.compacted = self.compacted.max(revision);
    }

    pub(super) fn compacted(&self) -> i64 {
        self.compacted
    }
}

#[cfg(test)]
mod tests {
    use mettle_checker::history::{LeaseGrantRequest, LeaseRequest};

    use super::*;

    #[test]
    fn the_end_of_a_lease_may_make_a_revision() {
        let mut steering = RevisionTracker::default();
        steering.asked(&Request::LeaseGrant(LeaseGrantRequest { id: 1, ttl: 5 }));
        steering.asked(&Request::LeaseRevoke(LeaseRequest { id: 1 }));
        assert_eq!(steering.writes(), 1);
    }
}
