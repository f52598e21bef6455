//! The anomaly names that prefix violation messages, as in `stale read: get /a by c2 began …`.

use crate::Violation;

/// An acknowledged write is missing from a later state.
pub const LOST_WRITE: &str = "lost write";
/// A read returned a state that had been replaced before the read began.
pub const STALE_READ: &str = "stale read";
/// Members act as separate clusters, or under separate leaders.
pub const SPLIT_BRAIN: &str = "split brain";
/// The store shows a change that no request made.
pub(crate) const PHANTOM_WRITE: &str = "phantom write";
/// A read returned a value that no write can have written.
pub const GARBAGE_READ: &str = "garbage read";
/// A later write got an earlier revision or version.
pub const REORDERED_WRITES: &str = "reordered writes";
/// A response does not fit the state at its revision.
pub(crate) const WRONG_RESPONSE: &str = "wrong response";
/// A request was rejected without cause, or succeeded although it should have been rejected.
pub(crate) const WRONG_ERROR: &str = "wrong error";
/// A compaction's effect contradicts its response.
pub(crate) const WRONG_COMPACTION: &str = "wrong compaction";
/// A watch event does not fit the write of its revision.
pub(crate) const WRONG_EVENT: &str = "wrong event";
/// The operations have no valid order, and no more specific name applies.
pub const NOT_LINEARIZABLE: &str = "not linearizable";

/// Each check's default anomaly name.
const OF_CHECK: [(&str, &str); 23] = [
    ("header", "wrong header"),
    ("refusal", WRONG_ERROR),
    ("linearizability", NOT_LINEARIZABLE),
    ("lease", "lease violation"),
    ("serializable", "inconsistent read"),
    ("session", STALE_READ),
    ("watch.created", "wrong watch creation"),
    ("watch.ordered", "reordered events"),
    ("watch.unique", "duplicate event"),
    ("watch.atomic", "split revision"),
    ("watch.range", "unrequested event"),
    ("watch.bookmarkable", "wrong progress notification"),
    ("watch.reliable", "lost event"),
    ("watch.resumable", "lost event"),
    ("watch.event", WRONG_EVENT),
    ("watch.is_create", WRONG_EVENT),
    ("watch.prev_kv", WRONG_EVENT),
    ("watch.compacted", WRONG_COMPACTION),
    ("watch.header", "wrong header"),
    ("watch.fragment", "wrong fragment"),
    ("watch.canceled", "wrong cancellation"),
    ("watch.live", "stalled watch"),
    ("assumptions", "contradictory history"),
];

/// Maximum number of words in an anomaly name.
const WORDS_MAX: usize = 3;

/// Splits a message into its anomaly name (a few lowercase words before a colon), if any, and the rest. It is for
/// text that has no field for the name: the reports of earlier releases, and the lists of known failures.
pub fn split(reason: &str) -> (Option<&str>, &str) {
    let is_name = |name: &str| {
        name.split(' ').count() <= WORDS_MAX
            && name.bytes().all(|byte| byte.is_ascii_lowercase() || b" -".contains(&byte))
    };
    match reason.split_once(": ") {
        Some((name, rest)) if is_name(name) => (Some(name), rest),
        _ => (None, reason),
    }
}

/// Gives a violation without a name the default of its check.
pub(crate) fn with_default(violation: Violation) -> Violation {
    match OF_CHECK.iter().find(|(check, _)| *check == violation.checker) {
        Some((_, name)) => violation.named(name),
        None => violation,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_check_has_a_default_name() {
        for checker in crate::CHECKERS {
            let reason = "wrong: twice".to_owned();
            let named = with_default(Violation {
                checker,
                anomaly: None,
                reason,
                evidence: Vec::new(),
                revision: None,
            });
            assert_eq!(split(&named.reason), (named.anomaly, "wrong: twice"), "{checker}");
            assert_eq!(with_default(named.clone()), named);
        }
    }
}
