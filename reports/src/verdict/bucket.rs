//! Classifies findings, so that the same failure is recognised across runs with different numbers, keys and times.
//!
//! The shrinker must preserve the failure that it started with, and a sweep groups its failures. Both compare the
//! [`Bucket`] of a finding: its check, and the first clause of its message with every run-specific value replaced
//! by `…`.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Finding;

/// The signature that all findings of one kind share.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bucket {
    /// The long name of the check that reported the finding.
    pub checker: String,
    /// The first clause of the finding's message, with run-specific values replaced by `…`.
    pub clause: String,
}

impl fmt::Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", mettle_scenarios::checks::id(&self.checker), self.clause)
    }
}

impl Bucket {
    /// Returns the bucket of a finding.
    pub fn of(finding: &Finding) -> Bucket {
        let quotes = QUOTING.contains(&finding.checker.as_str());
        Bucket { checker: finding.checker.clone(), clause: clause(finding.detail(), quotes) }
    }
}

/// Checks whose message ends by quoting the server's error or panic. Only that quote distinguishes their findings.
pub(crate) const QUOTING: [&str; 2] = ["members_stay_up", "no_panic"];

/// Returns a fatal message, with run-specific values masked.
pub(crate) fn masked(message: &str) -> String {
    clause(message, true)
}

/// The prefixes that start an operation's description in a message. A description ends with its client, as in `by c3`.
const OPERATIONS: [&str; 11] = [
    "put ",
    "get ",
    "serializable get ",
    "delete ",
    "compact at ",
    "watch ",
    "cancel watch ",
    "progress request ",
    "response on stream ",
    "end of stream ",
    "quiet period ",
];

/// Words that vary with the kind of operation, and are masked even outside an operation's description.
const KINDS: [&str; 9] =
    ["put", "get", "delete", "deletion", "transaction", "read", "prev_kv", "key", "keys"];

/// Units, which are masked together with the number before them.
const UNITS: [&str; 6] = ["ns", "us", "ms", "s", "MB", "KB"];

/// Returns the first meaningful clause of `reason`, with run-specific values masked. A clause ends at a comma, colon
/// or semicolon, or only at a semicolon if `whole` is set.
fn clause(reason: &str, whole: bool) -> String {
    let text = without_operations(reason);
    let mut words: Vec<&str> = Vec::new();
    let (mut has_content, mut quoted) = (false, false);
    for token in text.split_whitespace() {
        quoted ^= token.matches('"').count() % 2 == 1;
        let word = token.trim_matches(|c: char| !c.is_alphanumeric());
        let after_number = words.last() == Some(&"…");
        if !is_word(word) || KINDS.contains(&word) || (after_number && UNITS.contains(&word)) {
            if !after_number {
                words.push("…");
            }
        } else {
            words.push(word);
            has_content |= word != "at";
        }
        let ends = token.ends_with(';') || (!whole && token.ends_with([',', ':']));
        if has_content && ends && !quoted {
            break;
        }
    }
    words.join(" ")
}

/// Returns whether a token is ordinary text, rather than a number, a member name, a key or a value.
fn is_word(token: &str) -> bool {
    !token.is_empty() && token.chars().all(|c| c.is_alphabetic() || "-'_./:".contains(c))
}

/// Replaces each operation's description, including its member and call time, with `…`.
fn without_operations(text: &str) -> String {
    let mut left = String::new();
    let mut rest = text;
    while let Some((before, after)) = client(rest) {
        left.push_str(&before[..begin(before).unwrap_or(before.len())]);
        left.push_str(" … ");
        rest = without_place(after);
    }
    left + rest
}

/// Splits `text` around the next client reference, such as `by c3`.
fn client(text: &str) -> Option<(&str, &str)> {
    const BY: &str = " by c";
    text.match_indices(BY).find_map(|(at, _)| {
        let after = &text[at + BY.len()..];
        let rest = after.trim_start_matches(|c: char| c.is_ascii_digit());
        (rest.len() < after.len()).then_some((&text[..at], rest))
    })
}

/// Returns the start offset of the operation description at the end of `text`. Only a transaction's description can
/// contain a semicolon.
fn begin(text: &str) -> Option<usize> {
    let first = |from: usize, start: &&str| {
        let found = text[from..].match_indices(*start).map(|(at, _)| from + at);
        let is_begin = |at: usize| at == 0 || !text.as_bytes()[at - 1].is_ascii_alphanumeric();
        found.into_iter().find(|at| is_begin(*at))
    };
    let clause = text.rfind("; ").map_or(0, |at| at + 2);
    first(0, &"txn ").or_else(|| OPERATIONS.iter().filter_map(|start| first(clause, start)).min())
}

