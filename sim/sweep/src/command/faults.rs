//! `faults`: lists the kinds of fault, as terminal text or as a Markdown reference page.

use std::fmt::Write as _;
use std::io::IsTerminal as _;

use mettle_checker::display::folded;
use mettle_scenarios::fault::{self, Kind, page};
use mettle_scenarios::invocation::adapt;

use crate::console;

/// Column at which a fault's description starts.
const ABOUT: usize = 21;

/// Describes one fault with its keys, or all faults: as a short list on a terminal, and as Markdown otherwise.
pub fn text(kind: Option<&str>) -> Result<String, String> {
    let width = console::width();
    Ok(match kind {
        Some(word) => {
            let kinds = fault::list::kinds(word)?.into_iter().filter_map(fault::named);
            kinds.map(|(_, kind)| one(kind, width)).collect::<Vec<_>>().join("\n")
        }
        None if std::io::stdout().is_terminal() => all(width),
        None => adapt(&page()),
    })
}

fn all(width: usize) -> String {
    let mut text = String::new();
    let mut family_before = "";
    for (family, kind) in fault::all() {
        if family.name != family_before {
            let _ = writeln!(text, "{}", family.name);
            family_before = family.name;
        }
        let mark = if fault::list::applies_to_any_system(kind) { "" } else { " *" };
        row(&mut text, &format!("{}{mark}", kind.word), kind.about, width);
    }
    text + &adapt(
        "\n* only for mettled and etcd\nKeys of one fault: cargo sim faults NAME. Full table: cargo sim faults | less",
    )
}

/// Formats a fault as a `[[fault]]` table with every key at its default, followed by its description.
fn one(kind: &Kind, width: usize) -> String {
    let mut text = format!("[[fault]]\nkind = \"{}\"\n", kind.word);
    let _ = writeln!(text, "target = \"{}\"", kind.usual_target);
    for key in kind.written_keys() {
        let _ = writeln!(text, "{key}");
    }
    text.push('\n');
    row(&mut text, "description", kind.about, width);
    row(&mut text, "duration", &kind.lasts_in_words(), width);
    row(&mut text, "has an effect if", kind.effect, width);
    text
}

fn row(text: &mut String, name: &str, value: &str, width: usize) {
    let mut name = name;
    for line in folded(value, width - ABOUT) {
        let _ = writeln!(text, "  {name:<19}{line}");
        name = "";
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fault_fits_a_terminal_and_its_example_parses() {
        assert!(all(80).lines().filter(|line| line.starts_with(' ')).all(|line| line.len() <= 80));
        for (_, kind) in fault::all() {
            let page = one(kind, 80);
            let (story, _) = page.split_once("\n\n").unwrap();
            let text = format!("title = 't'\nwhy = 'w'\n[cluster]\nmembers = 5\n{story}\n");
            // A probe-triggered fault needs a probe name, which has no default.
            let text = text.replace("\"none\"", "\"wal synced\"");
            let read = mettle_scenarios::parse("x", "x", &text, &["wal synced"]);
            assert!(read.is_ok(), "{}", read.unwrap_err());
        }
    }
}
