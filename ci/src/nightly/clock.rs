//! Wall-clock time of a nightly run: its elapsed time and its date.

use std::time::{Duration, Instant, SystemTime};

/// The start time and time limit of a nightly run.
pub(super) struct Clock {
    started: Instant,
    limit: Duration,
}

impl Clock {
    /// Starts the clock with a time limit of `hours`.
    #[allow(clippy::disallowed_methods, reason = "the time limit is in wall-clock time")]
    pub(super) fn start(hours: f64) -> Clock {
        Clock { started: Instant::now(), limit: Duration::from_secs_f64(hours * 3600.0) }
    }

    /// Returns the elapsed time in seconds.
    pub(super) fn seconds(&self) -> f64 {
        self.started.elapsed().as_secs_f64()
    }

    /// Returns the remaining time in seconds, which is negative after the limit.
    pub(super) fn left(&self) -> f64 {
        self.limit.as_secs_f64() - self.seconds()
    }

    /// Returns the elapsed fraction of the time limit.
    pub(super) fn share(&self) -> f64 {
        self.seconds() / self.limit.as_secs_f64()
    }
}

/// Returns today's date in UTC, such as `2026-12-18`.
#[allow(clippy::disallowed_methods, reason = "a nightly run is named after the real date")]
pub(super) fn date() -> String {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    date_of(since.as_secs() / 86_400)
}

/// Returns the date that is `days` days after 1970-01-01.
fn date_of(days: u64) -> String {
    let is_leap = |year: u64| {
        year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400))
    };
    let (mut year, mut day) = (1970, days);
    while day >= 365 + u64::from(is_leap(year)) {
        day -= 365 + u64::from(is_leap(year));
        year += 1;
    }
    let february = 28 + u64::from(is_leap(year));
    let mut month = 1;
    for length in [31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31] {
        if day < length {
            break;
        }
        day -= length;
        month += 1;
    }
    format!("{year}-{month:02}-{:02}", day + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn days_become_dates() {
        assert_eq!(date_of(0), "1970-01-01");
        assert_eq!(date_of(11_016), "2000-02-29");
        assert_eq!(date_of(20_805), "2026-12-18");
        assert_eq!(date_of(20_818), "2026-12-31");
    }
}
