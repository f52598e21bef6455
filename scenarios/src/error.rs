//! What is wrong with a scenario file, where, and what to write instead.

use std::fmt;
use std::ops::Range;

/// More allowed words than this are not listed as a whole.
const MANY: usize = 50;

/// The most characters shown of a line.
const SHOWN: usize = 200;

/// Why a scenario or plan was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoadError {
    /// The file could not be read.
    #[error(
        "cannot read {file}: {reason}\n  remedy: `{} list` shows the scenarios there are",
        crate::invocation::command()
    )]
    Unreadable {
        /// Path as given.
        file: String,
        /// What the system says.
        reason: String,
    },
    /// Something in the file is wrong.
    #[error("{0}")]
    Wrong(Box<Complaint>),
    /// A plan's JSON is wrong.
    #[error("{file}:{line}:{column}: {reason}\n  remedy: {remedy}")]
    Plan {
        /// Path as given.
        file: String,
        /// 1-based.
        line: usize,
        /// 1-based.
        column: usize,
        /// What is wrong.
        reason: String,
        /// What to do.
        remedy: String,
    },
}

/// Something wrong at a place in a scenario file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Complaint {
    /// Path as given.
    pub file: String,
    /// 1-based.
    pub line: usize,
    /// 1-based, in characters.
    pub column: usize,
    /// The line as it stands in the file.
    pub text: String,
    /// Characters of the line that are wrong.
    pub width: usize,
    /// What is wrong.
    pub problem: String,
    /// The words that could stand there; empty when it is no matter of words.
    pub allowed: Vec<String>,
    /// How many more there are.
    pub others: usize,
    /// The nearest of them.
    pub nearest: Option<String>,
    /// What to do.
    pub remedy: String,
}

impl Complaint {
    /// A complaint about the bytes `span` of `source`.
    pub(crate) fn at(file: &str, source: &str, span: Range<usize>, problem: String) -> Complaint {
        let start = floor_char(source, span.start);
        let begin = source[..start].rfind('\n').map_or(0, |at| at + 1);
        let end = source[start..].find('\n').map_or(source.len(), |at| start + at);
        let stop = floor_char(source, span.end).clamp(start, end.max(start));
        let problem =
            if problem.len() > 2 * SHOWN { excerpt(&problem, 0, 2 * SHOWN) } else { problem };
        Complaint {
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

    /// Adds the allowed words, and the nearest to the wrong one. Of very many only those that have a part
    /// in common with the wrong one.
    pub(crate) fn allowed(mut self, wrong: &str, words: &[&str]) -> Complaint {
        let parts =
            |word: &str| word.split([' ', '-', '_', ',']).map(str::to_owned).collect::<Vec<_>>();
        let wanted = parts(wrong);
        let is_like = |word: &&&str| parts(word).iter().any(|part| wanted.contains(part));
        let like: Vec<&&str> = words.iter().filter(is_like).collect();
        let is_long = words.len() > MANY && !like.is_empty();
        let shown = if is_long { like } else { words.iter().collect() };
        self.others = words.len() - shown.len();
        self.allowed = shown.into_iter().map(|word| (*word).to_owned()).collect();
        self.nearest = nearest(wrong, words).map(str::to_owned);
        self
    }

    /// Adds what to do.
    pub(crate) fn remedy(mut self, remedy: impl Into<String>) -> Complaint {
        self.remedy = remedy.into();
        self
    }

    /// The allowed words. Where one has a comma of its own, each has a line.
    fn listed(&self) -> String {
        let has_commas = self.allowed.iter().any(|word| word.contains(','));
        let listed = self.allowed.join(if has_commas { "\n           " } else { ", " });
        match self.others {
            0 => listed,
            others => format!("{listed}, and {others} others"),
        }
    }
}

impl From<Complaint> for LoadError {
    fn from(complaint: Complaint) -> LoadError {
        LoadError::Wrong(Box::new(complaint))
    }
}

impl fmt::Display for Complaint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}:{}:{}: {}", self.file, self.line, self.column, self.problem)?;
        let number = self.line.to_string();
        let hidden =
            if self.text.len() > SHOWN { self.column.saturating_sub(SHOWN / 2) } else { 0 };
        writeln!(f, "  {number} | {}", excerpt(&self.text, hidden, SHOWN))?;
        let indent = " ".repeat(number.len() + 2);
        let before = " ".repeat(self.column - 1 - hidden + usize::from(hidden > 0));
        write!(f, "{indent} | {before}{}", "^".repeat(self.width.min(SHOWN / 2)))?;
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

/// At most `most` characters from the character `from` on, with `…` where some are left out.
pub(crate) fn excerpt(text: &str, from: usize, most: usize) -> String {
    let mut rest = text.chars().skip(from);
    let shown: String = rest.by_ref().take(most).collect();
    let [before, after] =
        [from > 0, rest.next().is_some()].map(|is_cut| if is_cut { "…" } else { "" });
    format!("{before}{shown}{after}")
}

fn floor_char(source: &str, at: usize) -> usize {
    let mut at = at.min(source.len());
    while !source.is_char_boundary(at) {
        at -= 1;
    }
    at
}

/// The word nearest to `wrong`, when it is near: at most a third of it differs.
pub fn nearest<'w>(wrong: &str, words: &[&'w str]) -> Option<&'w str> {
    let wrong = excerpt(wrong, 0, SHOWN).to_lowercase();
    let (distance, word) =
        words.iter().map(|word| (edits(&wrong, &word.to_lowercase()), *word)).min()?;
    let limit = (wrong.chars().count().max(word.chars().count()) / 3).max(1);
    (distance <= limit).then_some(word)
}

/// Edits (insert, delete, replace, swap of neighbours) that turn one word into the other.
fn edits(a: &str, b: &str) -> usize {
    let (a, b): (Vec<char>, Vec<char>) = (a.chars().collect(), b.chars().collect());
    let mut rows = vec![vec![0; b.len() + 1]; a.len() + 1];
    for i in 0..=a.len() {
        for j in 0..=b.len() {
            rows[i][j] = if i == 0 || j == 0 {
                i + j
            } else {
                let replaced = rows[i - 1][j - 1] + usize::from(a[i - 1] != b[j - 1]);
                let mut best = replaced.min(rows[i - 1][j] + 1).min(rows[i][j - 1] + 1);
                if i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1] {
                    best = best.min(rows[i - 2][j - 2] + 1);
                }
                best
            };
        }
    }
    rows[a.len()][b.len()]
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
    fn a_place_is_counted_in_characters() {
        let source = "a = 1\nü = \"ö\"\n";
        let complaint = Complaint::at("f", source, 11..15, "wrong".to_owned());
        assert_eq!((complaint.line, complaint.column, complaint.width), (2, 5, 3));
    }
}
