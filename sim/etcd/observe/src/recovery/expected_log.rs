//! What a member's WAL must hold, derived from Raft's batches without any of the WAL's code.
//!
//! Recovery must return the log as it was after some batch, no earlier than the last that was reported durable. Any
//! prefix of the entries may have been truncated.

use std::collections::VecDeque;
use std::fmt;

/// A change to a log, as in [`StorageEvent::Submitted`](mettle_platform::hook::StorageEvent::Submitted).
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub(super) token: u64,
    pub(super) hard_state: Option<[u64; 3]>,
    pub(super) snapshot: Option<(u64, u64)>,
    pub(super) entries: Vec<(u64, u64, u32)>,
}

/// The contents of a WAL.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Log {
    /// The term, vote and commit index, if they are known.
    pub hard_state: Option<[u64; 3]>,
    /// The index and term just before the first entry.
    pub start: (u64, u64),
    /// The index, term and payload CRC of each entry.
    pub entries: Vec<(u64, u64, u32)>,
}

impl Log {
    fn last(&self) -> (u64, u64) {
        self.entries.last().map_or(self.start, |&(index, term, _)| (index, term))
    }

    /// Applies a batch. Returns its kind, unless it only appends.
    fn apply(&mut self, batch: &Batch) -> Option<&'static str> {
        let (last, _) = self.last();
        let mut kind = None;
        if let Some(new) = batch.hard_state {
            let old = self.hard_state.replace(new);
            kind = old.is_some_and(|old| old[..2] != new[..2]).then_some("new term or vote");
        }
        if let Some(start) = batch.snapshot {
            (self.start, self.entries) = (start, Vec::new());
            kind = Some(if batch.token == 0 { "start" } else { "snapshot record" });
        } else if let Some(&(first, ..)) = batch.entries.first().filter(|it| it.0 <= last) {
            self.entries.retain(|(index, ..)| *index < first);
            kind = Some("entries overwritten");
        }
        self.entries.extend(&batch.entries);
        match batch.snapshot {
            _ if self.last().0 >= last => kind,
            Some(_) => Some("log shortened by a snapshot"),
            None => Some("log shortened by entries"),
        }
    }

    /// Returns the log that continues a state at this index and term: this one if it has that entry, or an empty one.
    pub(super) fn continuing(&self, applied: (u64, u64)) -> Log {
        if self.start == applied || self.entries.iter().any(|it| (it.0, it.1) == applied) {
            return self.clone();
        }
        Log { hard_state: self.hard_state, start: applied, entries: Vec::new() }
    }

    /// Returns whether `found` is this log, without a prefix of its entries.
    fn matches(&self, found: &Log) -> bool {
        let truncated = self.entries.partition_point(|(index, ..)| *index <= found.start.0);
        let (gone, kept) = self.entries.split_at(truncated);
        gone.last().map_or(self.start, |&(index, term, _)| (index, term)) == found.start
            && kept == found.entries
            && (self.hard_state.is_none() || self.hard_state == found.hard_state)
    }
}

impl fmt::Display for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ((start, start_term), (last, term)) = (self.start, self.last());
        write!(f, "entries after {start} (term {start_term}) up to {last} (term {term})")?;
        let Some([term, vote, commit]) = self.hard_state else { return Ok(()) };
        write!(f, ", term {term}, vote {vote:016x} and commit index {commit}")
    }
}

#[derive(Debug, Default)]
pub(super) struct ExpectedLog {
    durable: Log,
    pub(super) pending: VecDeque<Batch>,
}

impl ExpectedLog {
    /// Records that the batches up to `token` are durable, and returns the name of this moment.
    pub(super) fn persisted(&mut self, token: u64) -> &'static str {
        let mut moment = "entries appended";
        while let Some(batch) = self.pending.pop_front_if(|batch| batch.token <= token) {
            moment = self.durable.apply(&batch).unwrap_or(moment);
        }
        moment
    }

    pub(super) fn check(&self, found: &Log) -> Result<(), String> {
        let (mut log, mut pending) = (self.durable.clone(), self.pending.iter());
        while !log.matches(found) {
            let Some(batch) = pending.next() else {
                let (durable, count) = (&self.durable, self.pending.len());
                return Err(format!(
                    "recovers {found}, but Raft has stored {durable}, with {count} more batches in flight"
                ));
            };
            log.apply(batch);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_log_after_a_durable_or_pending_batch_may_be_recovered() {
        let (hard_state, entries) = (Some([1, 7, 0]), vec![(1, 1, 0), (2, 1, 0), (3, 1, 0)]);
        let log = |start, entries: &[_]| Log { hard_state, start, entries: entries.to_vec() };
        let mut expected = ExpectedLog::default();
        expected.pending.extend([
            Batch { token: 1, hard_state, entries: entries.clone(), snapshot: None },
            Batch { token: 2, snapshot: Some((2, 2)), ..Batch::default() },
        ]);
        expected.persisted(1);
        for right in [log((0, 0), &entries), log((1, 1), &entries[1..]), log((2, 2), &[])] {
            assert_eq!(expected.check(&right), Ok(()));
        }
        let no_vote = Log { hard_state: Some([1, 0, 0]), ..log((0, 0), &entries) };
        for wrong in [log((0, 0), &entries[..2]), log((2, 2), &entries[2..]), no_vote] {
            assert!(expected.check(&wrong).is_err(), "{wrong}");
        }
        assert_eq!(expected.persisted(2), "log shortened by a snapshot");
        assert!(expected.check(&log((0, 0), &entries)).is_err());
    }
}
