//! Tests of parsing and validating the discovery flags.

use super::*;

const V3: [&str; 2] = ["--discovery-endpoints=d:2379", "--discovery-token=t"];

fn asked(args: &[&str]) -> Result<Option<Discovery>, String> {
    let started = crate::flags::read(args.iter().map(|arg| (*arg).to_owned()), []).unwrap();
    assert_eq!(started.warnings, [""; 0]);
    started.flags.discovery().map_err(|error| error.to_string())
}

fn v3(args: &[&str]) -> V3Settings {
    let Ok(Some(Discovery::V3(settings))) = asked(args) else {
        panic!("{args:?} do not select v3 discovery")
    };
    settings
}

#[test]
fn bootstrap_flags_are_mutually_exclusive() {
    let ways: &[&[&str]] = &[
        &V3,
        &["--discovery=https://d/t"],
        &["--discovery-srv=d"],
        &["--initial-cluster=default=http://a:1"],
    ];
    for (n, one) in ways.iter().enumerate() {
        assert!(asked(one).is_ok(), "{one:?}");
        for other in &ways[..n] {
            let refused = asked(&[*one, *other].concat()).unwrap_err();
            assert!(refused.ends_with("set only one of them"), "{refused}");
        }
    }
}

#[test]
fn a_url_needs_a_token_and_its_password_is_not_repeated() {
    let refused = asked(&["--discovery=https://me:pw@d/"]).unwrap_err();
    assert!(refused.starts_with("--discovery \"https://me:(hidden)@d/\": expected"), "{refused}");
}

#[test]
fn flags_that_belong_together_come_together() {
    assert!(asked(&V3[..1]).unwrap_err().starts_with("--discovery-token"));
    assert!(asked(&V3[1..]).unwrap_err().starts_with("--discovery-endpoints"));
    let alone = asked(&[V3[0], V3[1], "--discovery-cert=c"]).unwrap_err();
    assert!(alone.starts_with("--discovery-key"), "{alone}");
}

#[test]
fn a_scheme_decides_on_encryption_and_else_the_flags_of_tls() {
    let encrypted = |flag| {
        let endpoints =
            v3(&["--discovery-endpoints=http://a:1,https://b:1,c:1", V3[1], flag]).endpoints;
        endpoints.iter().map(|endpoint| endpoint.trust.is_some()).collect::<Vec<_>>()
    };
    assert_eq!(encrypted("--discovery-insecure-transport"), [false, true, false]);
    for flag in [
        "--discovery-insecure-transport=false",
        "--discovery-insecure-skip-tls-verify",
        "--discovery-cacert=ca.pem",
    ] {
        assert_eq!(encrypted(flag), [false, true, true], "{flag}");
    }
}

#[test]
fn a_file_has_a_table_for_the_service() {
    let scratch = tempfile::tempdir().unwrap();
    let path = scratch.path().join("file.yml");
    let text = "
discovery:
initial-cluster:
discovery-config:
  token: t
  client:
    endpoints: [a:1, b:1]
    dial-timeout: 3000000000
    request-timeout: 0
    secure: {cacert: ca.pem}
    auth: {username: me, password: pw}
";
    std::fs::write(&path, text).unwrap();
    let settings = v3(&[&format!("--config-file={}", path.display())]);
    assert_eq!((settings.token.as_str(), settings.dial_timeout.as_secs()), ("t", 3));
    assert_eq!(settings.request_timeout, DEFAULT_TIMEOUT);
    assert_eq!(settings.endpoints[1].origin, "https://b:1/");
    assert_eq!(settings.login, Some(("me".to_owned(), "pw".to_owned())));
}
