//! Parses the YAML file of `--config-file` into command-line flag names and values.
//!
//! # Source
//! etcd `embed/config.go`, `configYAML`: the file replaces the command line and the environment, and unknown keys are
//! ignored. TLS settings are nested in two sections under different names, and v3 discovery in `discovery-config`.

use std::collections::BTreeMap;

use serde::Deserialize;

/// The TLS sections: the section name, the flag prefix for most of its keys, and the prefix for `allowed-*` keys.
const TABLES: [(&str, &str, &str); 2] = [
    ("client-transport-security", "", "client-cert-"),
    ("peer-transport-security", "peer-", "peer-cert-"),
];

/// The supported flags that take a duration. In YAML, a plain number means nanoseconds.
const TIMES: [&str; 7] = [
    "compact-hash-check-time",
    "corrupt-check-time",
    "discovery-dial-timeout",
    "discovery-request-timeout",
    "wait-cluster-ready-timeout",
    "warning-unary-request-duration",
    "watch-progress-notify-interval",
];

/// A YAML value.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Value {
    Switch(bool),
    Number(i64),
    Fraction(f64),
    Text(String),
    List(Vec<Value>),
    Table(BTreeMap<String, Value>),
    Nothing(()),
}

impl Value {
    /// Formats the value as on the command line. Returns `None` for an empty value or a mapping.
    fn text(&self) -> Option<String> {
        match self {
            Value::Switch(value) => Some(value.to_string()),
            Value::Number(value) => Some(value.to_string()),
            Value::Fraction(value) => Some(value.to_string()),
            Value::Text(value) => Some(value.clone()).filter(|value| !value.is_empty()),
            Value::List(values) => {
                let values: Vec<String> = values.iter().filter_map(Value::text).collect();
                (!values.is_empty()).then(|| values.join(","))
            }
            Value::Table(_) | Value::Nothing(()) => None,
        }
    }
}

/// Parses the file's text into flag names and values.
///
/// # Errors
/// Fails if the text is not a YAML mapping. The message gives the position and the cause.
pub(super) fn flags(text: &str) -> Result<Vec<(String, String)>, String> {
    // As in etcd, the last of two duplicate keys wins, and only the first YAML document is read.
    let options =
        serde_saphyr::options! { duplicate_keys: serde_saphyr::DuplicateKeyPolicy::LastWins };
    let documents: Vec<BTreeMap<String, Value>> =
        serde_saphyr::from_multiple_with_options(text, options)
            .map_err(|cause| cause.to_string())?;
    let file = documents.into_iter().next().unwrap_or_default();
    let mut flags = Vec::new();
    for (name, value) in file {
        let table = TABLES.iter().find(|(table, ..)| *table == name);
        if let (Some((_, usual, allowed)), Value::Table(inner)) = (table, &value) {
            let inner = inner.iter().filter_map(|(name, value)| Some((name, value.text()?)));
            flags.extend(inner.map(|(name, value)| {
                let prefix = if name.starts_with("allowed-") { allowed } else { usual };
                (format!("{prefix}{name}"), value)
            }));
        } else if name == "discovery-config" {
            flatten_discovery(&name, &value, &mut flags);
        } else {
            flags.extend(flag(name, &value));
        }
    }
    Ok(flags)
}

/// Converts one key to a flag and its value. Returns `None` if the value is empty.
fn flag(name: String, value: &Value) -> Option<(String, String)> {
    let value = value.text()?;
    let counts = TIMES.iter().any(|time| name.ends_with(time)) && value.parse::<u64>().is_ok();
    Some((name, if counts { value + "ns" } else { value }))
}

/// Flattens the `discovery-config` section. Each leaf key becomes `--discovery-KEY`, at any depth.
///
/// # Source
/// etcd `v3discovery.DiscoveryConfig`, and `ConfigSpec` in `client/v3/config.go`.
fn flatten_discovery(name: &str, value: &Value, flags: &mut Vec<(String, String)>) {
    if let Value::Table(inner) = value {
        for (name, value) in inner {
            flatten_discovery(name, value, flags);
        }
    } else {
        let name = if name == "username" { "user" } else { name };
        flags.extend(flag(format!("discovery-{name}"), value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_flags_and_tables_have_prefixes() {
        let text = "
# This is the configuration file for the etcd server.
name: 'm1'
data-dir:
snapshot-count: 10000
listen-client-urls: http://a:2379,http://b:2379
strict-reconfig-check: false
experimental-watch-progress-notify-interval: 600000000000
warning-unary-request-duration: 300000000
log-outputs: [stderr, /var/log/m1]
peer-transport-security:
  cert-file: p.pem
  client-cert-auth: true
client-transport-security:
  auto-tls: true
  key-file:
";
        let flags = flags(text).unwrap();
        let told: Vec<String> =
            flags.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let expected = [
            "auto-tls=true",
            "experimental-watch-progress-notify-interval=600000000000ns",
            "listen-client-urls=http://a:2379,http://b:2379",
            "log-outputs=stderr,/var/log/m1",
            "name=m1",
            "peer-cert-file=p.pem",
            "peer-client-cert-auth=true",
            "snapshot-count=10000",
            "strict-reconfig-check=false",
            "warning-unary-request-duration=300000000ns",
        ];
        assert_eq!(told, expected);
    }

    #[test]
    fn invalid_yaml_is_rejected_with_its_position() {
        assert!(flags("").unwrap().is_empty());
        for text in ["name: [", "just words"] {
            let error = flags(text).unwrap_err();
            assert!(error.contains("line 1") || error.contains("1:"), "{error}");
        }
    }
}
