//! Truncates the log after the store has been flushed.

use super::{Storage, wal_writer};
use crate::command::{Alarm, Body};
use crate::consensus::types::{Held, Index, Role, SnapshotMark};
use crate::node::context::Context;
use crate::node::handle::Shared;
use crate::node::integrity::repair_stats::RepairMethod;
use crate::{planted, probe};

impl Storage {
    /// Truncates the log as far as possible now that the store is durable up to `index`.
    pub(crate) fn on_flushed(&mut self, node: &mut Context, index: Index) {
        let index = if planted!("truncate_to_applied") { node.applied } else { index };
        probe::storage(probe::StorageEvent::Flushed(index));
        self.truncation
            .set_cluster_size(node.shared.known_members().map_or(usize::MAX, |known| known.len()));
        let place_of_tail = |bytes_max| node.core.place_of_tail(bytes_max);
        let cut = self.truncation.truncation_index(index, node.held_by_all(), place_of_tail);
        if node.core.is_arbiter() {
            self.truncate_as_arbiter(node);
        } else {
            node.truncate_log(cut);
        }
        if self.truncation.takes_damage()
            && let Some(mark) = node.mark_at(index)
        {
            let _ = node.writer.send(wal_writer::Job::CutDamage(mark));
        }
        node.report_repaired(RepairMethod::StateFromMemory);
        self.truncation.done(node.core.log_bytes());
    }

    /// Discards the entries that all data members hold. Above its size limit, the log keeps only what fewer than two
    /// hold, because the loss of one disk must lose nothing.
    ///
    /// This also runs on every tick, because the data members catch up between flushes.
    pub(crate) fn truncate_as_arbiter(&mut self, node: &mut Context) {
        let Held { by_all, by_two } = node.core.held_by_data_members();
        let by_all = if planted!("arbiter_truncates_early") { node.applied } else { by_all };
        let bytes_max = node.shared.config.limits.arbiter_log_bytes;
        let at_limit = node.core.place_of_tail(bytes_max);
        let cut = by_all.max(at_limit.min(by_two)).min(self.truncation.durable());
        if node.truncate_log(cut) {
            let what = if cut <= by_all { "arbiter truncates" } else { "arbiter overflows" };
            probe::fact(probe::Fact::Other { what, number: cut });
            self.truncation.done(node.core.log_bytes());
        }
        let dispensable = by_two.max(node.core.first_index());
        if at_limit > dispensable {
            self.set_arbiter_alarm(node, true);
        } else if self.arbiter_alarm.is_some()
            && node.core.place_of_tail(bytes_max / 2) <= dispensable
        {
            self.set_arbiter_alarm(node, false);
        }
    }

    /// Stops or allows the writes that would grow an arbiter's log. Deletes and membership changes always go on.
    fn set_arbiter_alarm(&mut self, node: &mut Context, is_raised: bool) {
        let (member, now) = (node.shared.identity.member_id, node.shared.platform.clock.now());
        let is_due =
            self.arbiter_alarm.is_none_or(|at| now - at >= node.shared.config.election_timeout);
        if node.shared.store().cluster().alarms.contains(&member) == is_raised {
            // A proposal that is still in flight may raise it.
            if is_raised {
                self.arbiter_alarm.get_or_insert(now);
            } else if is_due {
                self.arbiter_alarm = None;
            }
        } else if is_due {
            if is_raised {
                tracing::warn!(
                    "the log that only one data member holds exceeds --bound-arbiter-log-bytes: raising the NOSPACE \
                     alarm. Start, replace or remove the other data member"
                );
            }
            self.arbiter_alarm = Some(now);
            node.propose_untracked(&Body::Alarm(Alarm { member, is_raised }));
        }
    }
}

impl Context {
    /// Truncates the log up to `index`. Returns whether anything was discarded.
    fn truncate_log(&mut self, index: Index) -> bool {
        let Some(mark) = self.mark_at(index).filter(|_| index > self.core.first_index()) else {
            return false;
        };
        probe::storage(probe::StorageEvent::Flushed(index));
        self.core.compact(index);
        let _ = self.writer.send(wal_writer::Job::Cut(mark));
        probe!("log truncated");
        true
    }

    /// Returns the snapshot metadata for truncating the log at `index`, if the log still has that entry's term.
    pub(crate) fn mark_at(&self, index: Index) -> Option<SnapshotMark> {
        Some(SnapshotMark { index, term: self.core.term_at(index)?, ..SnapshotMark::default() })
    }

    /// Returns the highest index up to which no peer needs entries from this member.
    ///
    /// Only the leader knows the match indexes. While a peer is unreachable, a follower keeps as much as it can,
    /// because it may be the leader when that peer returns.
    fn held_by_all(&self) -> Index {
        let Shared { identity, config, platform, traffic, .. } = &*self.shared;
        let (now, absence_max) = (platform.clock.now(), config.limits.absence_max);
        if self.core.role() == Role::Leader {
            return self.core.held_by_all(|id| traffic.silence(id, now) < absence_max);
        }
        // A live peer sends a message at least once per election timeout.
        let away = 2 * config.election_timeout..absence_max;
        let mut others = self.core.membership().everyone();
        others.retain(|id| *id != identity.member_id);
        let is_missed = others.into_iter().any(|id| away.contains(&traffic.silence(id, now)));
        if is_missed { 0 } else { Index::MAX }
    }
}
