//! The anomaly names that prefix violation messages, as in `stale read: get /a by c2 began …`.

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

/// Each check's default anomaly name, for messages that do not start with one.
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

/// Splits a message into its anomaly name (a few lowercase words before a colon), if any, and the rest.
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

/// Prefixes `reason` with the check's default anomaly name, unless it already starts with a name.
pub(crate) fn name(check: &str, reason: &mut String) {
    let default = OF_CHECK.iter().find(|(known, _)| *known == check);
    if let (None, Some((_, name))) = (split(reason).0, default) {
        *reason = format!("{name}: {reason}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_check_has_a_name_that_can_be_split_off() {
        for check in crate::CHECKERS {
            let mut reason = "put /a=1 by c1 was answered: twice".to_owned();
            name(check, &mut reason);
            let (found, rest) = split(&reason);
            assert!(found.is_some(), "{check}");
            assert_eq!(rest, "put /a=1 by c1 was answered: twice");
        }
    }
}
