//! Sums up what a sweep has reached, for its summary and its JSON object.

use std::path::PathBuf;

use mettle_page::verdict::Row;
use serde::Serialize;

use super::{CodeFile, Reach};
use crate::count;

/// Fewer seeds show no trend.
const TREND_SEEDS_MIN: usize = 10;

/// What a sweep has reached.
#[derive(Clone, Debug, Serialize)]
pub struct Totals {
    programs: Vec<Share>,
    line_kinds: u64,
    assertions: u64,
    /// The last quarter of the seeds, and the number of blocks, kinds of line and assertions that they added.
    late_seeds: u64,
    late_additions: u64,
    /// Whether they added any. `None` if the seeds are too few to tell.
    is_rising: Option<bool>,
    feedback: Feedback,
}

#[derive(Clone, Debug, Serialize)]
struct Share {
    name: String,
    path: PathBuf,
    blocks: u32,
    reached: u32,
}

#[derive(Clone, Debug, Serialize)]
struct Feedback {
    runs: u64,
    /// The blocks, kinds of line and assertions that such a run was the first to reach.
    additions: u64,
    failures: u64,
}

/// Rounds down, so that only all of it is 100 %.
pub(super) fn percent(part: usize, all: usize) -> String {
    match part * 1000 / all.max(1) {
        permille @ 1..10 => format!("0.{permille} %"),
        permille => format!("{} %", permille / 10),
    }
}

impl Reach {
    /// Returns `None` for a sweep without coverage.
    pub(crate) fn totals(&self) -> Option<Totals> {
        let curve = Some(self.curve()).filter(|_| !self.turns.is_empty())?;
        let late = &curve[curve.len() - curve.len().div_ceil(4)..];
        let late_additions = late.iter().sum();
        let share = |(_, file): (_, &CodeFile)| Share {
            name: file.name.clone(),
            path: file.path.clone(),
            blocks: file.blocks,
            reached: file.reached.len() as u32,
        };
        let mut programs: Vec<Share> = self.subjects().map(share).collect();
        programs.sort_by_key(|it| std::cmp::Reverse(it.blocks));
        Some(Totals {
            programs,
            line_kinds: self.lines.len() as u64,
            assertions: self.assertions.len() as u64,
            late_seeds: late.len() as u64,
            late_additions,
            is_rising: (curve.len() >= TREND_SEEDS_MIN).then_some(late_additions > 0),
            feedback: Feedback {
                runs: self.continuations,
                additions: self.firsts().filter(|first| first.needed_feedback).count() as u64,
                failures: self.failed_continuations,
            },
        })
    }
}

impl Totals {
    pub(crate) fn rows(&self) -> Vec<Row> {
        let programs = self.programs.iter().map(|it| {
            format!(
                "{} of the code of {}",
                percent(it.reached as usize, it.blocks as usize),
                it.name
            )
        });
        let others =
            [(self.line_kinds, "kind", " of log line"), (self.assertions, "assertion", "")];
        let others = others
            .iter()
            .filter(|it| it.0 > 0)
            .map(|(number, noun, rest)| count(*number, noun) + rest);
        let reached: Vec<String> = programs.chain(others).collect();
        if reached.is_empty() {
            return Vec::new();
        }
        let late = count(self.late_seeds, "seed");
        let trend = self.is_rising.map(|is_rising| if is_rising {
            format!("still rising: the last {late} reached {}, so more seeds may find more", behaviours(self.late_additions))
        } else {
            format!("flat: the last {late} reached nothing new; that proves nothing, and other settings may reach more")
        });
        let Feedback { runs, additions, failures } = self.feedback;
        let feedback = (runs > 0).then(|| {
            let failures =
                if failures > 0 { format!(", and {failures} did not pass") } else { String::new() };
            format!(
                "{} continued an earlier one with other faults, and reached {}{failures}",
                count(runs, "run"),
                behaviours(additions)
            )
        });
        let rows =
            [("reached", Some(reached.join(", "))), ("coverage", trend), ("feedback", feedback)];
        rows.into_iter().filter_map(|(label, text)| Some((label, text?))).collect()
    }
}

fn behaviours(number: u64) -> String {
    match number {
        0 => "nothing new".to_owned(),
        1 => "1 new block or event".to_owned(),
        _ => format!("{number} new blocks or events"),
    }
}
