//! Appends a *lineage marker* at the start of each term that this member leads, and updates the [`History`] that it
//! reports to peers. Markers identify a term uniquely, so members can detect that their logs have diverged.

use super::Integrity;
use crate::command::{Command, LeaderTerm, Lineage, RevisionSkip};
use crate::consensus::types::{Entry, Index, Message, MessageBody, Payload, Role};
use crate::mvcc::Store;
use crate::node::context::Context;
use crate::peer::{Condition, History, Position};

/// The lineage markers in the log: entries with which each new leader identifies its term.
pub(crate) struct Markers {
    /// The latest committed marker.
    committed: Lineage,
    /// The uncommitted markers, in log order.
    pending: Vec<Lineage>,
    /// Whether the restore that created this member asked for new revisions.
    is_restored: bool,
}

impl Markers {
    pub(crate) fn new(store: &Store) -> Markers {
        Markers { committed: store.lineage(), pending: Vec::new(), is_restored: false }
    }

    fn last(&self) -> &Lineage {
        self.pending.last().unwrap_or(&self.committed)
    }
}

/// Returns the lineage of each marker in `entries`.
pub fn markers_in(entries: &[Entry]) -> impl Iterator<Item = Lineage> {
    entries.iter().filter_map(|entry| match &entry.payload {
        Payload::Command(command) => Lineage::in_command(command),
        Payload::Empty | Payload::Membership { .. } => None,
    })
}

/// Returns the index of the last entry that is a client's write.
pub fn latest_write_in(entries: &[Entry]) -> Option<Index> {
    let is_write = |entry: &&Entry| matches!(&entry.payload, Payload::Command(command) if Command::is_client_write(command));
    entries.iter().rfind(is_write).map(|entry| entry.index)
}

fn index_of(marker: &Lineage) -> Index {
    marker.tenures.last().map_or(0, |tenure| tenure.index)
}

impl Integrity {
    /// Loads the markers that were found in the WAL at startup.
    pub(crate) fn resume_markers(
        &mut self,
        node: &mut Context,
        markers: Vec<Lineage>,
        is_restored: bool,
    ) {
        self.markers.is_restored = is_restored;
        self.add_markers(node, markers);
        self.publish_history(node);
    }

    /// Steps the core with `message`, and tracks the lineage markers that it appends.
    pub(crate) fn step(&mut self, node: &mut Context, message: Message) {
        let markers = match &message.body {
            MessageBody::Append { entries, .. } => Some(markers_in(entries).collect()),
            _ => None,
        };
        node.core.step(message);
        if let Some(markers) = markers {
            self.add_markers(node, markers);
        }
        self.mark_term(node);
    }

    /// Adds `markers` to the pending ones, and drops all that are not in the log or are already committed.
    fn add_markers(&mut self, node: &mut Context, markers: Vec<Lineage>) {
        let Markers { committed, pending, .. } = &mut self.markers;
        pending.extend(markers);
        pending.retain(|marker| {
            let is_in_log =
                |tenure: &LeaderTerm| node.core.term_at(tenure.index) == Some(tenure.term);
            index_of(marker) > index_of(committed) && marker.tenures.last().is_some_and(is_in_log)
        });
        pending.sort_by_key(index_of);
        pending.dedup();
    }

    /// Reloads the committed marker after a snapshot has replaced the store.
    pub(crate) fn reset_markers(&mut self, node: &mut Context) {
        let installed = node.shared.store().lineage();
        node.shared.register.own().note_write(node.shared.store().applied().index);
        // A later marker may have been committed while the snapshot was being installed.
        if index_of(&installed) >= index_of(&self.markers.committed) {
            self.markers.committed = installed;
        }
        self.add_markers(node, Vec::new());
    }

    /// Proposes this term's lineage marker if this member is a new leader. Must precede all other proposals.
    pub(crate) fn mark_term(&mut self, node: &mut Context) {
        if node.core.role() != Role::Leader {
            return;
        }
        let term = node.core.status().term;
        if self.markers.last().tenures.last().is_some_and(|tenure| tenure.term == term) {
            return;
        }
        let (index, nonce) = (node.core.last_index() + 1, node.shared.platform.entropy.next_u64());
        let mut lineage = self.markers.last().clone();
        let is_new_history = self.markers.is_restored && lineage.tenures.is_empty()
            || node.shared.register.own().vote_floor().is_some();
        let skips = is_new_history && !node.shared.config.limits.reuses_revisions;
        let skip = skips.then(|| RevisionSkip::new(&node.shared.platform));
        let marker = lineage.begin(LeaderTerm { term, index, nonce, is_forced: false }, skip);
        if node.core.propose(marker).is_ok() {
            self.markers.pending.push(lineage);
        }
    }

    /// Updates the history reported to peers. They must learn of a new marker before any message that depends on it.
    pub(crate) fn publish_history(&mut self, node: &mut Context) {
        let status = node.core.status();
        let count = self
            .markers
            .pending
            .iter()
            .take_while(|marker| index_of(marker) <= status.commit)
            .count();
        if let Some(marker) = self.markers.pending.drain(..count).next_back() {
            self.markers.committed = marker;
        }
        let at = |index| Position { term: node.core.term_at(index).unwrap_or(0), index };
        let own = node.shared.register.own();
        let mut report = own.report();
        report.condition =
            if status.leader == 0 { Condition::Leaderless } else { Condition::Serving };
        report.term = status.term;
        let History { lineage, committed, last } = &mut report.history;
        let was_empty = last.index == 0;
        (*committed, *last) = (at(status.commit), at(node.core.last_index()));
        let is_new = lineage != self.markers.last();
        if is_new {
            lineage.clone_from(self.markers.last());
        }
        if is_new || count > 0 || was_empty != (last.index == 0) {
            own.announce();
        }
    }
}
