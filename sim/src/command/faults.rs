//! `faults`: the faults that a scenario can name, as a page for people or for the repository.

use std::fmt::Write as _;
use std::io::IsTerminal as _;

use mettle_checker::words::folded;
use mettle_scenarios::fault::{FAMILIES, Kind, page};
use mettle_scenarios::invocation::adapt;

use crate::args::FaultsArgs;
use crate::console::{self, Console};
use crate::error::HarnessError;

/// Where the sentence on a fault begins.
const ABOUT: usize = 21;

/// Prints one fault with its keys, or all of them: on a terminal a line or two each.
pub(crate) fn faults(args: &FaultsArgs, console: Console) -> Result<u8, HarnessError> {
    let width = console::width();
    let mut kinds = FAMILIES.iter().flat_map(|family| family.kinds.iter().copied());
    let page = match &args.fault {
        Some(word) => match kinds.find(|kind| kind.word == *word) {
            Some(kind) => one(kind, width),
            None => return Err(HarnessError::unknown_fault(word)),
        },
        None if std::io::stdout().is_terminal() => all(width),
        None => adapt(&page()),
    };
    console.say(page.trim_end());
    Ok(0)
}

fn all(width: usize) -> String {
    let mut text = String::new();
    let mut family_before = "";
    for family in FAMILIES {
        if family.name != family_before {
            let _ = writeln!(text, "{}", family.name);
            family_before = family.name;
        }
        for kind in family.kinds {
            row(&mut text, kind.word, kind.about, width);
        }
    }
    text + &adapt(
        "\nOne of them with its keys: cargo sim faults NAME. The whole table: cargo sim faults | less",
    )
}

/// The fault as a scenario writes it, with every key at its usual value.
fn one(kind: &Kind, width: usize) -> String {
    let mut text = format!("[[fault]]\nkind = \"{}\"\n", kind.word);
    let _ = writeln!(text, "target = \"{}\"", kind.usual_target);
    for key in kind.written_keys() {
        let _ = writeln!(text, "{key}");
    }
    text.push('\n');
    row(&mut text, "what", kind.about, width);
    row(&mut text, "lasts", &kind.lasts_in_words(), width);
    row(&mut text, "felt when", kind.effect, width);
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
    fn every_fault_fits_a_terminal_and_can_be_written_as_it_is_shown() {
        assert!(all(80).lines().filter(|line| line.starts_with(' ')).all(|line| line.len() <= 80));
        let kinds = FAMILIES.iter().flat_map(|family| family.kinds.iter());
        for kind in kinds {
            let page = one(kind, 80);
            let (story, _) = page.split_once("\n\n").unwrap();
            let text = format!("title = 't'\nwhy = 'w'\n[cluster]\nmembers = 5\n{story}\n");
            // A trap needs the name of a probe, which has no usual value.
            let text = text.replace("\"none\"", "\"wal synced\"");
            let read = mettle_scenarios::parse("x", "x", &text, &["wal synced"]);
            assert!(read.is_ok(), "{}", read.unwrap_err());
        }
    }
}
