//! Appends a lineage marker for each term that this member leads, and updates the [`History`] that it reports to peers.

use super::EventLoop;
use crate::command::{Lineage, Tenure};
use crate::consensus::types::{Entry, Index, Message, MessageBody, Payload, Role};
use crate::mvcc::Store;
use crate::peer::{Condition, History, Position};

/// The lineage markers in the log: entries with which each new leader identifies its term.
pub(super) struct Markers {
    /// The latest committed marker.
    committed: Lineage,
    /// The uncommitted markers, in log order.
    pending: Vec<Lineage>,
}

impl Markers {
    pub(super) fn new(store: &Store) -> Markers {
        Markers { committed: store.lineage(), pending: Vec::new() }
    }

    fn last(&self) -> &Lineage {
        self.pending.last().unwrap_or(&self.committed)
    }
}

/// Returns the lineage of each marker in `entries`.
pub(crate) fn markers_in(entries: &[Entry]) -> impl Iterator<Item = Lineage> {
    entries.iter().filter_map(|entry| match &entry.payload {
        Payload::Command(command) => Lineage::in_command(command),
        Payload::Empty | Payload::Membership { .. } => None,
    })
}

fn index_of(marker: &Lineage) -> Index {
    marker.tenures.last().map_or(0, |tenure| tenure.index)
}

impl EventLoop {
    /// Loads the markers that were found in the WAL at startup.
    pub(crate) fn resume_markers(&mut self, markers: Vec<Lineage>) {
        self.add_markers(markers);
        self.publish_history();
    }

    /// Steps the core with `message`, and tracks the lineage markers that it appends.
    pub(super) fn step(&mut self, message: Message) {
        let markers = match &message.body {
            MessageBody::Append { entries, .. } => Some(markers_in(entries).collect()),
            _ => None,
        };
        self.core.step(message);
        if let Some(markers) = markers {
            self.add_markers(markers);
        }
        self.mark_term();
    }

    /// Adds `markers` to the pending ones, and drops all that are not in the log or are already committed.
    fn add_markers(&mut self, markers: Vec<Lineage>) {
        let Markers { committed, pending } = &mut self.markers;
        pending.extend(markers);
        pending.retain(|marker| {
            let is_in_log = |tenure: &Tenure| self.core.term_at(tenure.index) == Some(tenure.term);
            index_of(marker) > index_of(committed) && marker.tenures.last().is_some_and(is_in_log)
        });
        pending.sort_by_key(index_of);
        pending.dedup();
    }

    /// Reloads the committed marker after a snapshot has replaced the store.
    pub(super) fn reset_markers(&mut self) {
        let installed = self.shared.store().lineage();
        // A later marker may have been committed while the snapshot was being installed.
        if index_of(&installed) >= index_of(&self.markers.committed) {
            self.markers.committed = installed;
        }
        self.add_markers(Vec::new());
    }

    /// Proposes this term's lineage marker if this member is a new leader. Must precede all other proposals.
    pub(super) fn mark_term(&mut self) {
        if self.core.role() != Role::Leader {
            return;
        }
        let term = self.core.status().term;
        if self.markers.last().tenures.last().is_some_and(|tenure| tenure.term == term) {
            return;
        }
        let (index, nonce) = (self.core.last_index() + 1, self.shared.platform.entropy.next_u64());
        let mut lineage = self.markers.last().clone();
        if self.core.propose(lineage.begin(Tenure { term, index, nonce, is_forced: false })).is_ok()
        {
            self.markers.pending.push(lineage);
        }
    }

    /// Updates the history reported to peers. They must learn of a new marker before any message that depends on it.
    pub(super) fn publish_history(&mut self) {
        let status = self.core.status();
        let count = self
            .markers
            .pending
            .iter()
            .take_while(|marker| index_of(marker) <= status.commit)
            .count();
        if let Some(marker) = self.markers.pending.drain(..count).next_back() {
            self.markers.committed = marker;
        }
        let at = |index| Position { term: self.core.term_at(index).unwrap_or(0), index };
        let own = self.shared.register.own();
        let mut report = own.report();
        report.condition =
            if status.leader == 0 { Condition::Leaderless } else { Condition::Serving };
        report.term = status.term;
        let History { lineage, committed, last } = &mut report.history;
        let was_empty = last.index == 0;
        (*committed, *last) = (at(status.commit), at(self.core.last_index()));
        let is_new = lineage != self.markers.last();
        if is_new {
            lineage.clone_from(self.markers.last());
        }
        if is_new || count > 0 || was_empty != (last.index == 0) {
            own.announce();
        }
    }
}
