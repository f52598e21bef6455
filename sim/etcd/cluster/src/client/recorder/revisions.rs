//! Tracks the revisions that the workload depends on: highest seen, compacted, deleted and delivered.

use std::collections::{BTreeMap, BTreeSet};

use mettle_checker::history::{EventType, Request, Response, RpcError, WatchResponse};
use mettle_scenarios::Plan;
use mettle_scenarios::settings::Traffic;
use mettle_world::member::Member;

use super::Recorder;

/// What clients collectively know about the store's revisions.
#[derive(Debug, Default)]
pub(super) struct RevisionTracker {
    /// Per member, the revision up to which the watcher collecting checker evidence has received all events.
    delivered: BTreeMap<Member, i64>,
    /// Highest revision seen in any response.
    revision: i64,
    /// Highest revision that may have been compacted.
    compacted: i64,
    /// Highest compact revision that a rejected read or a cancelled watch implies.
    reported_compaction: i64,
    /// Number of requests that may have created a revision.
    writes: i64,
    /// The revision up to which the epoch has the history of an earlier one.
    inherited: i64,
    /// The revision at which the epoch opened, if a restore or a force has skipped ahead to it.
    skipped: i64,
    /// Revisions in which a watcher saw a delete event.
    deletions: BTreeSet<i64>,
}

impl RevisionTracker {
    #[cfg(madsim)]
    pub(super) fn restart(&mut self, inherited: i64, revision: i64) {
        let (writes, skipped) =
            (self.writes, if revision > self.writes + 1 { revision } else { 0 });
        *self =
            Self { revision, compacted: revision, writes, inherited, skipped, ..Self::default() };
    }

    /// Updates the state for a request that is about to be sent.
    pub(super) fn on_request(&mut self, request: &Request) {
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
    pub(super) fn on_response(&mut self, response: &Response) {
        let revision = response.header().map_or(0, |header| header.revision);
        self.revision = self.revision.max(revision);
    }

    /// Notes the compaction that a rejected read implies.
    pub(super) fn on_error(&mut self, request: &Request, error: &RpcError) {
        if let Request::Range(range) = request
            && error.message.ends_with("required revision has been compacted")
        {
            self.on_compacted(range.revision.saturating_add(1));
        }
    }

    /// Notes that a client was refused the revisions before `revision`. Skipped revisions are refused in the same way,
    /// and imply no compaction.
    fn on_compacted(&mut self, revision: i64) {
        if revision <= self.inherited || revision > self.skipped {
            self.reported_compaction = self.reported_compaction.max(revision);
        }
    }

    /// Updates the revisions and the known deletes from a watch response.
    pub(super) fn on_watch_response(&mut self, response: &WatchResponse) {
        self.revision = self.revision.max(response.header.revision);
        self.on_compacted(response.compact_revision);
        let deletions = response.events.iter().filter(|event| event.kind == EventType::Delete);
        self.deletions.extend(deletions.map(|event| event.kv.mod_revision));
    }
}

impl Recorder {
    /// Records that the watcher collecting checker evidence at `member` has received all events up to `revision`.
    pub fn delivered(&self, member: Member, revision: i64) {
        let mut state = self.state();
        let delivered = state.revisions.delivered.entry(member).or_default();
        *delivered = revision.max(*delivered);
    }

    /// Returns the revision up to which the watcher collecting checker evidence at `member` has received all events.
    pub(crate) fn delivered_by(&self, member: Member) -> i64 {
        self.state().revisions.delivered.get(&member).copied().unwrap_or(0)
    }

    /// Returns the highest revision that clients may compact. Unless the plan allows more, that is the revision which
    /// all watchers collecting checker evidence have reached.
    pub fn compactable(&self, plan: &Plan) -> i64 {
        let members = Member::all(plan.members).filter(|it| plan.arbiter() != Some((*it).into()));
        self.compactable_for(&plan.traffic, &members.collect::<Vec<_>>())
    }

    /// Like [`Recorder::compactable`], for the watchers at these members.
    pub(crate) fn compactable_for(&self, traffic: &Traffic, members: &[Member]) -> i64 {
        if !traffic.evidence || traffic.compact_ahead {
            return self.revision();
        }
        members.iter().map(|member| self.delivered_by(*member)).min().unwrap_or(0)
    }

    /// Returns the highest revision in `(after, to]` that is known to contain a delete.
    pub(crate) fn deleted_between(&self, after: i64, to: i64) -> Option<i64> {
        self.state().revisions.deletions.range(after + 1..=to).next_back().copied()
    }

    /// Returns the highest revision that any client has seen.
    pub fn revision(&self) -> i64 {
        self.state().revisions.revision
    }

    /// Returns the number of requests so far that may have created a revision, plus the skipped revisions.
    pub fn writes(&self) -> i64 {
        let revisions = &self.state().revisions;
        revisions.writes + revisions.skipped
    }

    /// Returns the highest revision that may have been compacted.
    pub fn compacted(&self) -> i64 {
        self.state().revisions.compacted
    }

    /// Returns the highest compact revision that a rejected read or a cancelled watch implies, or 0.
    #[cfg(madsim)]
    pub(crate) fn reported_compaction(&self) -> i64 {
        self.state().revisions.reported_compaction
    }

    /// Records that auto-compaction may have removed the revisions before `revision`.
    pub fn forgets_before(&self, revision: i64) {
        let compacted = &mut self.state().revisions.compacted;
        *compacted = revision.max(*compacted);
    }
}

#[cfg(test)]
mod tests {
    use mettle_checker::history::{LeaseGrantRequest, LeaseRequest};

    use super::*;

    #[test]
    fn the_end_of_a_lease_may_make_a_revision() {
        let mut revisions = RevisionTracker::default();
        revisions.on_request(&Request::LeaseGrant(LeaseGrantRequest { id: 1, ttl: 5 }));
        revisions.on_request(&Request::LeaseRevoke(LeaseRequest { id: 1 }));
        assert_eq!(revisions.writes, 1);
    }

    #[test]
    fn only_a_refusal_outside_the_skipped_revisions_implies_a_compaction() {
        let mut revisions =
            RevisionTracker { inherited: 20, skipped: 1000, ..RevisionTracker::default() };
        let mut implied = |compact_revision| {
            revisions.on_watch_response(&WatchResponse { compact_revision, ..Default::default() });
            revisions.reported_compaction
        };
        assert_eq!([1000, 21, 20, 1001].map(&mut implied), [0, 0, 20, 1001]);
    }
}
