//! The output of commands: pages on standard output, or one JSON object there and all else on standard error.
//!
//! All text leaves the program here, and is escaped here. Only a styled page comes escaped already.

use std::io::{IsTerminal as _, Write as _};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use mettle_checker::words::printable;
use serde::Serialize;

use crate::error::HarnessError;

/// The longest and the shortest line of a page, in characters.
const WIDTH_MAX: usize = 100;
const WIDTH_MIN: usize = 40;

/// Standard output and standard error, with their parts assigned.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Console {
    json: bool,
    silent: bool,
    quiet: bool,
}

impl Console {
    /// With `json`, standard output is left to one object.
    pub(crate) fn new(json: bool) -> Console {
        Console { json, silent: false, quiet: false }
    }

    /// Says nothing: another command has a page of its own.
    pub(crate) fn silent() -> Console {
        Console { json: false, silent: true, quiet: false }
    }

    /// Says only what [`Console::say_or`] gives in short.
    pub(crate) fn quiet() -> Console {
        Console { quiet: true, ..Console::silent() }
    }

    /// Prints a styled page of `mettle_reports::text`, or on a quiet console its short form.
    pub(crate) fn say_or(self, page: &str, short: &str) {
        if self.quiet {
            Console::new(false).print(short);
        } else {
            self.print(page);
        }
    }

    /// Prints text for a person.
    pub(crate) fn say(self, text: &str) {
        self.print(&printable(text));
    }

    fn print(self, text: &str) {
        if self.silent {
            return;
        }
        // A closed pipe ends nobody's run.
        let _ = if self.json {
            writeln!(anstream::stderr(), "{text}")
        } else {
            writeln!(anstream::stdout(), "{text}")
        };
    }

    /// Gives the machine its object, when one was asked for: that it arrives is part of the work,
    /// unless nobody reads any more.
    pub(crate) fn object(self, object: &impl Serialize) -> Result<(), HarnessError> {
        if !self.json {
            return Ok(());
        }
        let line = serde_json::to_string(object).expect("objects have only string keys");
        let mut out = std::io::stdout();
        match writeln!(out, "{}", printable(&line)).and_then(|()| out.flush()) {
            Err(cause) if cause.kind() != std::io::ErrorKind::BrokenPipe => {
                Err(HarnessError::ObjectUnwritten { cause })
            }
            _ => Ok(()),
        }
    }
}

/// Says something that is no part of any page.
pub(crate) fn warn(text: &str) {
    let _ = writeln!(anstream::stderr(), "{}", printable(text));
}

/// A sign of life for work of unknown length, if a person watches standard error.
pub(crate) fn spinner(template: &str) -> ProgressBar {
    if !watched() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template(template).expect("the template is right");
    let bar = ProgressBar::new_spinner().with_style(style);
    bar.enable_steady_tick(Duration::from_millis(200));
    bar
}

/// How many characters a line of a page may have: as many as the terminal has columns, and a hundred at
/// most, since longer lines are hard to read.
pub(crate) fn width() -> usize {
    let columns = terminal_size::terminal_size_of(std::io::stdout()).map(|(width, _)| width.0);
    columns.map_or(WIDTH_MAX, |columns| usize::from(columns).clamp(WIDTH_MIN, WIDTH_MAX))
}

/// Whether a person reads what is said and can answer with Ctrl-C.
pub(crate) fn is_terminal() -> bool {
    std::io::stdout().is_terminal() && watched()
}

/// Whether a person watches standard error, so that a progress bar makes sense.
pub(crate) fn watched() -> bool {
    std::io::stderr().is_terminal()
}
