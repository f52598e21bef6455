//! Selects the warnings and errors in the nodes' output that may explain a finding.
//!
//! Most output is routine. A line stands out if no line of its *shape*, which is its words without the numbers, was
//! printed by a passing run, or by this run before its first fault.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use mettle_checker::display::{cut, printable};
use mettle_scenarios::time::SECOND;
use serde::{Deserialize, Serialize};

use crate::verdict::{TimelineEvent, Verdict};

/// The files of a report that have the two parts of its excerpt.
const OUTPUT_FILE: &str = "excerpt.json";
const DETAILS_FILE: &str = "details.txt";
const LINES_MAX: usize = 4;
const LINE_CHARS_MAX: usize = 160;
/// The words of a line that make its shape. Later ones tend to be data.
const SHAPE_WORDS_MAX: usize = 10;
/// The most shapes that are kept of a run.
const SHAPES_MAX: usize = 10_000;
/// The output is searched from this long before the first event that led to the finding (ns).
const LEAD_NS: u64 = SECOND;

/// A timestamp ends within this many words from the start of a line.
const TIMESTAMP_WORDS: usize = 6;
/// The fields of a JSON line that say nothing about the event.
const ROUTINE_FIELDS: [&str; 8] =
    ["level", "ts", "time", "timestamp", "caller", "logger", "stacktrace", "target"];
/// The beginnings of words that mark a line as a complaint.
const ALARMS: [&str; 8] = ["err", "warn", "fatal", "panic", "fail", "corrupt", "lost", "cannot"];

/// The shapes of the lines that a run has printed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shapes(BTreeSet<String>);

impl Shapes {
    /// Returns those of a report's `log.txt`.
    pub fn of(log: &str) -> Shapes {
        let shapes: BTreeSet<String> = parse(log).map(|line| shape(&line.text)).collect();
        Shapes(shapes.into_iter().take(SHAPES_MAX).collect())
    }
}

/// Returns when each shape first occurs among lines of output, which come with their times (ns).
pub fn first_times<'a>(lines: impl Iterator<Item = (u64, &'a str)>) -> BTreeMap<String, u64> {
    let mut times = BTreeMap::new();
    for (at_ns, line) in lines {
        let shape = shape(&condense(&without_colours(&printable(line))));
        if !shape.is_empty() && times.len() < SHAPES_MAX {
            times.entry(shape).or_insert(at_ns);
        }
    }
    times
}

struct Line<'a> {
    at_ns: u64,
    node: &'a str,
    is_warning: bool,
    text: String,
}

/// Reads lines like ` 30.963548 m1  log   INFO  node::event_loop elected`.
fn parse(log: &str) -> impl Iterator<Item = Line<'_>> {
    log.lines().filter_map(|mut rest| {
        let [time, node, topic, level, _source] = [(); 5].map(|()| {
            let word;
            (word, rest) = rest.trim_start().split_once(' ').unwrap_or((rest, ""));
            word
        });
        let (seconds, micros) = time.split_once('.').filter(|_| topic == "log")?;
        let at_ns = seconds.parse::<u64>().ok()?.checked_mul(SECOND)?;
        let at_ns = at_ns.checked_add(u64::from(micros.parse::<u32>().ok()?) * 1000)?;
        let is_warning = level != "INFO" || rest.starts_with('{') && !rest.contains(r#""info""#);
        Some(Line { at_ns, node, is_warning, text: condense(&without_colours(rest)) })
    })
}

/// Removes the sequences that set a terminal's colours. The log has their escape character as text.
fn without_colours(line: &str) -> String {
    const START: &str = r"\u001b[";
    let mut parts = line.split(START);
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| {
        let after_numbers = part.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';');
        match after_numbers.strip_prefix('m') {
            Some(rest) => text + rest,
            None => text + START + part,
        }
    })
}

