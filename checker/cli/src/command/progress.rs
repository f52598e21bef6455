//! A progress line on the terminal, which is erased when the check ends.

use std::io::{IsTerminal as _, Write as _};

/// The progress line for file `number` of `of`.
pub(crate) struct Progress<'a> {
    file: &'a str,
    number: usize,
    of: usize,
    shown: bool,
}

impl<'a> Progress<'a> {
    /// Creates a progress line. It is shown only if standard error is a terminal.
    pub(crate) fn new(file: &'a str, number: usize, of: usize) -> Self {
        Progress { file, number, of, shown: std::io::stderr().is_terminal() }
    }

    /// Shows the current activity.
    pub(crate) fn show(&self, doing: &str) {
        if self.shown {
            let Progress { file, number, of, .. } = self;
            let file = mettle_checker::display::printable(file);
            let _ = write!(std::io::stderr(), "\r\x1b[K[{number}/{of}] {file}: {doing} …");
        }
    }
}

impl Drop for Progress<'_> {
    fn drop(&mut self) {
        if self.shown {
            let _ = write!(std::io::stderr(), "\r\x1b[K");
        }
    }
}
