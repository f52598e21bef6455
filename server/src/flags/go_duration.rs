//! Parses durations in Go's syntax, such as `1m30s`.

use std::time::Duration;

const NO_TIME: &str = "expected a duration such as 10m, 5s or 500ms";

/// Parses a Go duration, such as `1m30s`, `1.5h`, `0s` or `0`.
pub(crate) fn time(text: &str) -> Result<Duration, String> {
    let wanted = NO_TIME;
    let mut rest = if text == "0" { "" } else { text };
    let mut sum = Duration::ZERO;
    if text.is_empty() {
        return Err(wanted.to_owned());
    }
    while !rest.is_empty() {
        let digits = rest.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len());
        let (count, unit) = rest.split_at(digits);
        let end = unit.find(|c: char| c.is_ascii_digit()).unwrap_or(unit.len());
        let (unit, more) = unit.split_at(end);
        let unit = match unit {
            "h" => 3600.0,
            "m" => 60.0,
            "s" => 1.0,
            "ms" => 1e-3,
            "us" | "µs" | "μs" => 1e-6,
            "ns" => 1e-9,
            _ => return Err(wanted.to_owned()),
        };
        let count: f64 = count.parse().map_err(|_| wanted.to_owned())?;
        let part = Duration::try_from_secs_f64(count * unit).map_err(|_| wanted.to_owned())?;
        sum = sum.checked_add(part).ok_or(wanted)?;
        rest = more;
    }
    Ok(sum)
}
