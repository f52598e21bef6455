//! Makes hashed events readable for the listing. The hashed text itself uses `Debug` output and must not change.

use std::time::Duration;

/// Rewrites `Debug` structs in `event`: `PowerLoss { keep: Nothing, tear_ppm: 0 }` becomes `power loss (keep nothing)`.
pub(super) fn plain(event: &str) -> String {
    let mut text = event.to_owned();
    // Rewrite the innermost struct first; its replacement contains no braces.
    while let Some((begin, end)) = innermost(&text) {
        let (before, fields) = (&text[..begin], &text[begin + 3..end]);
        let (head, name) = before.rsplit_once(' ').unwrap_or(("", before));
        let name = strip_repeated_prefix(&spaced(name), event);
        let fields: Vec<String> = fields.split(", ").filter_map(field).collect();
        let said = match &fields[..] {
            [] if name == "effect" => "no effect".to_owned(),
            [] => name,
            fields => format!("{name} ({})", fields.join(", ")),
        };
        let after = &text[end + 2..];
        text = format!("{head} {}{after}", said.trim_start());
    }
    text
}

/// Returns the positions of the ` { ` and ` }` around the first struct that has no nested struct.
fn innermost(text: &str) -> Option<(usize, usize)> {
    let end = text.find(" }")?;
    Some((text[..end].rfind(" { ")?, end))
}

/// Formats one struct field. Returns `None` if its value is 0, `false` or `None`.
fn field(field: &str) -> Option<String> {
    let Some((name, value)) = field.split_once(": ") else { return Some(field.to_owned()) };
    let name = name.replace('_', " ");
    match value {
        "0" | "false" | "None" => None,
        "true" => Some(name),
        value => {
            Some(with_unit(&name, value).unwrap_or_else(|| format!("{name} {}", spaced(value))))
        }
    }
}

/// Formats a `ppm` field as a percentage and an `ns` field as a duration. Returns `None` for other fields.
fn with_unit(name: &str, value: &str) -> Option<String> {
    if let Some(name) = name.strip_suffix("ppm") {
        let ppm: u32 = value.parse().ok()?;
        return Some(format!("{name}{}%", f64::from(ppm) / 10_000.0));
    }
    let name = name.strip_suffix(" ns")?;
    Some(format!("{name} {:?}", Duration::from_nanos(value.parse().ok()?)))
}

/// Ids from here on belong to no planned fault, but to directed tests and other parts of the simulator.
const FIRST_RESERVED_ID: u32 = u32::MAX - 1000;

/// Labels the bare fault id of a fault event: `inject 7 m1 disk stall` becomes `id 7: inject m1 disk stall`.
pub(super) fn label_fault_id(event: &str) -> String {
    let verbs = ["inject", "heal", "reset", "power loss", "bit rot", "bad sector"];
    let labelled = verbs.into_iter().find_map(|verb| {
        let rest = event.strip_prefix(verb)?.strip_prefix(' ')?;
        let (id, rest) = rest.split_at(rest.find(' ').unwrap_or(rest.len()));
        let id: u32 = id.parse().ok()?;
        (id < FIRST_RESERVED_ID).then(|| format!("id {id}: {verb}{rest}"))
    });
    let is_reserved = |word: &str| word.parse().is_ok_and(|id: u32| id >= FIRST_RESERVED_ID);
    labelled.unwrap_or_else(|| {
        event.split(' ').filter(|word| !is_reserved(word)).collect::<Vec<_>>().join(" ")
    })
}

/// Converts `PowerLoss` to `power loss`.
fn spaced(name: &str) -> String {
    let mut words = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && words.ends_with(char::is_alphanumeric) {
            words.push(' ');
        }
        words.extend(letter.to_lowercase());
    }
    words
}

/// Removes the leading words of `name` that `event` already starts with.
fn strip_repeated_prefix(name: &str, event: &str) -> String {
    let words: Vec<&str> = name.split(' ').collect();
    let said = (0..=words.len()).rev().find(|count| event.starts_with(&words[..*count].join(" ")));
    words[said.unwrap_or(0)..].join(" ")
}

#[cfg(test)]
mod tests {
    use super::{label_fault_id, plain};

    #[test]
    fn debug_structs_are_made_readable() {
        let event = "power loss 7 m1 PowerLoss { keep: Nothing, tear_ppm: 0, spares_header: true } \
                     PowerLossEffect { sectors_lost: 264, names_lost: 0 }";
        let told = "power loss 7 m1 (keep nothing, spares header) effect (sectors lost 264)";
        assert_eq!(plain(event), told);
        let event = "inject 7 m1 disk SlowDisk { times: Range { least: 1, most: 5 }, on: None }";
        assert_eq!(plain(event), "inject 7 m1 disk slow disk (times range (least 1, most 5))");
        assert_eq!(plain("inject 7 m1 disk Stall { by: 0 }"), "inject 7 m1 disk stall");
        assert_eq!(plain("kill 7 m1 { "), "kill 7 m1 { ");
    }

    #[test]
    fn units_and_fault_ids_are_labelled() {
        let event = "inject 7 m1 disk Odd { ppm: 25000, tear_ppm: 10000, least_ns: 50000000 }";
        let listed = "id 7: inject m1 disk odd (2.5%, tear 1%, least 50ms)";
        assert_eq!(label_fault_id(&plain(event)), listed);
        assert_eq!(label_fault_id("heal 7"), "id 7: heal");
        assert_eq!(label_fault_id("reset 4294967293 m1-proxy"), "reset m1-proxy");
        assert_eq!(label_fault_id("clock m1 heal"), "clock m1 heal");
    }
}
