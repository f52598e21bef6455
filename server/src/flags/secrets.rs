//! Redacts passwords in warnings and errors that quote a flag's value.

/// Returns `value` with the password in any `user:password@host` replaced by `(hidden)`.
pub(super) fn shown(value: &str) -> String {
    // A proxy address may lack a scheme, and a password may contain any character.
    let Some((user, place)) = value.rsplit_once('@') else { return value.to_owned() };
    let begin = user.find("://").map_or(0, |scheme| scheme + "://".len());
    match user[begin..].find(':') {
        Some(colon) => format!("{}:(hidden)@{place}", &user[..begin + colon]),
        None => value.to_owned(),
    }
}

#[test]
fn no_warning_repeats_a_password() {
    for (value, said) in [
        ("http://me:s3cret@proxy:3128", "http://me:(hidden)@proxy:3128"),
        ("me:s3:c@r/et@proxy", "me:(hidden)@proxy"),
        ("http://me@proxy:3128", "http://me@proxy:3128"),
        ("http://proxy:3128", "http://proxy:3128"),
    ] {
        let warnings = super::read([format!("--discovery-proxy={value}")], []).unwrap().warnings;
        assert!(warnings[0].starts_with(&format!("--discovery-proxy {said}: ")), "{warnings:?}");
    }
}
