//! Tells failures apart by the error or the panic that they quote, which a finding's bucket mostly omits.

use mettle_reports::verdict::{Bucket, Finding, Verdict};

/// The number of words that are compared. Later ones tend to be data.
const WORDS_MAX: usize = 24;

/// Returns the signature of a finding that quotes the system, without its numbers and paths.
pub(super) fn quoted(finding: &Finding) -> Option<Bucket> {
    let text = finding.fatal_message.as_deref()?;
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
    quoted(finding).unwrap_or_else(|| Bucket::of(finding))
}

/// Returns the kinds of fault that fired in a run.
pub(super) fn fired_faults(verdict: &Verdict) -> Vec<String> {
    verdict.faults.iter().filter(|fault| fault.fired > 0).map(|fault| fault.name.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::{NO_ERROR, violation};

    #[test]
    fn only_the_error_tells_causes_apart() {
        let of = |call: &str, error: &str| {
            signature(&violation(NO_ERROR, 0, None, format!("{call} failed")).quoting(error))
        };
        assert_eq!(of("Flush", "Crc(0x1f) in /data/x"), of("Put", "Crc(ff) in /data/y"));
        assert_ne!(of("open", "Log(Checksum)"), of("open", "Log(Version)"));
    }
}
