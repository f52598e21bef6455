//! `[limits]`: how much a member takes, keeps and does at a time.
//!
//! What is absent is what a real member has, but for the log's segments, which are small in every run.
//! A swarm draws small limits, so that a run of a minute meets each of them.

use serde::{Deserialize, Serialize};

use super::value::Least;
use super::{Keyed, Value};
use crate::error::LoadError;
use crate::number::{Number, Spread};
use crate::reader::Keys;
use crate::time::Draw;

/// How much a member takes, keeps and does at a time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    default,
    deny_unknown_fields,
    bound(
        serialize = "T::Number: Serialize",
        deserialize = "T::Number: Deserialize<'de>, LimitSettings<T>: Default"
    )
)]
pub struct LimitSettings<T: Value = u64> {
    /// Most bytes of entries in one append.
    pub append_bytes: T::Number,
    /// Most appends in flight to one follower.
    pub inflight_appends: T::Number,
    /// Events that wait for the event loop.
    pub inbox_events: T::Number,
    /// Events that the event loop takes in one turn.
    pub turn_events: T::Number,
    /// Proposals that wait for a leader.
    pub waiting_proposals: T::Number,
    /// Bytes of entries that are not applied yet, after which a member takes no more.
    pub unapplied_bytes: T::Number,
    /// Messages that wait for a peer, on each connection.
    pub outbox_messages: T::Number,
    /// Bytes of messages that wait for a peer, on each connection; a single message may be larger.
    pub outbox_bytes: T::Number,
    /// A segment of the log is closed at this size.
    pub wal_segment_bytes: T::Number,
    /// Entries that wait together are written as one batch of the log, up to so many bytes.
    pub wal_batch_bytes: T::Number,
    /// Bytes of the log that are gathered before they are written.
    pub wal_buffer_bytes: T::Number,
    /// Old segments of the log that are kept, so that new ones are written over them. A plan of version 1 without this key has none.
    pub wal_spare_segments: T::Number,
    /// 1: every sync of the log is read back from the medium; 0: only those with a new term or vote.
    pub wal_read_back: T::Number,
    /// Most records that a compaction removes at a time.
    pub compaction_step: T::Number,
    /// Most bytes of one chunk of a snapshot.
    pub chunk_bytes: T::Number,
    /// Bytes of records that are kept in memory, so that reading them needs no disk.
    pub values_bytes: T::Number,
    /// Bytes of records that are applied and not in the state's file yet, after which writes wait for the file.
    pub unstored_bytes: T::Number,
    /// 1: a new state lies in redb; 0: in segments, each a quarter of `unstored_bytes`.
    pub redb: T::Number,
    /// 1: members compare their states at each start, every 3 s and after compactions; 0: only while entries come.
    pub corruption_checks: T::Number,
    /// 1: JSON is served at an address of its own, in every life, as with `--listen-client-http-urls`; 0: beside gRPC.
    pub http_apart: T::Number,
    /// Seconds that a member waits for a client's first words, and for each piece of a request; 0: for ever.
    pub slow_client_s: T::Number,
    /// Responses that wait for a watch stream.
    pub stream_responses: T::Number,
    /// Bytes of events that wait for all watch streams together.
    pub streams_bytes: T::Number,
    /// Bytes of events in one response of a watch, and in one fragment.
    pub response_bytes: T::Number,
    /// Most changes read for one watcher at a time.
    pub scan_changes: T::Number,
    /// Most watchers that catch up at a time.
    pub sync_watchers: T::Number,
    /// Bytes of the last events that are kept for watchers which missed only these.
    pub recent_bytes: T::Number,
    /// 1: a member has these limits in its first life, the usual ones after a restart, these after the next, and so on.
    pub alternate: T::Number,
}

