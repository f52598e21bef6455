//! Writes the section of `server/COMPATIBILITY.md` about flags.

use std::fmt::Write as _;

use super::{LEFT_OUT, LeftOut};

/// The flags that no etcd at hand takes.
///
/// # Source
/// etcd 3.4.23 and 3.5.1 were given each flag that this server knows, with and without `experimental-`.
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

These flags are taken, with and without `experimental-`, and not acted on. With the value in the second column nothing is \
said. Any other value is answered by a warning.

A flag that is marked \"from documentation\" belongs to etcd 3.6 or 3.7. Some came to later releases of 3.5 too. Neither \
3.4.23 nor 3.5.1 has it, so it was not tried on a real etcd.

| flag | says nothing with | else |
|---|---|---|
";

/// Those of them that are acted on.
fn built() -> impl Iterator<Item = &'static str> {
    FROM_DOCUMENTATION.into_iter().filter(|name| LEFT_OUT.iter().all(|flag| flag.name != *name))
}

pub(super) fn flags() -> String {
    let mut page = HEAD.to_owned();
    for flag in LEFT_OUT {
        let LeftOut { name, harmless, why, .. } = flag;
        let mark = if FROM_DOCUMENTATION.contains(name) { " (from documentation)" } else { "" };
        let quiet = match *harmless {
            "" => "nothing".to_owned(),
            value => format!("`{value}`"),
        };
        writeln!(page, "| `--{name}`{mark} | {quiet} | warning: {why} |")
            .expect("a text takes all");
    }
    page += "\nThese flags are acted on, and are from documentation too:\n\n";
    for name in built() {
        writeln!(page, "- `--{name}`").expect("a text takes all");
    }
    page
}

/// A simulated member has no flags of TLS.
#[cfg(not(madsim))]
#[test]
fn a_flag_from_documentation_is_left_out_or_built() {
    let command = <crate::flags::Flags as clap::CommandFactory>::command();
    for name in built() {
        assert!(command.get_arguments().any(|arg| arg.get_long() == Some(name)), "{name}");
    }
}
