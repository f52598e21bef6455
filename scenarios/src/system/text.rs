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
