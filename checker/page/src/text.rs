//! Renders a verdict for a terminal.

#[cfg(test)]
mod tests;

use std::fmt::{self, Write as _};

use anstyle::{AnsiColor, Style};
use mettle_checker::display::{cut, folded, printable, time};

use crate::verdict::{Finding, Status, TimelineEvent, VerdictView};

/// The most lines of a finding's message.
const REASON_LINES: usize = 12;
/// The most other checks whose findings are quoted, and the length of each quote in characters.
const FURTHER_MAX: usize = 3;
const FURTHER_CHARS: usize = 160;
/// The columns at which the text of a row, and that of an event, begin.
const VALUE: usize = 15;
const EVENT: usize = 16;
/// The rows that hold a command or a path. They are never wrapped, so that they can be copied.
const COPIED: [&str; 9] =
    ["export", "next", "page", "report", "reproduce", "resume", "scenario", "server", "test"];
const PLAIN: Style = Style::new();
const QUIET: Style = Style::new().dimmed();

/// How to lay out the text.
#[derive(Clone, Copy, Debug, Default)]
pub struct Layout {
    /// The width of the terminal. Without one, no line is wrapped, so that a script can search each.
    pub width: Option<usize>,
    /// Whether to use ANSI styles.
    pub is_styled: bool,
    /// Whether to show [`VerdictView::more_rows`].
    pub is_verbose: bool,
}

impl VerdictView {
    /// Names the first finding, as in `lost write (linearizability)`.
    pub fn headline(&self) -> Option<String> {
        let first = self.findings.first()?;
        let cause = self.cause.as_ref().map(|cause| format!(", after {}", cause.checker));
        let checks = first.checker.clone() + &cause.unwrap_or_default();
        Some(first.anomaly.as_ref().map_or(checks.clone(), |name| format!("{name} ({checks})")))
    }

    /// Renders the whole verdict, without a final newline.
    pub fn text(&self, layout: Layout) -> String {
        let mut lines = Lines { text: String::new(), layout };
        let colour = match self.status {
            Status::Pass => AnsiColor::Green,
            Status::Broken => AnsiColor::Red,
            Status::NoConvergence | Status::Unknown => AnsiColor::Yellow,
        };
        let word = (colour.on_default().bold(), self.verdict.replace('_', " ").to_uppercase());
        if let Some((first, headline)) = self.findings.first().zip(self.headline()) {
            lines.styled(&[(word.0, &word.1), (PLAIN.bold(), &format!(": {headline}"))]);
            lines.wrapped(2, "", &self.subject, usize::MAX);
            lines.gap();
            lines.wrapped(2, "", first.detail(), REASON_LINES);
            lines.gap();
        } else {
            lines.styled(&[(word.0, &word.1), (PLAIN, &format!("  {}", self.subject))]);
        }
        lines.events(&self.story);
        self.details.iter().for_each(|line| lines.styled(&[(PLAIN, "  "), (PLAIN, line)]));
        if !self.details.is_empty() {
            lines.gap();
        }
        if !self.output.is_empty() {
            lines.styled(&[(QUIET, "  warnings and errors that the nodes printed")]);
            lines.events(&self.output);
        }
        let more = self.more_rows.iter().filter(|_| layout.is_verbose);
        let further = self.further();
        let mut above = "";
        for (label, value) in further.iter().chain(&self.rows).chain(more) {
            let is_repeated = std::mem::replace(&mut above, label) == *label;
            lines.row(label, is_repeated && layout.width.is_some(), value);
        }
        self.next.iter().for_each(|next| lines.row("next", false, next));
        lines.text.trim_end().to_owned()
    }

