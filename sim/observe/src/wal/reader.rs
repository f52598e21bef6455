//! The parser that a server supplies for its WAL format.

use std::fmt;

/// Creates the WAL parser for one member.
pub type LogReader = fn() -> Box<dyn DurableLog>;

/// An incremental parser for the durable bytes of one member's WAL.
pub trait DurableLog: fmt::Debug + Send {
    /// Continues parsing segment `number`, whose entire contents are `bytes`. Bytes that are not yet a valid
    /// continuation of the log are left for the next call.
    fn read(&mut self, number: u64, bytes: &[u8]);
    /// Returns the number of the segment that the parser has reached.
    fn segment(&self) -> Option<u64>;
    /// Returns the end of the valid data in that segment, if it is recycled and stale bytes may follow.
    fn recycled_end(&self) -> Option<usize> {
        None
    }
    /// Returns the index after which the WAL's entries start. The durable state must cover all entries up to it.
    fn start(&self) -> u64;
    /// Returns the index of the last entry, or [`DurableLog::start`] if there is none.
    fn last(&self) -> u64;
    /// Returns the current term and the vote in that term, which is 0 if the member has not voted.
    fn vote(&self) -> (u64, u64);
    /// Returns the commit index that the member would recover at a restart. The default, `None`, means unknown.
    fn commit(&self) -> Option<u64> {
        None
    }
    /// Returns whether a valid record follows an invalid one in segment `number`, which indicates corruption and not a
    /// torn write. Defaults to `false`.
    fn is_damaged(&self, _number: u64, _bytes: &[u8]) -> bool {
        false
    }
    /// Returns the sequence number of a record that wrongly marks another record as durable although both were written
    /// together. Defaults to `None`.
    fn premature(&self) -> Option<u64> {
        None
    }
    /// Returns whether a later record marks the WAL's last contents as durable, so that their corruption would be
    /// detected and not mistaken for a torn write. Defaults to `true`.
    fn is_sealed(&self) -> bool {
        true
    }
    /// Returns whether to check that the server records each start in its WAL, reads each new vote back from disk, and
    /// makes each segment's removal durable before the next. Defaults to `false`.
    fn is_wary(&self) -> bool {
        false
    }
    /// Returns a digest of the entries after [`DurableLog::start`], computed as the member does after recovery.
    fn digest(&self) -> u32;
    /// Returns the term and the payload CRC of the entry at `index`.
    fn entry(&self, index: u64) -> Option<(u64, u32)>;
}
