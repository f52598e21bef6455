//! Tells failures apart by the error or the panic that they quote, which a finding's bucket mostly omits.

use mettle_reports::fatal_message;
use mettle_reports::verdict::{Bucket, Finding, Verdict};

use crate::rules::{CONVERGE, GRACEFUL_STOP, NO_ERROR, NO_EXIT, NO_PANIC};

/// The number of words that are compared. Later ones tend to be data.
const WORDS_MAX: usize = 24;

/// Returns the signature of a finding that quotes the system, without its numbers, paths and operation.
pub(super) fn quoted(finding: &Finding) -> Option<Bucket> {
    let reason = finding.reason.split("; ").next()?;
    let text = match finding.checker.as_str() {
        NO_ERROR if reason.starts_with("`open`") => reason,
        NO_ERROR => after_operation(reason.strip_prefix("a call failed: ")?)?,
        CONVERGE if reason.contains(" does not stay up: ") => reason,
        NO_PANIC | NO_EXIT | GRACEFUL_STOP => {
            fatal_message::split(&finding.reason).map_or(reason, |(message, _)| message)
        }
        _ => return None,
    };
    let (places, rest): (Vec<_>, Vec<_>) =
        text.split_whitespace().partition(|it| it.contains(".rs:"));
    let words = rest
        .iter()
        .filter(|it| !it.contains('/'))
        .flat_map(|it| it.split(|c: char| !c.is_alphanumeric()));
    let is_value =
        |it: &str| it.contains(char::is_numeric) || it.chars().all(|c| c.is_ascii_hexdigit());
    let words: Vec<&str> = words.filter(|it| !is_value(it)).take(WORDS_MAX).chain(places).collect();
    Some(Bucket { checker: finding.checker.clone(), clause: words.join(" ") })
}

/// Returns what two findings share if they probably have one cause.
pub(super) fn signature(finding: &Finding) -> Bucket {
    quoted(finding).unwrap_or_else(|| finding.bucket())
}

/// Returns the kinds of fault that fired in a run.
pub(super) fn fired_faults(verdict: &Verdict) -> Vec<String> {
    verdict.faults.iter().filter(|fault| fault.fired > 0).map(|fault| fault.name.clone()).collect()
}

/// Skips an operation's `Debug` text, which has colons only within brackets.
fn after_operation(text: &str) -> Option<&str> {
    let mut depth = 0;
    let is_end = |c| {
        depth += i32::from("([{".contains(c)) - i32::from(")]}".contains(c));
        c == ':' && depth == 0
    };
    text.split_once(is_end).map(|(_, error)| error)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::violation;

    #[test]
    fn only_the_error_tells_causes_apart() {
        let of = |reason: &str| signature(&violation(NO_ERROR, 0, None, reason.to_owned()));
        assert_eq!(
            of("a call failed: Flush: Crc(0x1f) in /data/x; one"),
            of("a call failed: Put { key: 1 }: Crc(ff) in /data/y; another")
        );
        assert_ne!(of("`open` failed: Log(Checksum)"), of("`open` failed: Log(Version)"));
    }
}