/// Strips a leading member and call time, such as ` at m1` and `, called at 12.345678 s,`.
fn without_place(text: &str) -> &str {
    let member = text.strip_prefix(" at m");
    let text = member.map_or(text, |at| at.trim_start_matches(|c: char| c.is_ascii_digit()));
    let time = text.strip_prefix(", called at ").and_then(|time| time.split_once(" s"));
    time.map_or(text, |(_, rest)| rest.strip_prefix(',').unwrap_or(rest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdict::Status;

    fn clause_of(checker: &str, reason: &str) -> String {
        Bucket::of(&Finding::new(Status::Broken, checker, reason.to_owned()).with_stated_anomaly())
            .clause
    }

    #[test]
    fn the_same_violation_has_the_same_clause_in_every_run() {
        let same = [
            (
                "linearizability",
                "two writes claim revision 247: delete k0007 by c5 and put k0005=2.146.1 with \
                 prev_kv by c11, called 1.5 s after the write had been answered",
                "two writes claim revision 31: txn if create revision of k0263/a = 0 do put \
                 k0263/a=\"\" else get k0263/a by c14 and txn do nothing else put k0329=4 by c36, \
                 never answered",
                "two writes claim revision …",
            ),
            (
                "linearizability",
                "get k0001, limit 5 by c3 began 12 ms after put k0001=v by c70 was acknowledged at \
                 revision 7, and was answered from revision 6: a stale read",
                "txn if value of k1 = 3 do delete k1 by c3 began 1.2 s after delete k2* by c7 was \
                 acknowledged at revision 17, and was answered from revision 6: a stale transaction",
                "… began … after … was acknowledged at revision …",
            ),
            (
                "service.latency",
                "put k0018=2l1.39.1 by c139 at m1, called at 6.620362 s, was answered after 1 s, \
                 6.6 s after the start, with every member able to serve; the bound is 1 s",
                "get k1 by c1 at m3, called at 5.05 s, was answered after 1.9 s, 5 s after the \
                 start, with every member able to serve; the bound is 1 s",
                "… was answered after …",
            ),
            (
                "watch.ordered",
                "watch all keys on stream 3 from revision 7 by c201: at 1.200000 s put k1=3 @7 of \
                 revision 7 came 3 ms after an event of revision 9; put k1=3 by c4 made revision 7",
                "watch k0001 … on stream 12 by c100: at 17.5 s delete k2 @12 of revision 12 came 1 s \
                 after an event of revision 14",
                "… at … of revision … came … after an event of revision …",
            ),
            (
                "observe.committed_on_a_durable_quorum",
                "entry 1 of term 1 is committed, and durable on nobody's disk; a quorum is 1",
                "entry 69 of term 12 is committed, and durable on the disk of m3 alone; a quorum is 2",
                "entry … of term … is committed",
            ),
        ];
        for (checker, one, other, clause) in same {
            assert_eq!(clause_of(checker, one), clause);
            assert_eq!(clause_of(checker, other), clause);
        }
    }

    #[test]
    fn quoted_server_errors_distinguish_findings() {
        let stopped = "m3 ended by itself, and no fault that was injected explains it: log: ";
        let of = |why: &str| clause_of("members_stay_up", &format!("{stopped}{why}"));
        let sync =
            of("cannot sync wal/0003.log: Input/output error (os error 5); the member stops");
        assert!(
            sync.ends_with("explains it log cannot sync … Input/output error os error …"),
            "{sync}"
        );
        assert_eq!(sync, of("cannot sync wal/0017.log: Input/output error (os error 5); it stops"));
        assert_ne!(sync, of("segment 7 is damaged at 4711"));
        let panics =
            |at| clause_of("no_panic", &format!("m1 panicked at a/b.rs:{at}: gone: 7 < 9"));
        assert_eq!(
            panics("12:5"),
            panics("13:9"),
            "a panic's line number must not affect its bucket"
        );
    }

    #[test]
    fn different_violations_of_a_check_have_different_clauses() {
        let ended = "get k1 by c1 at m2, called at 4.8 s, ended with \"etcdserver: no leader\" \
                     (Unavailable), 4.8 s after the start";
        assert_eq!(
            clause_of("service.answered", ended),
            "… ended with etcdserver no leader Unavailable"
        );
        assert_ne!(
            clause_of("linearizability", "no write can have made revision 7, but get k by c1 was"),
            clause_of(
                "linearizability",
                "two writes claim revision 7: put k=1 by c1 and put k=2 by c2"
            ),
        );
        assert_eq!(clause_of("x", ""), "");
    }
}