impl LimitSettings<Draw> {
    pub(crate) fn read(keys: &mut Keys<'_>) -> Result<LimitSettings<Draw>, LoadError> {
        let redb = keys.choice("redb", 0..=1, 0, Spread::Wide)?;
        let wal_read_back = keys.choice("wal_read_back", 0..=1, 0, Spread::Wide)?;
        let corruption_checks = keys.choice("corruption_checks", 0..=1, 0, Spread::Wide)?;
        let http_apart = keys.choice("http_apart", 0..=1, 0, Spread::Wide)?;
        let slow_client_s = keys.choice("slow_client_s", 0..=3600, 30, Spread::Wide)?;
        let alternate = keys.choice("alternate", 0..=1, 0, Spread::Wide)?;
        let mut limit = |key, least, usual: u64| -> Result<Number, LoadError> {
            keys.choice(key, least..=usual.max(1 << 30), usual, Spread::Wide)
        };
        Ok(LimitSettings {
            append_bytes: limit("append_bytes", 1, 512 << 10)?,
            inflight_appends: limit("inflight_appends", 1, 512)?,
            inbox_events: limit("inbox_events", 1, 4096)?,
            turn_events: limit("turn_events", 1, 64)?,
            waiting_proposals: limit("waiting_proposals", 1, 1024)?,
            unapplied_bytes: limit("unapplied_bytes", 1, 64 << 20)?,
            outbox_messages: limit("outbox_messages", 1, 1024)?,
            outbox_bytes: limit("outbox_bytes", 1, 32 << 20)?,
            wal_segment_bytes: limit("wal_segment_bytes", 8 << 10, 64 << 10)?,
            wal_batch_bytes: limit("wal_batch_bytes", 1, 512 << 10)?,
            wal_buffer_bytes: limit("wal_buffer_bytes", 1, 1 << 20)?,
            wal_spare_segments: limit("wal_spare_segments", 0, 8)?,
            wal_read_back,
            compaction_step: limit("compaction_step", 1, 1000)?,
            chunk_bytes: limit("chunk_bytes", 64, 256 << 10)?,
            values_bytes: limit("values_bytes", 0, 16 << 20)?,
            unstored_bytes: limit("unstored_bytes", 0, 16 << 20)?,
            redb,
            corruption_checks,
            http_apart,
            slow_client_s,
            stream_responses: limit("stream_responses", 1, 128)?,
            streams_bytes: limit("streams_bytes", 1, 64 << 20)?,
            response_bytes: limit("response_bytes", 1, 1 << 20)?,
            scan_changes: limit("scan_changes", 1, 1000)?,
            sync_watchers: limit("sync_watchers", 1, 512)?,
            recent_bytes: limit("recent_bytes", 0, 16 << 20)?,
            alternate,
        })
    }

    /// Draws the limits that are left open.
    pub fn draw(&self, keyed: &mut impl Keyed) -> LimitSettings {
        LimitSettings {
            append_bytes: self.append_bytes.draw("append_bytes", keyed),
            inflight_appends: self.inflight_appends.draw("inflight_appends", keyed),
            inbox_events: self.inbox_events.draw("inbox_events", keyed),
            turn_events: self.turn_events.draw("turn_events", keyed),
            waiting_proposals: self.waiting_proposals.draw("waiting_proposals", keyed),
            unapplied_bytes: self.unapplied_bytes.draw("unapplied_bytes", keyed),
            outbox_messages: self.outbox_messages.draw("outbox_messages", keyed),
            outbox_bytes: self.outbox_bytes.draw("outbox_bytes", keyed),
            wal_segment_bytes: self.wal_segment_bytes.draw("wal_segment_bytes", keyed),
            wal_batch_bytes: self.wal_batch_bytes.draw("wal_batch_bytes", keyed),
            wal_buffer_bytes: self.wal_buffer_bytes.draw("wal_buffer_bytes", keyed),
            wal_spare_segments: self.wal_spare_segments.draw("wal_spare_segments", keyed),
            wal_read_back: self.wal_read_back.draw("wal_read_back", keyed),
            compaction_step: self.compaction_step.draw("compaction_step", keyed),
            chunk_bytes: self.chunk_bytes.draw("chunk_bytes", keyed),
            values_bytes: self.values_bytes.draw("values_bytes", keyed),
            unstored_bytes: self.unstored_bytes.draw("unstored_bytes", keyed),
            redb: self.redb.draw("redb", keyed),
            corruption_checks: self.corruption_checks.draw("corruption_checks", keyed),
            http_apart: self.http_apart.draw("http_apart", keyed),
            slow_client_s: self.slow_client_s.draw("slow_client_s", keyed),
            stream_responses: self.stream_responses.draw("stream_responses", keyed),
            streams_bytes: self.streams_bytes.draw("streams_bytes", keyed),
            response_bytes: self.response_bytes.draw("response_bytes", keyed),
            scan_changes: self.scan_changes.draw("scan_changes", keyed),
            sync_watchers: self.sync_watchers.draw("sync_watchers", keyed),
            recent_bytes: self.recent_bytes.draw("recent_bytes", keyed),
            alternate: self.alternate.draw("alternate", keyed),
        }
    }
}

impl LimitSettings {
    /// The limits of a scenario that sets none.
    pub(crate) fn shipped() -> LimitSettings {
        LimitSettings::<Draw>::default().draw(&mut Least)
    }

    /// The limits of a member in one of its lives, counted from 1.
    #[must_use]
    pub fn in_life(&self, life: u64) -> LimitSettings {
        let is_usual = self.alternate == 1 && life.is_multiple_of(2);
        let usual = || LimitSettings { http_apart: self.http_apart, ..LimitSettings::default() };
        if is_usual { usual() } else { self.clone() }
    }
}

impl Default for LimitSettings<Draw> {
    fn default() -> LimitSettings<Draw> {
        Keys::usual(LimitSettings::read)
    }
}

impl Default for LimitSettings {
    /// What a plan of version 1 means where it is silent. Before these keys were there, members kept no spare segments, and waited
    /// for clients for ever.
    fn default() -> LimitSettings {
        LimitSettings { wal_spare_segments: 0, slow_client_s: 0, ..LimitSettings::shipped() }
    }
}
