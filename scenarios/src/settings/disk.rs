//! `[disk]`: disk latencies without faults, and what survives a power loss or a failed sync.

use serde::{Deserialize, Serialize};

use super::{Drawn, Keyed, Latency, Random, Value, settings};
use crate::error::LoadError;
use crate::number::Spread;
use crate::reader::Keys;
use crate::time::{Draw, MILLISECOND};

settings! {
    /// The disks when no fault is active.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(
        default,
        deny_unknown_fields,
        bound(
            serialize = "T: Serialize, T::DiskTime: Serialize, Unsynced<T>: Serialize",
            deserialize = "T: Deserialize<'de>, T::DiskTime: Deserialize<'de>, \
                           Unsynced<T>: Deserialize<'de>, DiskSettings<T>: Default"
        )
    )]
    pub struct DiskSettings<T> {
        /// Duration of a read.
        read: T::DiskTime = draw(Draw::exactly(MILLISECOND * 2 / 25)) => operation,
        /// Duration of a write.
        write: T::DiskTime = draw(Draw::between(MILLISECOND / 50, MILLISECOND / 10)) => operation,
        /// Duration of an fsync.
        sync: T::DiskTime = draw(Draw::between(MILLISECOND, 8 * MILLISECOND)) => operation,
        /// What survives of unsynced sectors when `crash_at` cuts the power.
        unsynced: Unsynced<T> = flattened(Unsynced::read),
        /// Additional time for each MiB read or written.
        mib_ns as "per_mib": T = draw(Draw::exactly(0)) => charge,
        /// CPU time for each record that a storage job reads.
        record_ns as "per_record": T = draw(Draw::exactly(0)) => charge,
        /// CPU time for each event of a member's event loop.
        event_ns as "per_event": T = draw(Draw::exactly(0)) => charge,
        /// What a later write saves of the data that a failed sync has left in the page cache: its whole `block` of
        /// 4 KiB, as on Linux, or only its `sector`. `auto` is `block`, except for `mettled`, which must survive worse.
        #[serde(skip_serializing_if = "Option::is_none")]
        writeback: Option<Writeback> = word(&WRITEBACKS, None),
    }
}

/// What a later write saves of the data that a failed sync has left in the page cache. A plan that does not say has
/// `Sector`, as all had before the setting existed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Writeback {
    /// Each block that it touches.
    Block,
    /// Only the sectors that it touches.
    Sector,
}

const WRITEBACKS: [(&str, Option<Writeback>); 3] =
    [("auto", None), ("block", Some(Writeback::Block)), ("sector", Some(Writeback::Sector))];

impl Drawn<Option<Writeback>> for Option<Writeback> {
    fn drawn(&self, _: &'static str, _: &mut impl Random, _: &mut impl Keyed) -> Self {
        *self
    }
}

impl DiskSettings<Draw> {
    /// Picks concrete latencies and a power loss policy.
    pub fn draw(&self, random: &mut impl Random, keyed: &mut impl Keyed) -> DiskSettings {
        self.drawn("", random, keyed)
    }
}

/// Draws a base time, and derives the latency distribution of a disk operation from it.
fn operation(time: Draw, random: &mut impl Random) -> Latency {
    let base_ns = time.draw(random);
    Latency { base_ns, jitter_ns: base_ns / 2, tail_permille: 5, tail_ns: 10 * base_ns }
}

/// Draws a cost per unit of work. A fixed cost consumes no random number.
fn charge(time: Draw, random: &mut impl Random) -> u64 {
    if time.min_ns == time.max_ns { time.min_ns } else { time.draw(random) }
}

/// The policy for unsynced sectors after a power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    deny_unknown_fields,
    bound(
        serialize = "T::Choice<Keep>: Serialize, T::Count: Serialize",
        deserialize = "T::Choice<Keep>: Deserialize<'de>, T::Count: Deserialize<'de>"
    )
)]
pub struct Unsynced<T: Value = u64> {
    /// Which unsynced sectors survive a power loss.
    pub keep: T::Choice<Keep>,
    /// Chance in 1000 that a surviving sector is torn: partly new, and partly old or garbage.
    pub torn_permille: T::Count,
    /// The device's sector size. A write that ends as garbage corrupts the entire sector.
    #[serde(default = "small_sector", skip_serializing_if = "is_small_sector")]
    pub sector_bytes: u32,
    /// Which files may have torn sectors.
    #[serde(default, skip_serializing_if = "TornFiles::is_default")]
    pub torn_files: TornFiles,
}

const fn small_sector() -> u32 {
    512
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_small_sector(bytes: &u32) -> bool {
    *bytes == small_sector()
}

/// Which files may have torn sectors after a power loss.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TornFiles {
    /// Only WAL files.
    #[default]
    Wal,
    /// All files, except for the state file's header sector.
    Any,
}

impl TornFiles {
    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    fn is_default(&self) -> bool {
        *self == TornFiles::Wal
    }
}

/// Which unsynced sectors survive a power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Keep {
    /// No sector.
    None,
    /// Every sector.
    All,
    /// The sectors that were written first, up to a random point.
    Prefix,
    /// A random subset.
    Subset,
}

impl Unsynced<Draw> {
    /// Reads the policy. If `keep` is absent or `any`, each seed picks a value.
    pub(crate) fn read(keys: &mut Keys<'_>) -> Result<Unsynced<Draw>, LoadError> {
        let words = [
            ("any", None),
            ("none", Some(Keep::None)),
            ("all", Some(Keep::All)),
            ("prefix", Some(Keep::Prefix)),
            ("subset", Some(Keep::Subset)),
        ];
        let keep = keys.word("keep", &words, None)?;
        let unsynced = Unsynced {
            keep,
            torn_permille: keys.choice("torn_permille", 0..=1000, 50, Spread::Even)?,
            sector_bytes: keys.word("sector", &[("512", 512), ("4096", 4096)], small_sector())?,
            torn_files: {
                let words = [("wal", TornFiles::Wal), ("any", TornFiles::Any)];
                keys.word("torn_files", &words, TornFiles::Wal)?
            },
        };
        keys.describe("keep", "Which unsynced sectors survive a power loss.");
        keys.describe("torn_permille", "Chance in 1000 that a surviving sector is torn: partly new, and partly old or garbage.");
        keys.describe("sector", "Size of a sector in bytes.");
        keys.describe(
            "torn_files",
            "Which files may have torn sectors. The state file's header sector never has.",
        );
        Ok(unsynced)
    }

    /// Picks concrete values. `keep` consumes one random number even if it is fixed, so later draws do not shift.
    pub fn draw(&self, random: &mut impl Random, keyed: &mut impl Keyed) -> Unsynced {
        let drawn = match random.between(0, 3) {
            0 => Keep::None,
            1 => Keep::All,
            2 => Keep::Prefix,
            _ => Keep::Subset,
        };
        let Unsynced { keep, ref torn_permille, sector_bytes, torn_files } = *self;
        let torn_permille = torn_permille.draw_count("torn_permille", keyed);
        Unsynced { keep: keep.unwrap_or(drawn), torn_permille, sector_bytes, torn_files }
    }
}

impl Drawn<Unsynced> for Unsynced<Draw> {
    fn drawn(&self, _: &'static str, random: &mut impl Random, keyed: &mut impl Keyed) -> Unsynced {
        self.draw(random, keyed)
    }
}
