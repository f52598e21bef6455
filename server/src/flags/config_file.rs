//! `--config-file`: the flags in YAML, with the names that they have on the command line.
//!
//! # Source
//! etcd `embed/config.go`, `configYAML`: what the command line and the environment say beside the file does not
//! count, unknown keys are passed over, and the flags of TLS stand in two tables with names of their own.
//! So do the flags of v3 discovery, in `discovery-config`.

use std::collections::BTreeMap;

use serde::Deserialize;

/// The tables of TLS, and what the names in them begin with on the command line: most of them, and those of names
/// that are allowed.
const TABLES: [(&str, &str, &str); 2] = [
    ("client-transport-security", "", "client-cert-"),
    ("peer-transport-security", "peer-", "peer-cert-"),
];

/// The times among the flags that are acted on. In YAML a time may be a number, which counts nanoseconds.
const TIMES: [&str; 7] = [
    "compact-hash-check-time",
    "corrupt-check-time",
    "discovery-dial-timeout",
    "discovery-request-timeout",
    "wait-cluster-ready-timeout",
    "warning-unary-request-duration",
    "watch-progress-notify-interval",
];

/// A value in YAML.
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
    /// As the command line has it; nothing where a flag was left open.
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

/// The names and values of the flags in a file.
///
/// # Errors
/// Where the text is no YAML, or no table: the place and what is wrong there.
pub(super) fn flags(text: &str) -> Result<Vec<(String, String)>, String> {
    let file: BTreeMap<String, Value> = if text.trim().is_empty() {
        BTreeMap::new()
    } else {
        serde_saphyr::from_str(text).map_err(|cause| cause.to_string())?
    };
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
            of_discovery(&name, &value, &mut flags);
        } else {
            flags.extend(flag(name, &value));
        }
    }
    Ok(flags)
}

/// A flag with its value, unless the flag was left open.
fn flag(name: String, value: &Value) -> Option<(String, String)> {
    let value = value.text()?;
    let counts = TIMES.iter().any(|time| name.ends_with(time)) && value.parse::<u64>().is_ok();
    Some((name, if counts { value + "ns" } else { value }))
}

/// The innermost key names the flag, however deep its table stands.
///
/// # Source
/// etcd `v3discovery.DiscoveryConfig`, and `ConfigSpec` in `client/v3/config.go`.
fn of_discovery(name: &str, value: &Value, flags: &mut Vec<(String, String)>) {
    if let Value::Table(inner) = value {
        for (name, value) in inner {
            of_discovery(name, value, flags);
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
    fn what_is_no_table_is_refused_with_its_place() {
        assert!(flags("").unwrap().is_empty());
        for text in ["name: [", "just words"] {
            let error = flags(text).unwrap_err();
            assert!(error.contains("line 1") || error.contains("1:"), "{error}");
        }
    }
}
