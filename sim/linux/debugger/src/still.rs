//! The text that describes one node of a stopped run.

use std::fmt;

use mettle_checker::display::{count, cut, printable};

/// The most sockets, unsynced files and lines of output that are shown for a node.
const SOCKETS_MAX: usize = 12;
const FILES_MAX: usize = 12;
const OUTPUT_LINES_MAX: usize = 8;
const LINE_CHARS_MAX: usize = 200;

#[derive(Clone, Debug, Default)]
pub struct NodeStill {
    pub name: String,
    /// Its processes, threads and stacks. Empty if it is down.
    pub processes: Vec<String>,
    pub sockets: Vec<String>,
    pub unsynced: Vec<String>,
    /// All that it has printed, or the end of that.
    pub output: Vec<String>,
}

fn write_line(f: &mut fmt::Formatter<'_>, indent: &str, line: &str) -> fmt::Result {
    writeln!(f, "{indent}{}", cut(&printable(line), LINE_CHARS_MAX))
}

fn write_list(
    f: &mut fmt::Formatter<'_>,
    title: &str,
    lines: &[String],
    most: usize,
) -> fmt::Result {
    if lines.is_empty() {
        return writeln!(f, "  {title}: none");
    }
    writeln!(f, "  {title}:")?;
    lines.iter().take(most).try_for_each(|line| write_line(f, "    ", line))?;
    match lines.len().saturating_sub(most) {
        0 => Ok(()),
        more => writeln!(f, "    and {}", count(more, "other")),
    }
}

impl fmt::Display for NodeStill {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let NodeStill { name, processes, sockets, unsynced, output } = self;
        if processes.is_empty() {
            writeln!(f, "{name} is down")?;
        } else {
            writeln!(f, "{name}")?;
            processes.iter().try_for_each(|line| write_line(f, "  ", line))?;
            write_list(f, "sockets", sockets, SOCKETS_MAX)?;
        }
        write_list(f, "unsynced files", unsynced, FILES_MAX)?;
        let last = &output[output.len().saturating_sub(OUTPUT_LINES_MAX)..];
        write_list(f, "last output", last, OUTPUT_LINES_MAX)
    }
}
