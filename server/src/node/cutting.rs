//! When the log is cut, and where.
//!
//! The state is made durable after every `snapshot_count` entries, or 16 MiB of them. Then the log may go, but for
//! what other members may still want. What one of them is known to lack stays: cut off, it could only come as a
//! snapshot, and the member could not tell its clients what became of their writes. The last 32 MiB stay in any case:
//! whoever follows does not know how far the others are, and may lead next. A member that is alone keeps 4 MiB.
//!
//! In all that, the log takes 128 MiB at most: a minute of 5000 writes a second, with values of 256 bytes. A large
//! snapshot is on its way for longer, and would be followed by another. So from its begin until its receiver has
//! caught up, the log may take an eighth of what the state takes.

use crate::config::Config;
use crate::consensus::types::Index;
use crate::limits::LOG_BYTES_MAX;
use crate::{planted, probe};

/// The state is made durable when the log has grown by so much.
const FLUSH_BYTES: usize = 16 << 20;
/// Kept whether or not somebody lacks it, at most.
const SPARED_BYTES_MAX: usize = 32 << 20;
/// The same where there is nobody.
const ALONE_BYTES_MAX: usize = 4 << 20;
/// The log may take this part of the state, for the receiver of a snapshot.
const STATE_PART: u64 = 8;

/// See the head of the file.
pub(super) struct Cutting {
    every: u64,
    spared: u64,
    /// The state was durable up to here when it was last asked for.
    durable: Index,
    /// What the log took after the last cut.
    bytes: usize,
    /// Whether the state is being made durable.
    flushing: bool,
    /// A segment of the log is damaged: all that the durable state covers is to go from the disk.
    is_damaged: bool,
    /// Snapshots on their way.
    snapshots: usize,
    /// What is kept whether or not somebody lacks it.
    spared_bytes: usize,
    /// What the log may take.
    bytes_max: usize,
}

impl Cutting {
    /// For a state that is durable up to `durable`.
    pub(super) fn new(config: &Config, durable: Index) -> Cutting {
        Cutting {
            every: config.snapshot_count,
            spared: config.snapshot_catchup_entries,
            durable,
            bytes: 0,
            flushing: false,
            is_damaged: false,
            snapshots: 0,
            spared_bytes: SPARED_BYTES_MAX,
            bytes_max: LOG_BYTES_MAX,
        }
    }

    /// Whether to make the state durable, now that it is applied up to here and the log takes so many
    /// bytes. Says so once, until that is done.
    pub(super) fn is_due(&mut self, applied: Index, log_bytes: usize) -> bool {
        let is_long = applied.saturating_sub(self.durable) > self.every;
        (is_long || log_bytes > self.bytes + FLUSH_BYTES) && self.begins_flush()
    }

    /// The state is to become durable. False while an earlier flush is under way.
    pub(super) fn begins_flush(&mut self) -> bool {
        !std::mem::replace(&mut self.flushing, true)
    }

    /// The state is durable up to here at least.
    pub(super) fn durable(&self) -> Index {
        self.durable
    }

    /// The cluster has so many members.
    pub(super) fn among(&mut self, members: usize) {
        self.spared_bytes = if members > 1 { SPARED_BYTES_MAX } else { ALONE_BYTES_MAX };
    }

    /// A snapshot of a state of so many bytes is sent.
    pub(super) fn snapshot_begun(&mut self, state_bytes: u64) {
        self.snapshots += 1;
        self.bytes_max = self.bytes_max.max((state_bytes / STATE_PART) as usize);
    }

    /// It has arrived, or was given up.
    pub(super) fn snapshot_ended(&mut self) {
        self.snapshots -= 1;
    }

    /// The log on the disk is damaged.
    pub(super) fn damaged(&mut self) {
        self.is_damaged = true;
    }

    /// Whether the log on the disk has to go as far as the state is durable. Says so once.
    pub(super) fn takes_damage(&mut self) -> bool {
        std::mem::take(&mut self.is_damaged)
    }

    /// The last entry that may go, now that the state is durable up to `durable`, and all others hold the log up to
    /// `held`. `place_of_tail` says after which entry the log takes at most so many bytes.
    pub(super) fn place(
        &mut self,
        durable: Index,
        held: Index,
        place_of_tail: impl Fn(usize) -> Index,
    ) -> Index {
        self.flushing = false;
        self.durable = durable;
        let spared = durable.saturating_sub(self.spared).max(place_of_tail(self.spared_bytes));
        let usual = if planted!("M33") { 0 } else { spared };
        if held < usual {
            probe!("log kept for a follower");
        }
        let needs_more = place_of_tail(self.bytes_max)..place_of_tail(LOG_BYTES_MAX);
        if self.snapshots == 0 && !needs_more.contains(&held) {
            self.bytes_max = LOG_BYTES_MAX;
        }
        usual.min(held).max(place_of_tail(self.bytes_max)).min(durable)
    }