    /// Renders the verdict as one line.
    pub fn brief(&self) -> String {
        let word = self.verdict.replace('_', " ").to_uppercase();
        let headline = self.headline().map(|it| format!(": {it}")).unwrap_or_default();
        let report = self.rows.iter().find(|(label, _)| *label == "report" && !headline.is_empty());
        let report = report.map(|(_, path)| format!("  {path}")).unwrap_or_default();
        printable(&format!("{word}{headline}  {}{report}", self.subject)).into_owned()
    }

    /// Returns one row for each other check that failed, because one cause often fails a check repeatedly.
    fn further(&self) -> Vec<(&'static str, String)> {
        let Some((first, others)) = self.findings.split_first() else { return Vec::new() };
        let is_told =
            |it: &Finding| self.cause.iter().chain([first]).any(|told| told.checker == it.checker);
        // After a violation, an inconclusive finding adds nothing.
        let counts =
            |it: &Finding| (it.verdict == Status::Unknown) == (first.verdict == Status::Unknown);
        let mut groups: Vec<(&Finding, usize)> = Vec::new();
        for finding in others.iter().filter(|it| counts(it) && !is_told(it)) {
            match groups.iter_mut().find(|(known, _)| known.checker == finding.checker) {
                Some((_, count)) => *count += 1,
                None => groups.push((finding, 1)),
            }
        }
        let rest: Vec<&str> = groups.iter().skip(FURTHER_MAX).map(|it| &*it.0.checker).collect();
        let quoted = groups.iter().take(FURTHER_MAX).map(|(finding, count)| {
            let times = if *count > 1 { format!(" ×{count}") } else { String::new() };
            let line = finding.reason.lines().next().unwrap_or_default();
            format!("{}{times}: {}", finding.checker, cut(line, FURTHER_CHARS))
        });
        let rest = (!rest.is_empty()).then(|| rest.join(", "));
        quoted.chain(rest).map(|text| ("also", text)).collect()
    }
}

/// Displays the text without styles, and without wrapping.
impl fmt::Display for VerdictView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text(Layout::default()))
    }
}

struct Lines {
    text: String,
    layout: Layout,
}

impl Lines {
    /// Writes a line. All output goes through here, so that control characters are always escaped.
    fn styled(&mut self, parts: &[(Style, &str)]) {
        for (style, text) in parts {
            let style = if self.layout.is_styled { *style } else { PLAIN };
            let _ = write!(self.text, "{style}{}{style:#}", printable(text));
        }
        self.text.truncate(self.text.trim_end_matches(' ').len());
        self.text.push('\n');
    }

    fn gap(&mut self) {
        self.text.push('\n');
    }

    /// Writes at most `most` lines of `text` from a column on, with `margin` before the first.
    fn wrapped(&mut self, column: usize, margin: &str, text: &str, most: usize) {
        let fold = |line: &str| match self.layout.width {
            Some(width) => folded(line, width - column),
            None => vec![line.to_owned()],
        };
        let mut lines: Vec<String> = text.lines().flat_map(fold).collect();
        if lines.len() > most {
            lines.splice(most.., ["… the report has the whole message".to_owned()]);
        }
        let mut margin = margin;
        for line in lines {
            self.styled(&[
                (QUIET, &format!("{:<column$}", std::mem::take(&mut margin))),
                (PLAIN, &line),
            ]);
        }
    }

    fn events(&mut self, events: &[TimelineEvent]) {
        for event in events {
            self.wrapped(
                EVENT,
                &format!("  {:>12}", time(event.at_ns)),
                &event.words,
                REASON_LINES,
            );
        }
        if !events.is_empty() {
            self.gap();
        }
    }

    fn row(&mut self, label: &str, hides_label: bool, value: &str) {
        let margin = format!("  {:<1$}", if hides_label { "" } else { label }, VALUE - 2);
        if COPIED.contains(&label) {
            let style = if label == "next" { PLAIN.bold() } else { PLAIN };
            self.styled(&[(QUIET, &margin), (style, value)]);
        } else {
            self.wrapped(VALUE, &margin, value, usize::MAX);
        }
    }
}