/// Returns a line without its timestamp. Of a JSON object, it returns the message and then the other fields.
pub fn condense(line: &str) -> String {
    let line = line.trim();
    if line.starts_with('{')
        && let Ok(mut fields) = serde_json::from_str::<serde_json::Map<_, _>>(line)
        && let Some(serde_json::Value::String(message)) =
            fields.remove("msg").or_else(|| fields.remove("message"))
    {
        fields.retain(|name, _| !ROUTINE_FIELDS.contains(&&**name));
        let fields = fields.iter().map(|(name, value)| match value.as_str() {
            Some(text) => format!(" {name}={text}"),
            None => format!(" {name}={value}"),
        });
        return message + &fields.collect::<String>();
    }
    let is_time = |word: &&str| {
        let is_digit = |byte: &u8| byte.is_ascii_digit();
        let is_match = |part: &[u8]| matches!(part, [hour, b':', m1, m2, b':', second] if [hour, m1, m2, second].into_iter().all(is_digit));
        word.as_bytes().windows(6).any(is_match)
    };
    let time = line.split(' ').take(TIMESTAMP_WORDS).find(is_time);
    let rest = time.and_then(|time| line.split_once(time)).map(|(_, rest)| rest.trim_start());
    rest.filter(|rest| !rest.is_empty()).unwrap_or(line).to_owned()
}

fn shape(text: &str) -> String {
    let words = text.split(|c: char| !c.is_alphanumeric());
    let words = words.filter(|word| !word.is_empty() && !word.contains(char::is_numeric));
    words.take(SHAPE_WORDS_MAX).collect::<Vec<_>>().join(" ")
}

/// The lines of one shape, near the finding.
struct Candidate<'a> {
    first: Line<'a>,
    nodes: BTreeSet<&'a str>,
}

impl Candidate<'_> {
    fn complains(&self, shape: &str) -> bool {
        let is_alarm = |word: &str| ALARMS.iter().any(|alarm| word.starts_with(alarm));
        self.first.is_warning || shape.to_lowercase().split(' ').any(is_alarm)
    }

    fn event(&self, verdict: &Verdict) -> TimelineEvent {
        let Line { at_ns, node, text, .. } = &self.first;
        let others: Vec<&str> = self.nodes.iter().copied().filter(|other| other != node).collect();
        let others = match others[..] {
            [] => String::new(),
            [.., _, _, _] => format!(" (and {} others)", others.len()),
            _ => format!(" (and {})", others.join(", ")),
        };
        let nodes = verdict.with_names(&format!("{node}{others}"), None);
        TimelineEvent::new(*at_ns, format!("{nodes}: {}", cut(text, LINE_CHARS_MAX)))
    }
}

/// Returns the warnings and errors of `log` that stand out before the leading finding, in the order of their times.
///
/// `routine_until_ns` is when the start was over, and `usual` has the shapes of a passing run, or none.
pub fn select(
    log: &str,
    verdict: &Verdict,
    routine_until_ns: Option<u64>,
    usual: &Shapes,
) -> Vec<TimelineEvent> {
    let Some(finding) = verdict.lead() else { return Vec::new() };
    let story = crate::story::of(verdict, Some(finding));
    let times = story.iter().map(|event| event.at_ns).chain(finding.at_ns);
    let Some((from_ns, until_ns)) = times.clone().min().zip(times.max()) else { return Vec::new() };
    let from_ns = from_ns.saturating_sub(LEAD_NS);
    let routine_until_ns = routine_until_ns.unwrap_or(from_ns);
    let mut routine = BTreeSet::new();
    let mut candidates = BTreeMap::<String, Candidate<'_>>::new();
    for line in parse(log).filter(|line| line.at_ns <= until_ns && line.node != "-") {
        let shape = shape(&line.text);
        if line.at_ns < routine_until_ns {
            routine.insert(shape);
        } else if from_ns <= line.at_ns && !shape.is_empty() && !finding.reason.contains(&line.text)
        {
            let node = line.node;
            candidates
                .entry(shape)
                .or_insert(Candidate { first: line, nodes: BTreeSet::new() })
                .nodes
                .insert(node);
        }
    }
    let mut ranked: Vec<_> = candidates
        .iter()
        .filter(|(shape, _)| !routine.contains(*shape) && !usual.0.contains(*shape))
        .filter(|(shape, candidate)| candidate.complains(shape))
        .collect();
    ranked
        .sort_by_key(|(_, candidate)| Reverse((candidate.first.is_warning, candidate.first.at_ns)));
    let mut events: Vec<_> =
        ranked.iter().take(LINES_MAX).map(|(_, candidate)| candidate.event(verdict)).collect();
    events.sort_by_key(|event| event.at_ns);
    events
}

