//! Generates the "Flags" section of `docs/mettled/compatibility.md`.

use std::fmt::Write as _;

use super::{IGNORED_FLAGS, IgnoredFlag};

/// The flags known only from etcd's documentation, because neither tested etcd version accepts them.
///
/// # Source
/// Each known flag was passed to etcd 3.4.23 and 3.5.1, with and without `experimental-`.
const FROM_DOCUMENTATION: [&str; 29] = [
    "compact-hash-check-enabled",
    "compact-hash-check-time",
    "compaction-sleep-interval",
    "disable-log-sampling",
    "discovery-cacert",
    "discovery-cert",
    "discovery-dial-timeout",
    "discovery-endpoints",
    "discovery-insecure-skip-tls-verify",
    "discovery-insecure-transport",
    "discovery-keepalive-time",
    "discovery-keepalive-timeout",
    "discovery-key",
    "discovery-password",
    "discovery-request-timeout",
    "discovery-token",
    "discovery-user",
    "distributed-tracing-sampling-rate",
    "feature-gates",
    "listen-client-http-urls",
    "log-format",
    "max-learners",
    "set-member-localaddr",
    "snapshot-catchup-entries",
    "stop-grpc-service-on-defrag",
    "tls-max-version",
    "tls-min-version",
    "wait-cluster-ready-timeout",
    "warning-unary-request-duration",
];

const HEAD: &str = "## Flags

The following etcd flags are accepted, with or without the `experimental-` prefix, but have no effect. The value \
in the second column is accepted silently. Any other value logs the warning in the third column.

Flags marked \"from documentation\" belong to etcd 3.6 or 3.7, and some were backported to later 3.5 releases. Neither \
3.4.23 nor 3.5.1 has them, so they were not tested against a real etcd.

| Flag | Silent value | Warning |
|---|---|---|
";

/// Returns the flags in `FROM_DOCUMENTATION` that this server implements.
fn built() -> impl Iterator<Item = &'static str> {
    FROM_DOCUMENTATION
        .into_iter()
        .filter(|name| IGNORED_FLAGS.iter().all(|flag| flag.name != *name))
}

pub(super) fn flags() -> String {
    let mut page = HEAD.to_owned();
    for flag in IGNORED_FLAGS {
        let IgnoredFlag { name, harmless, why, .. } = flag;
        let mark = if FROM_DOCUMENTATION.contains(name) { " (from documentation)" } else { "" };
        let quiet = match *harmless {
            "" => "none".to_owned(),
            value => format!("`{value}`"),
        };
        writeln!(page, "| `--{name}`{mark} | {quiet} | {why} |")
            .expect("writing to a String cannot fail");
    }
    page += "\nThe following flags are implemented, but also known only from documentation:\n\n";
    for name in built() {
        writeln!(page, "- `--{name}`").expect("writing to a String cannot fail");
    }
    page
}

/// Excluded from simulator builds, which have no TLS flags.
#[cfg(not(madsim))]
#[test]
fn a_flag_from_documentation_is_left_out_or_built() {
    let command = <crate::flags::Flags as clap::CommandFactory>::command();
    for name in built() {
        assert!(command.get_arguments().any(|arg| arg.get_long() == Some(name)), "{name}");
    }
}
