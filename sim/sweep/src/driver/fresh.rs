//! `--fresh`: derives a block of unused seeds from the date, or from a text such as a commit hash.
//!
//! Each block has [`EACH`] seeds. A date's seeds start with its digits, so a seed such as `20261218000007` identifies
//! the nightly run that used it.

use std::hash::Hasher as _;
use std::ops::Range;

use siphasher::sip::SipHasher13;

use super::checkpoint;
use crate::flags::SweepFlags;
use crate::{Date, Seeds};

/// Number of seeds in a block.
const EACH: u64 = 1_000_000;

/// Returns the seeds of a sweep. With `--fresh`, `--seeds` gives offsets into the block.
pub(super) fn seeds(flags: &SweepFlags) -> Result<Seeds, String> {
    let seeds = flags.seeds.clone().unwrap_or_else(|| (0..EACH).into());
    if !flags.fresh {
        return Ok(seeds);
    }
    if seeds.span().end > EACH {
        return Err(format!(
            "--fresh provides only {EACH} seeds per day and --seed-base\n  \
             remedy: end --seeds at {EACH}, or give another --seed-base"
        ));
    }
    let base = match &flags.seed_base {
        Some(text) => of_text(text),
        None => begun(flags, &seeds.span()).unwrap_or_else(|| Date::today().0 * EACH),
    };
    Ok(seeds.plus(base))
}

/// Returns the block of an unfinished sweep in the checkpoint file, so that it can resume on a later day.
fn begun(flags: &SweepFlags, seeds: &Range<u64>) -> Option<u64> {
    let kept = checkpoint::read(flags.checkpoint.as_ref()?).ok()?;
    let is_done = kept.ended.len() as u64 >= kept.head.runs();
    kept.head.from.checked_sub(seeds.start).filter(|base| !is_done && base % EACH == 0)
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
    fn a_text_has_seeds_of_its_own() {
        assert_eq!(of_text("0dd73aa"), of_text("0dd73aa"));
        assert_ne!(of_text("0dd73aa"), of_text("9a76a4a"));
        assert!(of_text("") > 99_991_231 * EACH && of_text("") < 1 << 53, "exact as a JSON number");
    }
}
