//! Reads the level and the message of one line of a log. The tables hold all that is specific to a logger.

/// The beginning of a line, in which its level is looked for.
const LEVEL_BYTES: usize = 160;

/// What precedes the name of the level in a structured line.
const LEVEL_KEYS: [&str; 2] = [
    r#""level":""#, // JSON
    "level=",       // logfmt
];

/// What precedes the level in a line that gives only its initial.
const INITIAL_KEYS: [&str; 1] = [
    r#"},"s":""#, // MongoDB
];

/// The levels of lines after which a process goes on. An orderly shutdown prints such lines after its cause.
const MINOR_LEVELS: [&str; 7] = ["warn", "warning", "info", "debug", "note", "notice", "system"];

/// The beginnings of lines that are fatal without a level.
const FATAL_STARTS: [&str; 3] = [
    "fatal",
    "flag provided but not defined", // Go's package `flag`, before its usage text
    "Kernel pid terminated",         // Erlang, before its crash dump
];

/// The beginnings of the frames of a stack.
const FRAME_STARTS: [&str; 3] = [
    "at ",     // Java and Node.js
    "... ",    // Java
    "File \"", // Python
];

/// The fields of a JSON line that hold its message and its error, as text.
const TEXT_FIELDS: [&str; 4] = ["msg", "message", "error", "err"];

/// The fields of a JSON line that hold the details of its message, as any value.
const DETAIL_FIELDS: [&str; 1] = [
    "attr", // MongoDB
];

/// Returns as much of `text` as fits in `bytes`.
pub(super) fn prefix(text: &str, bytes: usize) -> &str {
    (0..=bytes.min(text.len())).rev().find_map(|end| text.get(..end)).unwrap_or_default()
}

pub(super) fn begins_with(line: &str, start: &str) -> bool {
    line.get(..start.len()).is_some_and(|head| head.eq_ignore_ascii_case(start))
}

/// Returns whether a line of a JSON, logfmt or plain log has this level.
pub(super) fn has_level(line: &str, level: &str) -> bool {
    let head = prefix(line, LEVEL_BYTES);
    if let Some((_, initial)) = INITIAL_KEYS.iter().find_map(|key| head.split_once(key)) {
        return begins_with(initial, &level[..1]);
    }
    let Some(at) = head.to_ascii_lowercase().find(level) else { return false };
    let (before, rest) = line.split_at(at);
    let is_word = rest.starts_with(&level.to_ascii_uppercase())
        && !before.ends_with(|c: char| c.is_alphanumeric() || "-_".contains(c))
        && !rest[level.len()..].starts_with(|c: char| c.is_alphanumeric() || c == '_');
    let is_bracketed = before.ends_with('[') && rest[level.len()..].starts_with(']');
    is_word || is_bracketed || LEVEL_KEYS.iter().any(|key| before.ends_with(key))
}

pub(super) fn is_fatal(line: &str) -> bool {
    has_level(line, "fatal") || FATAL_STARTS.iter().any(|start| begins_with(line, start))
}

pub(super) fn is_minor(line: &str) -> bool {
    !is_fatal(line) && MINOR_LEVELS.iter().any(|level| has_level(line, level))
}

pub(super) fn is_frame(line: &str) -> bool {
    FRAME_STARTS.iter().any(|start| line.trim_start().starts_with(start))
}

/// Returns the message and the error of a JSON log line, or else the whole line.
pub(super) fn summary(line: &str) -> String {
    let json = serde_json::from_str::<serde_json::Value>(line).unwrap_or_default();
    let texts = TEXT_FIELDS.iter().filter_map(|key| json[key].as_str().map(str::to_owned));
    let details = DETAIL_FIELDS.iter().filter_map(|key| json.get(key).map(ToString::to_string));
    let fields: Vec<_> = texts.chain(details).collect();
    if fields.is_empty() { line.trim().to_owned() } else { fields.join(": ") }
}
