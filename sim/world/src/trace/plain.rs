//! Events in the words of people. What the hash covers has values as Rust prints them, and must stay as it is.

/// An event whose values read as words: `PowerLoss { keep: Nothing, tear_ppm: 0 }` as `power loss (keep nothing)`.
pub(super) fn plain(event: &str) -> String {
    let mut text = event.to_owned();
    // The innermost value comes first: its words have no braces any more.
    while let Some((begin, end)) = innermost(&text) {
        let (before, fields) = (&text[..begin], &text[begin + 3..end]);
        let (head, name) = before.rsplit_once(' ').unwrap_or(("", before));
        let name = unsaid(&spaced(name), event);
        let fields: Vec<String> = fields.split(", ").filter_map(field).collect();
        let said = match &fields[..] {
            [] => name,
            fields => format!("{name} ({})", fields.join(", ")),
        };
        let after = &text[end + 2..];
        text = format!("{head} {}{after}", said.trim_start());
    }
    text
}

/// Where the first value without another one inside begins and ends: at ` { ` and at ` }`.
fn innermost(text: &str) -> Option<(usize, usize)> {
    let end = text.find(" }")?;
    Some((text[..end].rfind(" { ")?, end))
}

/// A field in words; nothing where it says that there is nothing.
fn field(field: &str) -> Option<String> {
    let Some((name, value)) = field.split_once(": ") else { return Some(field.to_owned()) };
    let name = name.replace('_', " ");
    match value {
        "0" | "false" | "None" => None,
        "true" => Some(name),
        value => Some(format!("{name} {}", spaced(value))),
    }
}

/// `PowerLoss` as `power loss`.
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

/// The words of a name without those with which the event begins.
fn unsaid(name: &str, event: &str) -> String {
    let words: Vec<&str> = name.split(' ').collect();
    let said = (0..=words.len()).rev().find(|count| event.starts_with(&words[..*count].join(" ")));
    words[said.unwrap_or(0)..].join(" ")
}

#[cfg(test)]
mod tests {
    use super::plain;

    #[test]
    fn values_read_as_words() {
        let event = "power loss 7 m1 PowerLoss { keep: Nothing, tear_ppm: 0, spares_header: true } \
                     PowerLossEffect { sectors_lost: 264, names_lost: 0 }";
        let told = "power loss 7 m1 (keep nothing, spares header) effect (sectors lost 264)";
        assert_eq!(plain(event), told);
        let event = "inject 7 m1 disk SlowDisk { times: Range { least: 1, most: 5 }, on: None }";
        assert_eq!(plain(event), "inject 7 m1 disk slow disk (times range (least 1, most 5))");
        assert_eq!(plain("inject 7 m1 disk Stall { by: 0 }"), "inject 7 m1 disk stall");
        assert_eq!(plain("kill 7 m1 { "), "kill 7 m1 { ");
    }
}
