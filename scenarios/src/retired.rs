//! Keys and probes that only earlier builds supported. A file that uses one still loads, with a warning.

/// The retired keys: the table's name in errors, the key, and the reason why it is ignored.
const KEYS: [(&str, &str, &str); 2] = [
    ("the scenario", "catches", "the table of planted bugs names each bug's scenario"),
    ("[limits]", "journal", "the journal backend was removed"),
];

const PROBES: [&str; 3] = [
    "damaged journal written anew",
    "journal ends before a durable frame",
    "member without its disk refused to start",
];

/// Returns a warning if `key` is a retired key of `table`.
pub(crate) fn key(table: &str, key: &str) -> Option<String> {
    let (.., why) = KEYS.iter().find(|(within, known, _)| (*within, *known) == (table, key))?;
    Some(format!("`{key}` is retired and ignored: {why}"))
}

/// Returns a warning if `name` is a retired probe.
pub(crate) fn probe(name: &str) -> Option<String> {
    PROBES.contains(&name).then(|| format!("the probe `{name}` is retired, and is never reached"))
}
