//! The clause in which a finding quotes the fatal message of a process.
//!
//! A [`Finding`](crate::verdict::Finding) is a released type that holds only text, so this module both writes and
//! reads the clause.

const OPENING: &str = "; its fatal message: \"";

/// Returns the clause. The rest of the finding must not have a double quote after it.
pub fn clause(message: &str) -> String {
    format!("{OPENING}{message}\"")
}

/// Returns the fatal message that a finding's `reason` quotes, and the reason without its clause.
pub fn split(reason: &str) -> Option<(&str, String)> {
    let (before, rest) = reason.split_once(OPENING)?;
    let (message, after) = rest.rsplit_once('"')?;
    Some((message, format!("{before}{after}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_may_have_the_delimiters_of_its_clause() {
        let message = "cannot open \"wal\"; giving up";
        let reason = format!("m1 exited{}; no fault was injected", clause(message));
        assert_eq!(split(&reason), Some((message, "m1 exited; no fault was injected".to_owned())));
        assert_eq!(split("m1 exited; its last output: \"x\""), None);
    }
}
