//! Durations in Go's syntax (`250ms`, `1.5s`, `1m30s`), and ranges such as `5s..20s`.

use std::fmt;

/// Nanoseconds in a second.
pub const SECOND: u64 = 1_000_000_000;
/// Nanoseconds in a millisecond.
pub const MILLISECOND: u64 = 1_000_000;

/// Units that are accepted in input but never printed, with their length in ns.
const OTHER_UNITS: [(&str, u64); 3] = [("h", 3_600 * SECOND), ("µs", 1_000), ("μs", 1_000)];

/// Units, longest first, with their length in ns.
const UNITS: [(&str, u64); 5] =
    [("m", 60_000_000_000), ("s", 1_000_000_000), ("ms", 1_000_000), ("us", 1_000), ("ns", 1)];

/// The longest valid time: one day.
pub const LONGEST_NS: u64 = 86_400_000_000_000;

/// An inclusive range of times, from which each seed draws one value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Draw {
    /// The minimum.
    pub min_ns: u64,
    /// The maximum.
    pub max_ns: u64,
}

impl Draw {
    /// Creates a fixed time.
    pub const fn exactly(ns: u64) -> Draw {
        Draw { min_ns: ns, max_ns: ns }
    }

    /// Creates a range of times.
    pub const fn between(min_ns: u64, max_ns: u64) -> Draw {
        Draw { min_ns, max_ns }
    }

    /// Parses a time such as `10s`, or a range such as `5s..20s`.
    pub fn parse(text: &str) -> Result<Draw, String> {
        let Some((from, to)) = text.split_once("..") else {
            return parse_ns(text).map(Draw::exactly);
        };
        let (min_ns, max_ns) = (parse_ns(from)?, parse_ns(to)?);
        if min_ns > max_ns {
            return Err(format!("reversed range: {from} is later than {to}"));
        }
        Ok(Draw { min_ns, max_ns })
    }
}

impl fmt::Display for Draw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.min_ns == self.max_ns {
            f.write_str(&written(self.min_ns))
        } else {
            write!(f, "{}..{}", written(self.min_ns), written(self.max_ns))
        }
    }
}

/// Formats a time in the largest unit that needs no fraction.
pub fn written(ns: u64) -> String {
    if ns == 0 {
        return "0s".to_owned();
    }
    let (unit, length) = UNITS
        .into_iter()
        .find(|(_, length)| ns.is_multiple_of(*length))
        .expect("every time is a multiple of 1 ns");
    format!("{}{unit}", ns / length)
}

/// Returns a regular expression that matches one duration.
pub(crate) fn pattern() -> String {
    let units: Vec<&str> = UNITS.iter().chain(&OTHER_UNITS).map(|(unit, _)| *unit).collect();
    format!(" *\\+?(0|(([0-9]+\\.?[0-9]*|\\.[0-9]+) *({}))+) *", units.join("|"))
}

/// Parses a duration of at most one day, in the syntax of Go's `time.ParseDuration`.
pub fn parse_ns(text: &str) -> Result<u64, String> {
    let text = text.trim();
    if text.starts_with('-') {
        return Err(format!("negative time `{text}`"));
    }
    let mut rest = text.strip_prefix('+').unwrap_or(text);
    if rest == "0" {
        return Ok(0);
    }
    let mut total_ns = 0_u128;
    let is_of_number = |c: char| c.is_ascii_digit() || c == '.';
    loop {
        let (number, after) = rest.split_at(rest.find(|c| !is_of_number(c)).unwrap_or(rest.len()));
        let (unit, after) = after.split_at(after.find(is_of_number).unwrap_or(after.len()));
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        if whole.len() + fraction.len() == 0 || fraction.contains('.') {
            return Err(format!("`{text}` is not a time"));
        }
        let length =
            match UNITS.iter().chain(&OTHER_UNITS).find(|(word, _)| *word == unit.trim_start()) {
                Some((_, length)) => u128::from(*length),
                None if unit.is_empty() => return Err(format!("`{text}` has no unit")),
                None => return Err(format!("unknown unit `{}`", unit.trim_start())),
            };
        // Further digits are below a nanosecond.
        let fraction = &fraction[..fraction.len().min(18)];
        let digits: Option<u128> = format!("{whole}{fraction}").parse().ok();
        let scaled = digits.and_then(|digits| digits.checked_mul(length));
        let part_ns = scaled.map_or(u128::MAX, |it| it / 10_u128.pow(fraction.len() as u32));
        total_ns = total_ns.saturating_add(part_ns);
        if after.is_empty() {
            break;
        }
        rest = after;
    }
    let ns = u64::try_from(total_ns).ok().filter(|ns| *ns <= LONGEST_NS);
    ns.ok_or_else(|| format!("`{text}` is longer than a day"))
}

/// Parses a time in a run, as a command line gives it. A bare number is in seconds.
pub fn parse_moment_ns(text: &str) -> Result<u64, String> {
    let unit = if text.trim_end().ends_with(|c: char| c.is_ascii_digit()) { "s" } else { "" };
    let ns = parse_ns(&format!("{}{unit}", text.trim()));
    ns.map_err(|_| "expected a simulated time, such as 5.4s or 870ms".to_owned())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn times_and_ranges_are_read() {
        assert_eq!(Draw::parse("250ms"), Ok(Draw::exactly(250_000_000)));
        assert_eq!(
            Draw::parse("5s..2m"),
            Ok(Draw { min_ns: 5_000_000_000, max_ns: 120_000_000_000 })
        );
        assert_eq!(Draw::parse(" 5s .. 20s "), Draw::parse("5s..20s"));
    }

    #[test]
    fn durations_are_those_of_go() {
        for (text, ns) in [
            ("1.5s", 1_500 * MILLISECOND),
            (".5s", 500 * MILLISECOND),
            ("1m30s", 90 * SECOND),
            ("1h", 3_600 * SECOND),
            ("500µs", 500_000),
            ("7.918 s", 7_918 * MILLISECOND),
            ("1.0000000019s", SECOND + 1),
            ("0", 0),
        ] {
            assert_eq!(parse_ns(text), Ok(ns), "{text}");
        }
        assert_eq!(Draw::parse("0.5s..1.5s"), Draw::parse("500ms..1500ms"));
    }

    #[test]
    fn invalid_durations_are_rejected() {
        for (text, expected) in [
            ("-5s", "negative time `-5s`"),
            ("5", "`5` has no unit"),
            ("5 parsecs", "unknown unit `parsecs`"),
            ("20s..5s", "reversed range: 20s is later than 5s"),
            ("soon", "`soon` is not a time"),
            ("", "`` is not a time"),
            ("99999999999999999999s", "`99999999999999999999s` is longer than a day"),
            ("1m30", "`1m30` has no unit"),
            ("1.2.3s", "`1.2.3s` is not a time"),
            ("24h1ns", "`24h1ns` is longer than a day"),
        ] {
            assert_eq!(Draw::parse(text), Err(expected.to_owned()));
        }
    }

    proptest! {
        #[test]
        fn durations_round_trip(a in 0..LONGEST_NS, b in 0..LONGEST_NS) {
            let draw = Draw { min_ns: a.min(b), max_ns: a.max(b) };
            prop_assert_eq!(Draw::parse(&draw.to_string()), Ok(draw));
        }
    }
}
