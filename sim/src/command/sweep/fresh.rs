//! `--fresh`: derives a block of unused seeds from the date, or from a text such as a commit hash.
//!
//! Each block has [`EACH`] seeds. A date's seeds start with its digits, so a seed such as `20261218000007` identifies
//! the nightly run that used it.

use std::hash::Hasher as _;
use std::ops::Range;
use std::time::SystemTime;

use siphasher::sip::SipHasher13;

use super::checkpoint;
use crate::args::{Seeds, SweepArgs};
use crate::error::HarnessError;

/// Number of seeds in a block.
const EACH: u64 = 1_000_000;

/// Returns the seeds of a sweep. With `--fresh`, `--seeds` gives offsets into the block.
pub(super) fn seeds(args: &SweepArgs) -> Result<Seeds, HarnessError> {
    let seeds = args.seeds.clone().unwrap_or_else(|| (0..EACH).into());
    if !args.fresh {
        return Ok(seeds);
    }
    if seeds.span().end > EACH {
        return Err(HarnessError::TooManyFresh { most: EACH });
    }
    let base = match &args.seed_base {
        Some(text) => of_text(text),
        None => begun(args, &seeds.span()).unwrap_or_else(|| of_day(today())),
    };
    Ok(seeds.plus(base))
}

/// Returns the block of an unfinished sweep in the checkpoint file, so that it can resume on a later day.
fn begun(args: &SweepArgs, seeds: &Range<u64>) -> Option<u64> {
    let kept = checkpoint::read(args.keep.as_ref()?).ok()?;
    let is_done = kept.ended.len() as u64 >= kept.head.runs();
    kept.head.from.checked_sub(seeds.start).filter(|base| !is_done && base % EACH == 0)
}

/// Returns the number of days since 1970-01-01, in UTC.
fn today() -> u64 {
    #[allow(clippy::disallowed_methods, reason = "the parent needs the real date")]
    let now = SystemTime::now();
    now.duration_since(SystemTime::UNIX_EPOCH).map_or(0, |time| time.as_secs() / 86_400)
}

/// Returns the first seed of a text's block, which is above the blocks of all dates.
fn of_text(text: &str) -> u64 {
    let mut hasher = SipHasher13::new();
    hasher.write(text.as_bytes());
    (100_000_000 + hasher.finish() % 900_000_000) * EACH
}

/// Returns the first seed of a date's block: `YYYYMMDD000000`.
fn of_day(days: u64) -> u64 {
    // This computation starts years in March, so that the leap day is the last day of a year.
    let days = days + 719_468;
    let (era, day) = (days / 146_097, days % 146_097);
    let year = (day - day / 1_460 + day / 36_524 - day / 146_096) / 365;
    let day = day - (365 * year + year / 4 - year / 100);
    let month = (5 * day + 2) / 153;
    let day = day - (153 * month + 2) / 5 + 1;
    let (year, month) = match month {
        0..10 => (400 * era + year, month + 3),
        _ => (400 * era + year + 1, month - 9),
    };
    (year * 10_000 + month * 100 + day) * EACH
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_of_a_day_start_with_the_date() {
        let days =
            [(0, 19_700_101), (11_016, 20_000_229), (20_453, 20_251_231), (20_454, 20_260_101)];
        for (day, date) in days {
            assert_eq!(of_day(day), date * EACH);
        }
    }

    #[test]
    fn a_text_has_seeds_of_its_own() {
        assert_eq!(of_text("0dd73aa"), of_text("0dd73aa"));
        assert_ne!(of_text("0dd73aa"), of_text("9a76a4a"));
        assert!(of_text("") > of_day(2_000_000) && of_text("") < 1 << 53, "exact as a JSON number");
    }
}
