//! Decodes committed entries into a batch, and decides whether it can be applied without disk I/O.

use std::collections::VecDeque;

use crate::command::{Command, ProposalId};
use crate::consensus::types::{Entry, Membership, Payload};
use crate::mvcc::{AppliedMark, Store, StoreError};

/// Limits on the entry count and the size of a batch that is applied inline, on the async runtime.
const INLINE_ENTRIES_MAX: usize = 64;
const INLINE_BYTES_MAX: usize = 256 << 10;

/// Decoded committed entries that are not applied yet, in log order.
pub struct Batch {
    pub(super) decoded: VecDeque<(AppliedMark, DecodedEntry)>,
    /// Whether the batch is small and needs no disk I/O.
    pub(super) is_brief: bool,
}

/// The decoded payload of a log entry.
pub(super) enum DecodedEntry {
    /// A new leader's no-op entry.
    Nothing,
    /// A command, possibly a duplicate of an earlier proposal.
    Command(Command),
    /// A command on keys or leases, which an arbiter only records as applied.
    Skipped(ProposalId),
    /// A membership change: the resulting Raft configuration and the command that caused it.
    Members(Membership, Command),
}

impl Batch {
    /// Returns whether all entries are applied.
    pub fn is_done(&self) -> bool {
        self.decoded.is_empty()
    }

    /// Returns whether the next entries can be applied without a switch to a blocking thread.
    pub(crate) fn is_brief(&self) -> bool {
        self.is_brief
    }

    /// Decodes entries, skipping those at or below the applied index.
    pub fn read(store: &Store, entries: &[Entry]) -> Result<Batch, StoreError> {
        let applied = store.applied().index;
        let news = &entries[entries.partition_point(|entry| entry.index <= applied)..];
        let mark = |entry: &Entry| AppliedMark { index: entry.index, term: entry.term };
        let is_keyless = store.limits().is_keyless;
        let mut decoded = VecDeque::with_capacity(news.len());
        for entry in news {
            decoded.push_back((mark(entry), DecodedEntry::read(entry, is_keyless)?));
        }
        Ok(Batch { decoded, is_brief: false })
    }

    /// Decodes entries if they are few and can be applied from memory alone, which avoids a switch to a blocking
    /// thread. Returns `None` otherwise.
    pub fn brief(store: &Store, entries: &[Entry]) -> Result<Option<Batch>, StoreError> {
        if entries.len() > crate::threshold!(INLINE_ENTRIES_MAX, 1)
            || entries.iter().map(Entry::size).sum::<usize>()
                > crate::threshold!(INLINE_BYTES_MAX, 64)
        {
            return Ok(None);
        }
        let batch = Batch::read(store, entries)?;
        let bodies = batch.decoded.iter().filter_map(|(_, decoded)| match decoded {
            DecodedEntry::Nothing | DecodedEntry::Skipped(_) => None,
            DecodedEntry::Command(command) | DecodedEntry::Members(_, command) => {
                Some(&command.body)
            }
        });
        let is_brief = store.can_apply_inline(bodies);
        Ok(is_brief.then_some(Batch { is_brief, ..batch }))
    }
}

impl DecodedEntry {
    fn read(entry: &Entry, is_keyless: bool) -> Result<DecodedEntry, StoreError> {
        let decode = |bytes| decode(entry.index, bytes);
        Ok(match &entry.payload {
            Payload::Empty => DecodedEntry::Nothing,
            Payload::Command(bytes) => match decode(bytes)? {
                Command { header, body } if is_keyless && body.concerns_keys() => {
                    DecodedEntry::Skipped(header.id)
                }
                command => DecodedEntry::Command(command),
            },
            Payload::Membership { membership, command } => {
                DecodedEntry::Members(Membership::clone(membership), decode(command)?)
            }
        })
    }
}

/// Decodes a command. A failure is fatal: a member on a newer release may apply it, so skipping it would diverge.
fn decode(index: u64, bytes: &[u8]) -> Result<Command, StoreError> {
    Command::decode(bytes).map_err(|error| StoreError::Command { index, reason: error.to_string() })
}
