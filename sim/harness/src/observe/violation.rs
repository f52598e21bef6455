//! The result of a check.

/// A violation, if there is one: the check and the message.
pub(super) type MaybeViolation = Option<(&'static str, String)>;

/// Reports a violation of `rule` if `is_broken`.
pub(super) fn report_if(
    is_broken: bool,
    rule: &'static str,
    reason: impl FnOnce() -> String,
) -> MaybeViolation {
    is_broken.then(|| (rule, reason()))
}
