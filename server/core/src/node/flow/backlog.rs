//! Backpressure on followers: counts the bytes queued for the WAL writer and the applier.
//!
//! Both queues are unbounded because the event loop must never block. Instead, a member whose storage lags drops its
//! leader's appends, and the leader resends them. The leader's own proposals are limited before they become entries
//! ([`admission`](super::admission)).

use std::collections::VecDeque;

use crate::consensus::types::{AppendToken, Entry, Index, Message, MessageBody};
use crate::probe;

/// The entries queued for the WAL writer and the applier, counted in bytes.
pub(crate) struct Backlog {
    bytes_max: usize,
    bytes: usize,
    writing: VecDeque<(AppendToken, usize)>,
    applying: VecDeque<(Index, usize)>,
}

impl Backlog {
    /// Creates a backlog that accepts entries until `bytes_max` bytes are queued.
    pub(crate) fn new(bytes_max: usize) -> Backlog {
        Backlog { bytes_max, bytes: 0, writing: VecDeque::new(), applying: VecDeque::new() }
    }

    /// Returns the queued bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns whether to drop `message` because it carries entries and the backlog is full.
    pub(crate) fn should_drop(&self, message: &Message) -> bool {
        let MessageBody::Append { entries, .. } = &message.body else { return false };
        let should_drop = self.bytes >= self.bytes_max && !entries.is_empty();
        if should_drop {
            probe!("append dropped, storage is behind");
        }
        should_drop
    }

    /// Records a batch sent to the WAL writer.
    pub(crate) fn writes(&mut self, token: AppendToken, entries: &[Entry]) {
        let bytes = size(entries);
        self.bytes += bytes;
        self.writing.push_back((token, bytes));
    }

    /// Releases all batches up to `token`, which are now durable.
    pub(crate) fn wrote(&mut self, token: AppendToken) {
        while let Some((_, bytes)) = self.writing.pop_front_if(|(given, _)| *given <= token) {
            self.bytes -= bytes;
        }
    }

    /// Records entries sent to the applier.
    pub(crate) fn applies(&mut self, entries: &[Entry]) {
        let Some(last) = entries.last() else { return };
        let bytes = size(entries);
        self.bytes += bytes;
        self.applying.push_back((last.index, bytes));
    }

    /// Releases all entries up to `index`, which are now applied.
    pub(crate) fn applied(&mut self, index: Index) {
        while let Some((_, bytes)) = self.applying.pop_front_if(|(last, _)| *last <= index) {
            self.bytes -= bytes;
        }
    }
}

fn size(entries: &[Entry]) -> usize {
    entries.iter().map(Entry::size).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::types::Payload;

    fn entries(first: Index, count: u64) -> Vec<Entry> {
        let payload = Payload::Command(vec![0; 84].into());
        (first..first + count)
            .map(|index| Entry { term: 1, index, payload: payload.clone() })
            .collect()
    }

    fn append(entries: Vec<Entry>) -> Message {
        let body = MessageBody::Append { prev_index: 0, prev_term: 0, entries, commit: 0 };
        Message { from: 1, to: 2, term: 1, body }
    }

    #[test]
    fn appends_are_dropped_until_storage_catches_up() {
        let mut backlog = Backlog::new(400);
        backlog.writes(AppendToken(1), &entries(1, 2));
        backlog.applies(&entries(1, 1));
        assert!(!backlog.should_drop(&append(entries(3, 1))));
        backlog.writes(AppendToken(2), &entries(3, 1));
        assert!(backlog.should_drop(&append(entries(4, 1))));
        assert!(!backlog.should_drop(&append(vec![])), "an empty append carries the commit index");
        backlog.applied(1);
        assert!(!backlog.should_drop(&append(entries(4, 1))));
        backlog.wrote(AppendToken(2));
        assert_eq!(backlog.bytes, 0);
    }
}
