//! The placeholders and dates in the texts of a system file.

/// Replaces each `{name}` that has a value. Other braces stay, because configuration files have their own, and so does
/// a shell's `${name}`.
pub fn fill(text: &str, value: impl Fn(&str) -> Option<String>) -> String {
    let mut parts = text.split('{');
    let mut previous = parts.next().unwrap_or_default();
    let mut filled = previous.to_owned();
    for part in parts {
        let placeholder = part.split_once('}').filter(|_| !previous.ends_with('$'));
        match placeholder.and_then(|(name, rest)| Some((value(name)?, rest))) {
            Some((value, rest)) => filled.extend([&value, rest]),
            None => filled.extend(["{", part]),
        }
        previous = part;
    }
    filled
}

pub(super) fn days_since_1970(date: &str) -> Option<u64> {
    let numbers: Vec<u64> = date.split('-').map(|it| it.parse().ok()).collect::<Option<_>>()?;
    let [year @ 1971..2200, month @ 1..=12, day @ 1..=31] = numbers[..] else { return None };
    let leap_day = |year: u64| u64::from(year.is_multiple_of(4) && year != 2100);
    let lengths = [31, 28 + leap_day(year), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
    let before = (1970..year)
        .map(|it| 365 + leap_day(it))
        .chain(lengths.into_iter().take(month as usize - 1));
    (day <= lengths[month as usize - 1]).then(|| before.sum::<u64>() + day - 1)
}
