//! Truncates the log after the store has been flushed.

use super::{Storage, wal_writer};
use crate::consensus::types::{Held, Index, Role, SnapshotMark};
use crate::log::log;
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

    /// Discards the entries that all data members hold. Above its size limit, the log keeps only what none holds.
    ///
    /// This also runs on every tick, because the data members catch up between flushes.
    pub(crate) fn truncate_as_arbiter(&mut self, node: &mut Context) {
        let Held { by_all, by_any } = node.core.held_by_data_members();
        let by_all = if planted!("arbiter_truncates_early") { by_any } else { by_all };
        let at_limit = node.core.place_of_tail(node.shared.config.limits.arbiter_log_bytes);
        let cut = by_all.max(at_limit.min(by_any)).min(self.truncation.durable());
        let first = node.core.first_index();
        if node.truncate_log(cut) {
            let what = if cut <= at_limit { "arbiter overflows" } else { "arbiter truncates" };
            probe::fact(probe::Fact::Other { what, number: cut });
            self.truncation.done(node.core.log_bytes());
            if cut > by_all {
                probe!("arbiter discards entries that a data member lacks");
                if by_all + 1 >= first {
                    log!(
                        warn,
                        "the log exceeds --bound-arbiter-log-bytes: discarding entries that a data member lacks. It \
                         can now catch up only from another data member"
                    );
                }
            }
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