/// What a verdict quotes of a failed run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Excerpt {
    /// The result of [`select`].
    pub output: Vec<TimelineEvent>,
    /// Further lines, such as the abridged stacks of a hang.
    pub details: Vec<String>,
}

impl Excerpt {
    /// Returns the excerpt of a report. An older one has none.
    pub fn read(report: &Path) -> Excerpt {
        let text = |name| mettle_scenarios::file::read_text(&report.join(name)).unwrap_or_default();
        let output = serde_json::from_str(&text(OUTPUT_FILE)).unwrap_or_default();
        Excerpt { output, details: text(DETAILS_FILE).lines().map(str::to_owned).collect() }
    }

    /// Writes the excerpt into a report.
    pub fn write(&self, report: &Path) -> std::io::Result<()> {
        std::fs::write(report.join(OUTPUT_FILE), serde_json::to_vec_pretty(&self.output)?)?;
        std::fs::write(report.join(DETAILS_FILE), self.details.join("\n"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdict::{Finding, Status};

    fn excerpt(log: &str, usual: &str) -> Vec<String> {
        let mut verdict = crate::fixture::passed();
        verdict.findings = vec![Finding {
            at_ns: Some(9 * SECOND),
            ..Finding::new(Status::Broken, "linearizability", "lost".to_owned())
        }];
        verdict.course =
            vec![TimelineEvent { at_ns: 5 * SECOND, words: "partition".to_owned(), record: None }];
        let events = select(log, &verdict, Some(5 * SECOND), &Shapes::of(usual));
        events.into_iter().map(|event| event.words).collect()
    }

    #[test]
    fn only_complaints_that_are_new_since_the_first_fault_stand_out() {
        let log = "  1.000000 m1  log   INFO  output 4:M 01 Jan 2024 00:00:01.000 * cannot save 3 keys\n\
                   \x20 6.000000 m2  log   INFO  output 4:M 01 Jan 2024 00:00:06.000 * cannot save 80 keys\n\
                   \x20 7.000000 m2  log   INFO  output 5:X 01 Jan 2024 00:00:07.000 # failover to 10.0.0.3\n\
                   \x20 7.100000 m3  log   INFO  output 5:X 01 Jan 2024 00:00:07.100 # failover to 10.0.0.3\n\
                   \x20 8.000000 m1  log   WARN  output compacting\n\
                   \x20 8.500000 m1  log   INFO  output ready to accept connections\n\
                   \x20 9.500000 m1  log   WARN  output too late\n";
        let switch = "m2 (and m3): # failover to 10.0.0.3";
        assert_eq!(excerpt(log, ""), [switch, "m1: compacting"]);
        assert_eq!(excerpt(log, " 30.000000 m3  log   WARN  output compacting\n"), [switch]);
    }

    #[test]
    fn a_json_line_begins_with_its_message() {
        let line = r#"{"level":"warn","ts":"2024","caller":"a.go:1","msg":"slow fdatasync","took":"1.2s","n":3}"#;
        assert_eq!(condense(line), "slow fdatasync n=3 took=1.2s");
        assert_eq!(condense("5 retries left"), "5 retries left");
    }

    #[test]
    fn only_colours_are_removed() {
        let line = r"\u001b[1;31mERROR\u001b[0m lost \u001b[2J";
        assert_eq!(without_colours(line), r"ERROR lost \u001b[2J");
    }
}
