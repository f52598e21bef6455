//! `[limits]`: the members' queue, batch and cache limits, and their storage options.
//!
//! The defaults are those of a production member, except that WAL segments are small. Swarm scenarios draw small
//! limits, so that a one-minute run reaches each of them.

use serde::{Deserialize, Serialize};

use super::value::Least;
use super::{Drawn, Keyed, settings};
use crate::error::LoadError;
use crate::number::{Number, Spread};
use crate::reader::Keys;
use crate::time::Draw;

settings! {
    /// The members' resource limits and storage options.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(
        default,
        deny_unknown_fields,
        bound(
            serialize = "T::Number: Serialize",
            deserialize = "T::Number: Deserialize<'de>, LimitSettings<T>: Default"
        )
    )]
    pub struct LimitSettings<T> {
        /// Maximum size of the entries in one append message.
        append_bytes: T::Number = limit(1, 512 << 10),
        /// Maximum number of appends in flight to one follower.
        inflight_appends: T::Number = limit(1, 512),
        /// Capacity of the event loop's queue.
        inbox_events: T::Number = limit(1, 4096),
        /// Events that the event loop handles in one iteration.
        turn_events: T::Number = limit(1, 64),
        /// Maximum number of proposals that wait for a leader.
        waiting_proposals: T::Number = limit(1, 1024),
        /// Size of unapplied entries at which a member stops accepting more.
        unapplied_bytes: T::Number = limit(1, 64 << 20),
        /// Capacity of each peer connection's queue, in messages.
        outbox_messages: T::Number = limit(1, 1024),
        /// Capacity of each peer connection's queue, in bytes. A single message may be larger.
        outbox_bytes: T::Number = limit(1, 32 << 20),
        /// Size at which a WAL segment is closed.
        wal_segment_bytes: T::Number = limit(8 << 10, 64 << 10),
        /// Maximum size of the entries in one WAL batch.
        wal_batch_bytes: T::Number = limit(1, 512 << 10),
        /// Size of the WAL's write buffer.
        wal_buffer_bytes: T::Number = limit(1, 1 << 20),
        /// Old WAL segments that are kept for recycling.
        wal_spare_segments: T::Number = limit(0, 8),
        /// 1: read every WAL sync back from the disk; 0: only those with a new term or vote.
        wal_read_back: T::Number = choice(0..=1, 1, Spread::Wide),
        /// Maximum number of records that one step of a compaction removes.
        compaction_step: T::Number = limit(1, 1000),
        /// Maximum size of a snapshot chunk.
        chunk_bytes: T::Number = limit(64, 256 << 10),
        /// Size of the in-memory cache of records.
        values_bytes: T::Number = limit(0, 16 << 20),
        /// Size of applied records not yet in the state file, at which writes wait for the file.
        unstored_bytes: T::Number = limit(0, 16 << 20),
        /// 1: store a new state in redb; 0: in segments, each a quarter of `unstored_bytes`.
        redb: T::Number = choice(0..=1, 0, Spread::Wide),
        /// 1: members also compare digests at each start, every 3 s and after compactions; 0: only while entries
        /// arrive.
        corruption_checks: T::Number = choice(0..=1, 0, Spread::Wide),
        /// 1: serve JSON on a separate address, as with `--listen-client-http-urls`; 0: beside gRPC.
        http_apart: T::Number = choice(0..=1, 0, Spread::Wide),
        /// Timeout in seconds for a client's first bytes and for each part of a request; 0 for none.
        slow_client_s: T::Number = choice(0..=3600, 30, Spread::Wide),
        /// Capacity of a watch stream's queue, in responses.
        stream_responses: T::Number = limit(1, 128),
        /// Maximum size of the events queued for all watch streams together.
        streams_bytes: T::Number = limit(1, 64 << 20),
        /// Maximum size of the events in one watch response or fragment.
        response_bytes: T::Number = limit(1, 1 << 20),
        /// Maximum number of changes read in one step for an unsynced watcher.
        scan_changes: T::Number = limit(1, 1000),
        /// Maximum number of watchers that catch up at once.
        sync_watchers: T::Number = limit(1, 512),
        /// Size of the cache of recent events, for watchers that are slightly behind.
        recent_bytes: T::Number = limit(0, 16 << 20),
        /// Interval in seconds between lease checkpoints. Only leases with more time left are checkpointed.
        lease_checkpoint_s: T::Number = choice(1..=10, 10, Spread::Wide),
        /// Interval in seconds between two scrub passes over the store and the WAL.
        scrub_s: T::Number = choice(1..=3600, 10, Spread::Wide),
        /// Chance in 1000 that the run lowers a size constant of the server that selects a code path. Each constant
        /// is drawn separately. With `edge_cases`, so is each limit that has no key here.
        thresholds_permille: T::Number = chance(0),
        /// 1: members issue signed tokens, as with `--auth-token jwt`.
        signed_tokens: T::Number = choice(0..=1, 0, Spread::Wide),
        /// Lifetime of a token, in seconds.
        token_ttl_s: T::Number = choice(1..=3600, 300, Spread::Wide),
        /// 1: a member alternates between these limits and the defaults at each restart.
        alternate: T::Number = choice(0..=1, 0, Spread::Wide),
        /// 0: only the leader decides that an entry is committed, as with `--follower-commit=false`.
        follower_commit: T::Number = choice(0..=1, 1, Spread::Even),
    }
}

impl Keys<'_> {
    /// Reads a limit from `least` to 2^30.
    fn limit(&mut self, key: &'static str, least: u64, default: u64) -> Result<Number, LoadError> {
        self.choice(key, least..=1 << 30, default, Spread::Wide)
    }
}

impl LimitSettings<Draw> {
    /// Draws the limits that are ranges or lists.
    pub fn draw(&self, keyed: &mut impl Keyed) -> LimitSettings {
        self.drawn("", &mut Least, keyed)
    }
}

impl LimitSettings {
    /// Returns the limits of a scenario that sets none.
    pub(crate) fn shipped() -> LimitSettings {
        LimitSettings::<Draw>::default().draw(&mut Least)
    }

    /// Returns the limits for a member's boot number `life`, counted from 1. They vary only if `alternate` is set.
    #[must_use]
    pub fn in_life(&self, life: u64) -> LimitSettings {
        let is_default = self.alternate == 1 && life.is_multiple_of(2);
        let default = || LimitSettings { http_apart: self.http_apart, ..LimitSettings::default() };
        if is_default { default() } else { self.clone() }
    }
}

impl Default for LimitSettings {
    /// Returns the values for keys that a version 1 plan omits. Builds without those keys kept no spare WAL segments,
    /// and had neither a client timeout nor follower commit.
    fn default() -> LimitSettings {
        LimitSettings {
            wal_spare_segments: 0,
            slow_client_s: 0,
            follower_commit: 0,
            ..LimitSettings::shipped()
        }
    }
}