    /// The log was cut, or left as it is.
    pub(super) fn done(&mut self, log_bytes: usize) {
        self.bytes = log_bytes;
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::consensus::types::{Entry, Payload};
    use crate::flags::Flags;

    /// A member that keeps so many entries in any case, and whose state is durable after every ten.
    fn cutting(spared: u64) -> Cutting {
        let config = Flags::parse_from(["mettled"]).config().unwrap();
        let config = Config { snapshot_count: 10, snapshot_catchup_entries: spared, ..config };
        Cutting::new(&config, 4)
    }

    /// A log of so many entries of one MiB each.
    fn mebibytes(last: Index) -> impl Fn(usize) -> Index {
        move |bytes_max| last.saturating_sub((bytes_max >> 20) as Index)
    }

    #[test]
    fn the_log_waits_for_whoever_lacks_it() {
        let mut cutting = cutting(3);
        let small = |_| 0;
        assert!(!cutting.is_due(14, 0));
        assert!(cutting.is_due(15, 0));
        assert!(!cutting.is_due(40, 0), "it is under way");
        assert_eq!(cutting.place(40, Index::MAX, small), 37);
        assert!(!cutting.is_due(50, 0));
        assert!(cutting.is_due(51, 0));
        assert_eq!(cutting.place(51, 44, small), 44, "45 is on its way");
        assert!(!cutting.is_due(61, 0), "a log that is not cut is no reason to ask at each entry");
        assert!(cutting.is_due(62, 0));
        assert_eq!(cutting.place(100_000, 44, small), 44, "there is room");
    }

    #[test]
    fn a_minute_of_five_thousand_writes_a_second_is_kept() {
        let config = Flags::parse_from(["mettled"]).config().unwrap();
        let mut cutting = Cutting::new(&config, 0);
        // A key, a value of 256 bytes, and what a command has beside them.
        let payload = Payload::Command(vec![0; 320].into());
        let bytes = Entry { term: 1, index: 1, payload }.held_bytes();
        let (away, now): (Index, Index) = (1_000, 1_000 + 60 * 5_000);
        let place_of_tail = |bytes_max| now.saturating_sub((bytes_max / bytes) as Index);
        assert_eq!(cutting.place(now, away, place_of_tail), away);
        let spared = now - cutting.place(now, Index::MAX, place_of_tail);
        assert!(spared > 10 * 5_000, "{spared} entries for whoever nobody knows to be away");
    }

    #[test]
    fn the_log_outlasts_a_large_snapshot_within_a_part_of_the_state() {
        let mut cutting = cutting(3);
        cutting.snapshot_begun(8 << 30);
        assert_eq!(cutting.place(20, 10, mebibytes(20)), 10);
        assert_eq!(cutting.place(900, 10, mebibytes(900)), 10);
        cutting.snapshot_ended();
        assert_eq!(cutting.place(1000, 500, mebibytes(1000)), 500, "it catches up");
        assert_eq!(cutting.place(1100, 1050, mebibytes(1100)), 1050, "it has caught up");
        assert_eq!(cutting.place(1500, 1050, mebibytes(1500)), 1372, "128 MiB again");
        cutting.snapshot_begun(8 << 30);
        assert_eq!(cutting.place(3000, 1500, mebibytes(3000)), 1976, "a GiB is enough");
    }

    #[test]
    fn large_entries_are_kept_by_their_bytes() {
        let mut cutting = cutting(5_000);
        assert!(!cutting.is_due(14, 15 << 20));
        assert!(cutting.is_due(14, 17 << 20));
        assert_eq!(cutting.place(17, Index::MAX, mebibytes(17)), 0);
        cutting.done(17 << 20);
        assert!(!cutting.is_due(27, 30 << 20));
        assert!(cutting.is_due(27, 34 << 20));
        assert_eq!(cutting.place(100, Index::MAX, mebibytes(100)), 68);
        assert_eq!(cutting.place(200, 80, mebibytes(200)), 80);
        assert_eq!(cutting.place(400, 80, mebibytes(400)), 272, "128 MiB are enough");
        cutting.among(1);
        assert_eq!(cutting.place(500, Index::MAX, mebibytes(500)), 496);
    }
}
