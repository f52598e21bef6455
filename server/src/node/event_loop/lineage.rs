//! Writes the marker of each term that this member leads, and keeps the [`History`] that peers see up to date.

use super::EventLoop;
use crate::command::{Lineage, Tenure};
use crate::consensus::types::{Entry, Index, Message, MessageBody, Payload, Role};
use crate::mvcc::Store;
use crate::peer::{Condition, History, Position};

/// The markers of the log.
pub(super) struct Markers {
    /// The last one that cannot be removed from the log any more.
    committed: Lineage,
    /// Later ones, in order.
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

/// The lineages of the markers among these entries.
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
    /// Takes over the markers that the log had at the start.
    pub(crate) fn resume_markers(&mut self, markers: Vec<Lineage>) {
        self.add_markers(markers);
        self.show_history();
    }

    /// Steps the core with a message.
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

    /// Keeps those of these markers, and of the pending ones, that the log has now.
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

    /// A snapshot has replaced the state.
    pub(super) fn reset_markers(&mut self) {
        let installed = self.shared.store().lineage();
        // The log may have gone on while the snapshot was installed.
        if index_of(&installed) >= index_of(&self.markers.committed) {
            self.markers.committed = installed;
        }
        self.add_markers(Vec::new());
    }

    /// A new leader proposes its marker before anything else.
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

    /// Updates the report. Peers must learn of a new marker before they get a message that depends on it.
    pub(super) fn show_history(&mut self) {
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
