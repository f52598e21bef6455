//! Command output. Text goes to stdout; with `--json`, stdout gets one JSON object and text goes to stderr.
//!
//! All output passes through this module, which escapes control characters. A closed pipe is an [`interrupt`].

use std::io::{IsTerminal as _, Write as _};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use mettle_checker::display::printable;
use mettle_page::text::Layout;
use mettle_page::verdict::VerdictView;
use serde::Serialize;

use crate::interrupt;

/// Upper and lower limits of the output width, in characters.
const WIDTH_MAX: usize = 100;
const WIDTH_MIN: usize = 40;

/// Routes a command's text and JSON output to stdout and stderr.
#[derive(Clone, Copy, Debug)]
pub struct Console {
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
    pub fn new(json: bool) -> Console {
        Console { json, detail: Detail::Normal }
    }

    /// Creates a console that prints nothing, for a command that runs as a step of another.
    pub fn silent() -> Console {
        Console { json: false, detail: Detail::Silent }
    }

    /// Creates a console that prints only one line for a verdict.
    pub fn quiet() -> Console {
        Console { json: false, detail: Detail::Quiet }
    }

    /// Applies `--verbose`, unless this console is quiet.
    #[must_use]
    pub fn with_verbose(self, verbose: bool) -> Console {
        let is_raised = verbose && self.detail == Detail::Normal;
        if is_raised { Console { detail: Detail::Verbose, ..self } } else { self }
    }

    /// Returns whether the console prints progress.
    pub fn is_talking(self) -> bool {
        self.detail >= Detail::Normal
    }

    /// Prints a verdict as text.
    pub fn verdict(self, view: &VerdictView) {
        if self.detail == Detail::Quiet {
            return Console::new(false).print(&view.brief());
        }
        let width = is_terminal().then(width);
        let text = view.text(Layout {
            width,
            is_styled: true,
            is_verbose: self.detail == Detail::Verbose,
        });
        let pages = view
            .rows
            .iter()
            .filter(|(label, _)| width.is_some() && ["report", "page"].contains(label));
        self.print(&pages.fold(text, |text, (_, page)| linked(&text, page)));
    }

    /// Prints a verdict as text, and with `--json` as an object that also has the fields of `own`.
    pub fn show(self, view: &VerdictView, own: &impl Serialize) -> Result<(), Unprinted> {
        self.verdict(view);
        self.object(&view.json(own))
    }

    /// Prints human-readable text, with control characters escaped.
    pub fn text(self, text: &str) {
        self.print(&printable(text));
    }

    fn print(self, text: &str) {
        if self.detail < Detail::Normal {
            return;
        }
        let written = if self.json {
            writeln!(anstream::stderr(), "{text}")
        } else {
            writeln!(anstream::stdout(), "{text}")
        };
        // The exit code still has the verdict.
        if written.is_err_and(|error| error.kind() == std::io::ErrorKind::BrokenPipe) {
            interrupt::request();
        }
    }

    /// Prints the JSON object if `--json` was given. Any write error other than a broken pipe fails the command.
    pub fn object(self, object: &impl Serialize) -> Result<(), Unprinted> {
        if !self.json {
            return Ok(());
        }
        let line = serde_json::to_string(object).expect("the output serializes to JSON");
        let mut out = std::io::stdout();
        match writeln!(out, "{}", printable(&line)).and_then(|()| out.flush()) {
            Err(cause) if cause.kind() != std::io::ErrorKind::BrokenPipe => Err(Unprinted(cause)),
            _ => Ok(()),
        }
    }
}

/// The JSON object could not be printed.
#[derive(Debug)]
pub struct Unprinted(pub std::io::Error);

/// Turns the path of a page into a terminal hyperlink (OSC 8). The stream strips it whenever it strips colours.
fn linked(text: &str, page: &str) -> String {
    let file = page.rfind(".html#").map_or(page, |at| &page[..at + ".html".len()]);
    let Ok(path) = std::path::absolute(file) else { return text.to_owned() };
    let (shown, address) = (printable(page), mettle_reports::url_path(&path) + &page[file.len()..]);
    text.replace(&*shown, &format!("\x1b]8;;file://{address}\x1b\\{shown}\x1b]8;;\x1b\\"))
}

/// In a test program that carries out a command, takes the standard output back from where the command has put it.
pub fn reclaim_output(arguments: &[std::ffi::OsString]) {
    if mettle_reports::program::is_output_parked(arguments) {
        let _ = nix::unistd::dup2_stdout(std::io::stdin());
    }
}

/// Prints a warning or an error on stderr.
pub fn warn(text: &str) {
    let _ = writeln!(anstream::stderr(), "{}", printable(text));
}

/// Returns a progress spinner, which is hidden unless stderr is a terminal.
pub fn spinner(template: &str) -> ProgressBar {
    let style = ProgressStyle::with_template(template).expect("the template is valid");
    let bar = ProgressBar::new_spinner().with_style(style);
    bar.enable_steady_tick(Duration::from_millis(200));
    bar
}

/// Returns the output width in characters: the terminal's width, limited to 40..=100 for readability.
pub fn width() -> usize {
    let columns = terminal_size::terminal_size_of(std::io::stdout()).map(|(width, _)| width.0);
    columns.map_or(WIDTH_MAX, |columns| usize::from(columns).clamp(WIDTH_MIN, WIDTH_MAX))
}

/// Returns whether the session is interactive, that is, stdout and stderr are both terminals.
pub fn is_terminal() -> bool {
    std::io::stdout().is_terminal() && std::io::stderr().is_terminal()
}
