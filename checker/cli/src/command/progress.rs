//! A progress line on the terminal, which is erased when the check ends.

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use mettle_checker::display::printable;

pub(crate) struct Progress(ProgressBar);

impl Progress {
    /// Creates the line for file `number` of `of`.
    pub(crate) fn new(file: &str, number: usize, of: usize) -> Self {
        let style = ProgressStyle::with_template("{prefix}: {msg} …").expect("a valid template");
        let bar = ProgressBar::no_length().with_style(style).with_finish(ProgressFinish::AndClear);
        Progress(bar.with_prefix(format!("[{number}/{of}] {}", printable(file))))
    }

    /// Shows the current activity.
    pub(crate) fn show(&self, doing: &str) {
        self.0.set_message(doing.to_owned());
    }
}
