//! The result of a check.

use mettle_world::member::Member;
use serde::Serialize;

/// The longest part of a key that a message shows.
const KEY_BYTES_SHOWN: usize = 60;

/// A violation detected during the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Violation {
    /// The name of the violated check, such as `one leader per term`.
    pub rule: &'static str,
    /// The members that it concerns, the one at fault first.
    pub members: Vec<Member>,
    /// A human-readable description.
    pub reason: String,
    /// Time of the violation (ns).
    pub at_ns: u64,
}

/// A violation, if there is one: the check and the message.
pub(crate) type MaybeViolation = Option<(&'static str, String)>;

/// Returns the start of a key as printable text.
pub fn shown_key(key: &[u8]) -> String {
    let more = if key.len() > KEY_BYTES_SHOWN { "…" } else { "" };
    format!("{}{more}", key[..key.len().min(KEY_BYTES_SHOWN)].escape_ascii())
}

/// Reports a violation of `rule` if `is_broken`.
pub(crate) fn report_if(
    is_broken: bool,
    rule: &'static str,
    reason: impl FnOnce() -> String,
) -> MaybeViolation {
    is_broken.then(|| (rule, reason()))
}

/// Names the member that made the second of two conflicting reports. Both can come from one member across a restart.
pub(crate) fn second_reporter(first: Member, second: Member) -> String {
    if first == second { "the same member later".to_owned() } else { second.to_string() }
}
