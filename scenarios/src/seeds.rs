//! Selects the seeds to run: `METTLE_SEEDS`, which replaces the fixed seeds of `cargo test`, and `--shard`.

use std::ops::Range;
use std::time::UNIX_EPOCH;

/// The environment variable that gives a number of fresh seeds, or a range of seeds.
pub const VARIABLE: &str = "METTLE_SEEDS";

/// Returns the seeds that [`VARIABLE`] asks for, or `None` if it is unset or empty.
pub fn from_env() -> Result<Option<Range<u64>>, String> {
    let Some(text) = std::env::var_os(VARIABLE).filter(|text| !text.is_empty()) else {
        return Ok(None);
    };
    // A run takes far longer than 1 ms, so the time in milliseconds is an unused seed.
    let fresh = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
    let text = text.to_string_lossy();
    parse(&text, fresh).map(Some).ok_or_else(|| {
        format!("{VARIABLE}={text}: expected a count such as 20, or a range such as 100..120")
    })
}

/// A count gives that many seeds, starting at `fresh`.
fn parse(text: &str, fresh: u64) -> Option<Range<u64>> {
    let number = |text: &str| text.trim().parse::<u64>().ok();
    let seeds = match text.split_once("..") {
        None => fresh..fresh.checked_add(number(text)?)?,
        Some((from, to)) => match to.strip_prefix('=') {
            Some(last) => number(from)?..number(last)?.checked_add(1)?,
            None => number(from)?..number(to)?,
        },
    };
    Some(seeds).filter(|seeds| !seeds.is_empty())
}

/// Parses `I/N` into a shard's number, counted from 1, and the number of shards.
pub fn parse_shard(text: &str) -> Result<(u64, u64), String> {
    text.split_once('/')
        .and_then(|(number, of)| Some((number.parse().ok()?, of.parse().ok()?)))
        .filter(|&(number, of)| (1..=of).contains(&number) && of <= 1_000_000)
        .ok_or_else(|| format!("expected a shard I/N, such as 2/4, with I from 1 to N, not {text}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_a_count_or_a_range() {
        assert_eq!(parse("3", 100), Some(100..103));
        assert_eq!((parse("5..7", 100), parse("5..=7", 100)), (Some(5..7), Some(5..8)));
        for wrong in ["0", "7..5", "5..5", "-1", "many", "1..", "18446744073709551615"] {
            assert_eq!(parse(wrong, 100), None, "{wrong}");
        }
    }
}
