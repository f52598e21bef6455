//! Errors and warnings for scenario and plan files, each with a location and a remedy.

use std::fmt;
use std::ops::Range;

/// If more values than this are allowed, an error lists only those that resemble the input.
const MAX_LISTED: usize = 50;

/// The maximum number of characters of a source line that an error quotes.
const MAX_QUOTED_CHARS: usize = 200;

/// An error from loading a scenario or plan.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoadError {
    /// The file could not be read.
    #[error(
        "cannot read {file}: {reason}\n  remedy: `{} list` lists the available scenarios",
        crate::invocation::command()
    )]
    Unreadable {
        /// The path, as the user gave it.
        file: String,
        /// The underlying error.
        reason: String,
    },
    /// The file's content is invalid.
    #[error("{0}")]
    Wrong(Box<Diagnostic>),
    /// A plan's JSON is invalid.
    #[error("{file}:{line}:{column}: {reason}\n  remedy: {remedy}")]
    Plan {
        /// The path, as the user gave it.
        file: String,
        /// The line of the error, from 1.
        line: usize,
        /// The column of the error, from 1.
        column: usize,
        /// The description of the problem.
        reason: String,
        /// The suggested fix.
        remedy: String,
    },
}

/// An error or warning about a specific location in a scenario file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnostic {
    /// The path, as the user gave it.
    pub file: String,
    /// The line of the problem, from 1.
    pub line: usize,
    /// The column of the problem, in characters from 1.
    pub column: usize,
    /// The text of the source line.
    pub text: String,
    /// The number of characters to underline.
    pub width: usize,
    /// The description of the problem.
    pub problem: String,
    /// The keys or values that are valid at this location. Empty if there is no fixed set.
    pub allowed: Vec<String>,
    /// The number of valid values that `allowed` omits.
    pub others: usize,
    /// The valid value closest to the input, if the input looks like a typo of it.
    pub nearest: Option<String>,
    /// The suggested fix.
    pub remedy: String,
}

impl Diagnostic {
    /// Creates a diagnostic for the byte range `span` of `source`.
    pub(crate) fn at(file: &str, source: &str, span: Range<usize>, problem: String) -> Diagnostic {
        let start = source.floor_char_boundary(span.start);
        let begin = source[..start].rfind('\n').map_or(0, |at| at + 1);
        let end = source[start..].find('\n').map_or(source.len(), |at| start + at);
        let stop = source.floor_char_boundary(span.end).clamp(start, end.max(start));
        let problem = if problem.len() > 2 * MAX_QUOTED_CHARS {
            excerpt(&problem, 0, 2 * MAX_QUOTED_CHARS)
        } else {
            problem
        };
        Diagnostic {
            file: file.to_owned(),
            line: source[..start].matches('\n').count() + 1,
            column: source[begin..start].chars().count() + 1,
            text: source[begin..end].trim_end().to_owned(),
            width: source[start..stop].chars().count().max(1),
            problem,
            allowed: Vec::new(),
            others: 0,
            nearest: None,
            remedy: String::new(),
        }
    }

    /// Adds the valid values, and the one closest to `wrong`. A long list is reduced to the values that share a word
    /// with `wrong`.
    pub(crate) fn allowed(mut self, wrong: &str, words: &[&str]) -> Diagnostic {
        let parts =
            |word: &str| word.split([' ', '-', '_', ',']).map(str::to_owned).collect::<Vec<_>>();
        let wanted = parts(wrong);
        let is_like = |word: &&&str| parts(word).iter().any(|part| wanted.contains(part));
        let like: Vec<&&str> = words.iter().filter(is_like).collect();
        let is_long = words.len() > MAX_LISTED && !like.is_empty();
        let shown = if is_long { like } else { words.iter().collect() };
        self.others = words.len() - shown.len();
        self.allowed = shown.into_iter().map(|word| (*word).to_owned()).collect();
        self.nearest = nearest(wrong, words).map(str::to_owned);
        self
    }

    /// Adds the suggested fix.
    pub(crate) fn remedy(mut self, remedy: impl Into<String>) -> Diagnostic {
        self.remedy = remedy.into();
        self
    }

    /// Formats the valid values: separated by commas, or one per line if any contains a comma.
    fn listed(&self) -> String {
        let has_commas = self.allowed.iter().any(|word| word.contains(','));
        let listed = self.allowed.join(if has_commas { "\n           " } else { ", " });
        match self.others {
            0 => listed,
            others => format!("{listed}, and {others} others"),
        }
    }
}

impl From<Diagnostic> for LoadError {
    fn from(complaint: Diagnostic) -> LoadError {
        LoadError::Wrong(Box::new(complaint))
    }
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}:{}:{}: {}", self.file, self.line, self.column, self.problem)?;
        let number = self.line.to_string();
        let hidden = if self.text.len() > MAX_QUOTED_CHARS {
            self.column.saturating_sub(MAX_QUOTED_CHARS / 2)
        } else {
            0
        };
        writeln!(f, "  {number} | {}", excerpt(&self.text, hidden, MAX_QUOTED_CHARS))?;
        let indent = " ".repeat(number.len() + 2);
        let before = " ".repeat(self.column - 1 - hidden + usize::from(hidden > 0));
        write!(f, "{indent} | {before}{}", "^".repeat(self.width.min(MAX_QUOTED_CHARS / 2)))?;
        if !self.allowed.is_empty() {
            write!(f, "\n  allowed: {}", self.listed())?;
        }
        match &self.nearest {
            Some(word) => write!(f, "\n  remedy: did you mean `{word}`?"),
            None if self.remedy.is_empty() => Ok(()),
            None => write!(f, "\n  remedy: {}", self.remedy),
        }
    }
}

/// Returns up to `most` characters, starting at character `from`. `…` marks omitted text.
pub(crate) fn excerpt(text: &str, from: usize, most: usize) -> String {
    let mut rest = text.chars().skip(from);
    let shown: String = rest.by_ref().take(most).collect();
    let [before, after] =
        [from > 0, rest.next().is_some()].map(|is_cut| if is_cut { "…" } else { "" });
    format!("{before}{shown}{after}")
}

/// Returns the entry of `words` closest to `wrong`, if the edit distance is at most a third of the length.
pub fn nearest<'w>(wrong: &str, words: &[&'w str]) -> Option<&'w str> {
    let wrong = excerpt(wrong, 0, MAX_QUOTED_CHARS).to_lowercase();
    let (distance, word) = words
        .iter()
        .map(|word| (strsim::osa_distance(&wrong, &word.to_lowercase()), *word))
        .min()?;
    let limit = (wrong.chars().count().max(word.chars().count()) / 3).max(1);
    (distance <= limit).then_some(word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_word_is_offered_only_when_it_is_near() {
        let words = ["partition", "pause", "power_loss"];
        assert_eq!(nearest("partiton", &words), Some("partition"));
        assert_eq!(nearest("puase", &words), Some("pause"));
        assert_eq!(nearest("Power_Loss", &words), Some("power_loss"));
        assert_eq!(nearest("meteor", &words), None);
        assert_eq!(nearest("x", &[]), None);
    }

    #[test]
    fn columns_are_counted_in_characters() {
        let source = "a = 1\nü = \"ö\"\n";
        let complaint = Diagnostic::at("f", source, 11..15, "wrong".to_owned());
        assert_eq!((complaint.line, complaint.column, complaint.width), (2, 5, 3));
    }
}
