//! Runs the state digest comparison: publishes this member's digest through the log, and checks its peers' digests.

use super::Integrity;
use crate::command::{Body, CorruptAlarm, DigestReport};
use crate::consensus::types::{Index, Role};
use crate::node::Fatal;
use crate::node::context::Context;
use crate::node::integrity::corruption_check::{CheckInput, Step};
use crate::node::integrity::digest_audit::Finding;
use crate::planted;

/// Heartbeat intervals between two publications of the leader's state digest.
pub(crate) const AUDIT_TICKS: u32 = 100;

impl Integrity {
    /// Runs every tick: publishes the leader's digest when due, and advances the corruption check.
    pub(crate) fn compare_states(&mut self, node: &mut Context) {
        let (store, status) = (node.shared.store(), node.core.status());
        let (leads, newest) = (status.role == Role::Leader, store.newest_digest());
        let can_compare = status.leader != 0 && node.core.membership().voters.len() > 1;
        self.ticks_to_audit = self.ticks_to_audit.saturating_sub(1);
        if self.ticks_to_audit == 0 && leads {
            self.ticks_to_audit = crate::threshold!(AUDIT_TICKS, 4);
            if can_compare && let Some(statement) = self.audit.begin(newest) {
                node.propose_untracked(&Body::Audit(statement));
            }
        }
        // Voters cannot publish digests without a leader, so that time does not count toward the timeout.
        if can_compare && let Some(index) = self.audit.tick(&node.core.membership().voters) {
            node.raise_corrupt(index);
        }
        let (applied, compacted) = (node.applied, store.compact_revision());
        let own = node.shared.identity.member_id;
        match self.checks.tick(CheckInput { leads, can_compare, applied, compacted, newest }) {
            None => {}
            Some(Step::Fill(count)) => {
                (0..count)
                    .for_each(|_| node.propose_untracked(&Body::Audit(DigestReport::filler(own))));
            }
            Some(Step::Publish(index, digest)) => {
                node.propose_untracked(&Body::Audit(DigestReport::after(own, index, digest)));
            }
        }
    }

    /// Handles an applied digest report. `is_own` is true if this process proposed it.
    pub(crate) fn on_statement(&mut self, node: &mut Context, said: DigestReport, is_own: bool) {
        if is_own && self.checks.on_own_statement(said, node.applied) {
            let index = said.entry();
            tracing::info!(index, "corruption check: published this member's state digest");
        }
        if said.is_filler() {
            return;
        }
        let digest = node.shared.store().digest_after(said.entry());
        if digest.is_some_and(|own| own != said.digest) {
            node.shared.metrics.digests_differed.add(1);
        }
        if planted!("digest_mismatch_ignored") {
            return;
        }
        match self.audit.record(said, digest, &node.core.membership().voters) {
            Finding::Nothing => {
                if self.audit.is_undecided(said.entry(), &node.core.membership().voters) {
                    node.raise_corrupt(said.entry());
                }
            }
            Finding::Disagree(statement) => {
                tracing::error!(
                    index = said.entry(),
                    said_by = format_args!("{:x}", said.member),
                    "state digests differ between members at this index"
                );
                node.propose_untracked(&Body::Audit(statement));
            }
            Finding::Wrong { index } => node.ending = Some(Fatal::Differs { index }),
        }
    }
}

impl Context {
    /// Raises the CORRUPT alarm if this member is the leader. No quorum agrees on a digest, so no repair is possible.
    ///
    /// # Source
    /// etcd `etcdserver/corrupt.go`: the alarm names member 0 when no majority has the same hash.
    fn raise_corrupt(&mut self, index: Index) {
        if self.core.role() == Role::Leader {
            tracing::error!(
                index,
                "state digests differ and no quorum agrees: raising the CORRUPT alarm. \
                 Restore a snapshot, or restart one member with --force-new-cluster"
            );
            self.propose_untracked(&Body::Corruption(CorruptAlarm { member: 0, is_raised: true }));
        }
    }
}
