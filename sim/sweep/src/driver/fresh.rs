//! `--fresh`: takes a block of [`EACH`] seeds that is new at each start, unless several processes must agree on it.

use std::hash::{BuildHasher as _, Hasher as _};
use std::ops::Range;

use siphasher::sip::SipHasher13;

use super::checkpoint;
use crate::flags::SweepFlags;
use crate::{Date, Seeds, now_ms};

/// Number of seeds in a block.
const EACH: u64 = 1_000_000;

/// Returns the seeds of a sweep. With `--fresh`, `--seeds` gives offsets into the block.
pub(super) fn seeds(flags: &SweepFlags) -> Result<Seeds, String> {
    let seeds = flags.seeds.clone().unwrap_or_else(|| (0..EACH).into());
    if !flags.fresh {
        return Ok(seeds);
    }
    if seeds.span().end > EACH {
        return Err(format!("--fresh provides only {EACH} seeds\n  remedy: end --seeds at {EACH}"));
    }
    let base = match &flags.seed_base {
        Some(text) => of_text(text),
        None => begun(flags, &seeds.span()).unwrap_or_else(|| {
            // Shards have only the date in common.
            if flags.shard.of > 1 { Date::today().0 * EACH } else { unused() }
        }),
    };
    Ok(seeds.plus(base))
}

/// Returns the block of the checkpoint. A sweep that ended on an earlier day has none, so that a nightly job cannot pass
/// without a run.
fn begun(flags: &SweepFlags, seeds: &Range<u64>) -> Option<u64> {
    let kept = checkpoint::read(flags.checkpoint.as_ref()?).ok()?;
    let is_done = kept.ended.len() as u64 >= kept.head.runs();
    let is_past = is_done && Date::at(kept.head.begun_ms).0 != Date::today().0;
    kept.head.from.checked_sub(seeds.start).filter(|base| !is_past && base % EACH == 0)
}

fn unused() -> u64 {
    // Its keys come from the operating system, and differ at each call.
    let random = std::hash::RandomState::new().hash_one(now_ms());
    of_text(&random.to_string())
}

/// Returns the first seed of a text's block, which is above the blocks of all dates.
fn of_text(text: &str) -> u64 {
    let mut hasher = SipHasher13::new();
    hasher.write(text.as_bytes());
    (100_000_000 + hasher.finish() % 900_000_000) * EACH
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_start_has_new_seeds_unless_it_is_a_shard() {
        let alone = SweepFlags { fresh: true, ..SweepFlags::default() };
        assert_ne!(seeds(&alone), seeds(&alone));
        let shard =
            |number| seeds(&SweepFlags { shard: crate::Shard { number, of: 2 }, ..alone.clone() });
        assert_eq!(shard(1), shard(2));
    }

    #[test]
    fn a_text_has_seeds_of_its_own() {
        assert_eq!(of_text("0dd73aa"), of_text("0dd73aa"));
        assert_ne!(of_text("0dd73aa"), of_text("9a76a4a"));
        assert!(of_text("") > 99_991_231 * EACH && of_text("") < 1 << 53, "exact as a JSON number");
    }
}
