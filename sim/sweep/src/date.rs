//! The date, from which fresh seeds and the name of a nightly run derive.

use std::fmt;
use std::time::SystemTime;

use chrono::{DateTime, Datelike as _};

/// A date in UTC, as the number `YYYYMMDD`. It displays as `YYYY-MM-DD`.
#[derive(Clone, Copy, Debug)]
pub struct Date(pub u64);

impl Date {
    /// Returns the real date.
    pub fn today() -> Date {
        Date::at(now_ms())
    }

    /// Returns the date of a time in milliseconds since the Unix epoch.
    pub fn at(unix_ms: u64) -> Date {
        let date = DateTime::from_timestamp_millis(unix_ms as i64).unwrap_or_default();
        Date(date.year() as u64 * 10_000 + u64::from(date.month() * 100 + date.day()))
    }
}

/// Returns the real time, in milliseconds since the Unix epoch.
#[allow(clippy::disallowed_methods, reason = "the parent needs the real time")]
pub fn now_ms() -> u64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:02}-{:02}", self.0 / 10_000, self.0 / 100 % 100, self.0 % 100)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn days_become_dates() {
        let dates = [0, 11_016, 20_453, 20_454].map(|days| Date::at(days * 86_400_000).to_string());
        assert_eq!(dates, ["1970-01-01", "2000-02-29", "2025-12-31", "2026-01-01"]);
    }
}
