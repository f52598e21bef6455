//! Flag values that etcd's proxy takes for "not set". Templates pass them, even for features that this proxy lacks.

/// Flags for which the empty string means "not set".
const TEXTS: [&str; 13] = [
    "--cacert",
    "--cert",
    "--cert-file",
    "--client-crl-file",
    "--data-dir",
    "--discovery-srv",
    "--discovery-srv-name",
    "--experimental-leasing-prefix",
    "--key",
    "--key-file",
    "--metrics-addr",
    "--resolver-prefix",
    "--trusted-ca-file",
];
/// Flags that etcd applies only if they are positive.
const NUMBERS: [&str; 4] =
    ["--max-concurrent-streams", "--max-recv-bytes", "--max-send-bytes", "--resolver-ttl"];
/// Switches that are accepted only if they are off.
const SWITCHES: [&str; 3] = [
    "--experimental-enable-grpc-logging",
    "--experimental-serializable-ordering",
    "--insecure-discovery",
];

fn is_unset(flag: &str, value: &str) -> bool {
    TEXTS.contains(&flag) && value.is_empty()
        || NUMBERS.contains(&flag) && value.parse::<i64>().is_ok_and(|number| number <= 0)
        || SWITCHES.contains(&flag)
            && matches!(value, "0" | "f" | "F" | "false" | "False" | "FALSE")
}

/// Removes each flag that is not set, and its earlier occurrences, since the last one counts.
pub(super) fn omit(mut args: impl Iterator<Item = String>) -> Vec<String> {
    let mut kept: Vec<String> = Vec::new();
    while let Some(mut arg) = args.next() {
        if (TEXTS.contains(&&*arg) || NUMBERS.contains(&&*arg))
            && let Some(value) = args.next()
        {
            arg = format!("{arg}={value}");
        }
        match arg.split_once('=') {
            Some((flag, value)) if is_unset(flag, value) => {
                kept.retain(|earlier| earlier.split('=').next() != Some(flag));
            }
            _ => kept.push(arg),
        }
    }
    kept
}
