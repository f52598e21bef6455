//! Checks that the table of input formats in `docs/checker.md` matches the code.
//! `UPDATE_EXPECT=1 cargo test -p mettle-check format_table` regenerates it.

use std::fmt::Write as _;
use std::path::Path;

use mettle_check::import::Format;

const HEADER: &str = "| `--format` | input | model |\n";

#[test]
fn format_table_is_up_to_date() {
    let mut rows = String::from("|---|---|---|\n");
    for about in Format::all().map(Format::about) {
        let _ = writeln!(rows, "| `{}` | {} | {} |", about.name, about.what, about.judged_as);
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/checker.md");
    let text = std::fs::read_to_string(&path).expect("docs/checker.md is readable");
    let (before, rest) = text.split_once(HEADER).expect("docs/checker.md has the format table");
    let (found, after) = rest.split_once("\n\n").expect("a blank line ends the table");
    if found == rows.trim_end() {
        return;
    }
    assert!(
        std::env::var_os("UPDATE_EXPECT").is_some(),
        "docs/checker.md: the format table is out of date; regenerate it with UPDATE_EXPECT=1:\n{rows}"
    );
    let updated = format!("{before}{HEADER}{rows}\n{after}");
    std::fs::write(&path, updated).expect("docs/checker.md is writable");
}
