//! Command output. Text goes to stdout; with `--json`, stdout gets one JSON object and text goes to stderr.
//!
//! All output passes through this module, which escapes control characters. Styled text must be escaped by the caller.

use std::io::{IsTerminal as _, Write as _};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use mettle_checker::display::printable;
use serde::Serialize;

use crate::error::HarnessError;

/// Upper and lower limits of the output width, in characters.
const WIDTH_MAX: usize = 100;
const WIDTH_MIN: usize = 40;

/// Routes a command's text and JSON output to stdout and stderr.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Console {
    json: bool,
    detail: Detail,
}

/// How much a console prints.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Detail {
    Silent,
    Quiet,
    Normal,
    Verbose,
}

impl Console {
    /// Creates a console. With `json`, stdout is reserved for the JSON object.
    pub(crate) fn new(json: bool) -> Console {
        Console { json, detail: Detail::Normal }
    }

    /// Creates a console that prints nothing, for a command that runs as a step of another.
    pub(crate) fn silent() -> Console {
        Console { json: false, detail: Detail::Silent }
    }

    /// Creates a console that prints only the short form passed to [`Console::styled_or`].
    pub(crate) fn quiet() -> Console {
        Console { json: false, detail: Detail::Quiet }
    }

    /// Applies `--verbose`, unless this console is quiet.
    pub(crate) fn with_verbose(self, verbose: bool) -> Console {
        let is_raised = verbose && self.detail == Detail::Normal;
        if is_raised { Console { detail: Detail::Verbose, ..self } } else { self }
    }

    /// Returns whether a verdict lists its routine notes too.
    pub(crate) fn is_verbose(self) -> bool {
        self.detail == Detail::Verbose
    }

    /// Prints styled text from `mettle_reports::text`, or its short form on a quiet console.
    pub(crate) fn styled_or(self, page: &str, short: &str) {
        if self.detail == Detail::Quiet {
            Console::new(false).print(short);
        } else {
            self.print(page);
        }
    }

    /// Prints human-readable text, with control characters escaped.
    pub(crate) fn text(self, text: &str) {
        self.print(&printable(text));
    }

    fn print(self, text: &str) {
        if self.detail < Detail::Normal {
            return;
        }
        // Ignore write errors: a closed pipe must not abort a run.
        let _ = if self.json {
            writeln!(anstream::stderr(), "{text}")
        } else {
            writeln!(anstream::stdout(), "{text}")
        };
    }

    /// Prints the JSON object if `--json` was given. Any write error other than a broken pipe fails the command.
    pub(crate) fn object(self, object: &impl Serialize) -> Result<(), HarnessError> {
        if !self.json {
            return Ok(());
        }
        let line = serde_json::to_string(object).expect("the output serializes to JSON");
        let mut out = std::io::stdout();
        match writeln!(out, "{}", printable(&line)).and_then(|()| out.flush()) {
            Err(cause) if cause.kind() != std::io::ErrorKind::BrokenPipe => {
                Err(HarnessError::ObjectUnwritten { cause })
            }
            _ => Ok(()),
        }
    }
}

/// Prints a warning or an error on stderr.
pub(crate) fn warn(text: &str) {
    let _ = writeln!(anstream::stderr(), "{}", printable(text));
}

/// Returns a progress spinner, which is hidden unless stderr is a terminal.
pub(crate) fn spinner(template: &str) -> ProgressBar {
    let style = ProgressStyle::with_template(template).expect("the template is valid");
    let bar = ProgressBar::new_spinner().with_style(style);
    bar.enable_steady_tick(Duration::from_millis(200));
    bar
}

/// Returns the output width in characters: the terminal's width, limited to 40..=100 for readability.
pub(crate) fn width() -> usize {
    let columns = terminal_size::terminal_size_of(std::io::stdout()).map(|(width, _)| width.0);
    columns.map_or(WIDTH_MAX, |columns| usize::from(columns).clamp(WIDTH_MIN, WIDTH_MAX))
}

/// Returns whether the session is interactive, that is, stdout and stderr are both terminals.
pub(crate) fn is_terminal() -> bool {
    std::io::stdout().is_terminal() && std::io::stderr().is_terminal()
}
