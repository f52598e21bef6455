//! The page in Markdown: a section for each part, which is replaced by itself.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime as _, SystemTime};

const HEAD: &str = "# How far `mettled` was taken

Written by `cargo ci scale`; with `--parts` it replaces only some sections, so each has its date.
The members and their clients run on one machine and share its cores. Machines differ, so the figures say where a limit is not.
Memory is what is resident, and CPU is the processor time of the server. Counts and lengths in the answers are checked.
What a member does at its bounds stands in [BOUNDS.md](BOUNDS.md), and how it does beside etcd in [BENCHMARKS.md](BENCHMARKS.md).";

/// What stands before the name of a section.
const HEADING: &str = "\n## ";

/// The section of a part that was measured today, from its name on.
pub(crate) fn section(name: &str, flags: &[String], table: &str, beyond: &str) -> String {
    let mut today = String::new();
    SystemTime.format_time(&mut Writer::new(&mut today)).unwrap();
    today.truncate("2026-01-01".len());
    let cores = std::thread::available_parallelism().unwrap();
    let with = if flags.is_empty() { String::new() } else { format!(", `{}`", flags.join(" ")) };
    format!("{name} ({today}, {cores} cores{with})\n\n{table}\n\nBeyond: {beyond}")
}

/// Sections by the names of their parts.
#[derive(Default)]
pub(crate) struct Page(BTreeMap<String, String>);

impl Page {
    /// The sections of a file; none if there is no file.
    pub(crate) fn read(file: &Path) -> Page {
        let text = match std::fs::read_to_string(file) {
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            read => read.unwrap(),
        };
        let mut page = Page::default();
        for section in text.split(HEADING).skip(1) {
            page.replace(section);
        }
        page
    }

    /// Takes a section in the place of an older one of its part.
    pub(crate) fn replace(&mut self, section: &str) {
        let name = section.split_whitespace().next().unwrap_or_default();
        self.0.insert(name.to_owned(), section.trim_end().to_owned());
    }

    /// The whole page. Sections that somebody wrote by hand come last.
    pub(crate) fn into_text(mut self, order: &[&str]) -> String {
        let mut pieces = vec![HEAD.to_owned()];
        pieces.extend(order.iter().filter_map(|name| self.0.remove(*name)));
        pieces.extend(self.0.into_values());
        let mut text = pieces.join(&format!("\n{HEADING}"));
        text.push('\n');
        text
    }
}
