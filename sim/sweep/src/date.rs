//! The date, from which fresh seeds and the name of a nightly run derive.

use std::fmt;
use std::time::SystemTime;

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
        Date::after(unix_ms / 86_400_000)
    }

    /// Returns the date that is `days` days after 1970-01-01.
    fn after(days: u64) -> Date {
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
        Date(year * 10_000 + month * 100 + day)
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
        let dates = [0, 11_016, 20_453, 20_454].map(|days| Date::after(days).to_string());
        assert_eq!(dates, ["1970-01-01", "2000-02-29", "2025-12-31", "2026-01-01"]);
    }
}
