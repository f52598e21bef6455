//! The record of nights: a directory with one JSON file for each sweep, and a page of what is new in the latest.

mod sightings;
mod totals;
mod trend;

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use mettle_checker::display::{count, xml};
use mettle_output::OutputKind;
use mettle_reports::sweep::{Coverage, Failure, KnownRuns, Shrunk, page};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::Date;
use crate::known::Exposure;
use sightings::Sighting;
pub use totals::Totals;
use trend::TREND_LENGTH;

/// The name of the page.
pub(crate) const PAGE: &str = "index.html";

/// The results of one night.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Night {
    /// `green`, `red`, or `unfinished` if it is incomplete and nothing has failed so far.
    pub verdict: String,
    /// The date on which it began, in UTC.
    pub date: String,
    /// When each shard began, in milliseconds since the Unix epoch. Records that share one are of the same night.
    pub begun_ms: Vec<u64>,
    /// The commit of the working directory.
    pub commit: Option<String>,
    /// The command that made the record.
    pub command: String,
    /// The seeds that were run, in the syntax of `--seeds`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub seeds: String,
    /// The totals of the runs.
    pub sweep: Totals,
    /// The failures by message, with paths relative to the page.
    pub groups: Vec<Failure>,
    /// The first night of each signature, including those of earlier nights only.
    pub sightings: BTreeMap<String, Sighting>,
    /// The runs that matched each entry of `--known`.
    pub known: KnownRuns,
    /// What those entries may hide.
    pub known_exposure: Exposure,
    /// The cases of each check, and the uses of each excuse.
    pub coverage: Coverage,
    /// Further figures to chart.
    pub measures: BTreeMap<String, f64>,
}

impl AsMut<Night> for Night {
    fn as_mut(&mut self) -> &mut Night {
        self
    }
}

impl Night {
    /// Returns a night without results, whose shards began at these times.
    pub fn begun_at(begun_ms: Vec<u64>) -> Night {
        // The checkpoints of earlier releases do not say when they began.
        let first = begun_ms.iter().copied().filter(|time| *time > 0).min();
        let date = first.map_or_else(Date::today, Date::at).to_string();
        Night { date, begun_ms, commit: commit(), ..Night::default() }
    }

    fn is_same_as(&self, other: &Night) -> bool {
        self.begun_ms.iter().any(|time| other.begun_ms.contains(time))
    }

    /// Returns a title for each group of failures, the new ones first, with the command that reproduces it.
    pub fn failures(&self) -> Vec<(String, String)> {
        let (new, seen) = sightings::groups(self);
        let new = new.into_iter().map(|(group, _)| ("NEW", group));
        let all = new.chain(seen.into_iter().map(|(group, _)| ("seen before", group)));
        all.map(|(age, group)| {
            let example = &group.messages[0];
            let size = example.small.as_ref().map(Shrunk::size_text);
            let size = size.map(|size| format!(" (shrunk to {size})")).unwrap_or_default();
            (format!("{age}: {} × {}{size}", group.count, group.title), example.repro.clone())
        })
        .collect()
    }

    /// Returns the rows that a sweep prints about its record in `directory`.
    pub(crate) fn rows(&self, directory: &Path) -> Vec<mettle_page::verdict::Row> {
        let failures = self.failures().into_iter().map(|(title, _)| ("tonight", title));
        failures.chain([("page", directory.join(PAGE).display().to_string())]).collect()
    }
}

/// Returns the short hash of `HEAD`, or `None` outside a git checkout.
fn commit() -> Option<String> {
    let output = Command::new("git").args(["rev-parse", "--short", "HEAD"]).output().ok()?;
    let text = String::from_utf8(output.stdout).ok().filter(|_| output.status.success())?;
    Some(text.trim().to_owned())
}

/// The most recent records in a directory.
pub struct Records<R> {
    /// Each with the name of its file, oldest first.
    pub nights: Vec<(String, R)>,
    /// A message for each file that could not be read.
    pub unreadable: Vec<String>,
}

/// Loads the most recent records. Their names begin with a date.
pub fn load<R: DeserializeOwned + AsMut<Night>>(directory: &Path) -> Records<R> {
    let files = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let is_record = |name: &String| {
        name.starts_with(|first: char| first.is_ascii_digit())
            && Path::new(name).extension().is_some_and(|ending| ending == "json")
    };
    let mut names: Vec<String> =
        files.filter_map(|file| file.file_name().into_string().ok()).filter(is_record).collect();
    // A later night of one date has a longer name.
    names.sort_by(|one, other| one.trim_end_matches(".json").cmp(other.trim_end_matches(".json")));
    let mut records = Records { nights: Vec::new(), unreadable: Vec::new() };
    for name in names.split_off(names.len().saturating_sub(TREND_LENGTH)) {
        let text = std::fs::read_to_string(directory.join(&name));
        match text.and_then(|text| Ok(serde_json::from_str(&text)?)) {
            Ok(record) => records.nights.push((name, record)),
            Err(cause) => records.unreadable.push(format!("{name} is left out: {cause}")),
        }
    }
    records
}

/// Adds a record to the directory, or replaces that of the same night, and writes the page. `problems` go into the
/// page's header, and the HTML `sections` to its end.
pub fn publish<R: Serialize + AsMut<Night>>(
    directory: &Path,
    record: &mut R,
    problems: &[String],
    sections: &str,
) -> Result<(), String> {
    let Records { mut nights, unreadable } = load::<Night>(directory);
    let night = record.as_mut();
    let replaced: Vec<_> = nights.extract_if(.., |(_, other)| night.is_same_as(other)).collect();
    let name = replaced.first().map_or_else(|| new_name(directory, night), |old| old.0.clone());
    let mut nights: Vec<Night> = nights.into_iter().map(|(_, night)| night).collect();
    sightings::update(night, nights.iter().chain(replaced.iter().map(|(_, night)| night)));
    nights.push(night.clone());
    let recent = &nights[nights.len().saturating_sub(TREND_LENGTH)..];
    let html = render(night, recent, &[problems, &unreadable].concat(), sections);
    let json = serde_json::to_string_pretty(record).expect("a record's keys are strings");
    write(&directory.join(name), OutputKind::Night, &(json + "\n"))?;
    // Shards that shared the directory had a record each before they were merged.
    for (old, _) in replaced.iter().skip(1) {
        mettle_output::remove(&directory.join(old), OutputKind::Night);
    }
    write(&directory.join(PAGE), OutputKind::Page, &html)
}

/// Returns `DATE.json`, or a longer name if the date already has a record.
fn new_name(directory: &Path, night: &Night) -> String {
    let plain = format!("{}.json", night.date);
    let begun = night.begun_ms.iter().min().unwrap_or(&0);
    if directory.join(&plain).exists() { format!("{}-{begun}.json", night.date) } else { plain }
}

/// Gives a new directory a page, by which the runs that mount it know it for Mettle's.
pub(crate) fn begin(directory: &Path) -> Result<(), String> {
    let (path, subtitle) = (directory.join(PAGE), "The first sweep has not ended.");
    if path.exists() {
        return Ok(());
    }
    write(&path, OutputKind::Page, &page::document("unfinished", "Nightly run", subtitle, &[], ""))
}

/// Writes `junit.xml` beside the records.
pub fn write_junit(directory: &Path, text: &str) -> Result<(), String> {
    write(&directory.join("junit.xml"), OutputKind::Junit, text)
}

fn write(path: &Path, kind: OutputKind, text: &str) -> Result<(), String> {
    mettle_output::write_with_parents(path, kind, text).map_err(|error| error.to_string())
}

fn render(night: &Night, recent: &[Night], problems: &[String], own_sections: &str) -> String {
    let Night { verdict, date, sweep, .. } = night;
    let (new, seen) = sightings::groups(night);
    let subtitle = format!(
        "{}, and {} seen before, in {}.",
        count(new.len(), "new failure"),
        seen.len(),
        count(sweep.runs as usize, "run"),
    );
    let commit = night.commit.as_ref().map(|commit| format!(" at commit {}", xml(commit)));
    let seeds =
        (!night.seeds.is_empty()).then(|| format!(", which ran the seeds {}", xml(&night.seeds)));
    let sections = [
        page::group_section("New failures", new.into_iter()),
        if seen.is_empty() {
            String::new()
        } else {
            page::group_section("Seen before", seen.into_iter())
        },
        page::known_section(&night.known),
        trend::trends(recent),
        own_sections.to_owned(),
        format!(
            "<section><h2>Speed</h2><p>{}</p><p class=\"quiet\">The command{}{}:</p>\
             <pre><code>{}</code></pre></section>\n",
            sweep.speed_text(),
            commit.unwrap_or_default(),
            seeds.unwrap_or_default(),
            xml(&night.command),
        ),
    ];
    let mut problems = [problems, &night.known_exposure.lines()].concat();
    problems.dedup();
    let verdict = match &**verdict {
        "green" => "pass",
        "red" => "failed",
        other => other,
    };
    page::document(
        verdict,
        &format!("Nightly run {date}"),
        &subtitle,
        &problems,
        &sections.concat(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_records_count_and_a_damaged_one_is_named() {
        let scratch = tempfile::tempdir().unwrap();
        let directory = scratch.path().join("directory");
        let released = r#"{"verdict":"red","date":"2026-12-17","commit":"abc","seed_base":"x",
            "sweep":{"seeds":1,"runs":9},"groups":[{"checker":"header","count":1}],"sightings":{}}"#;
        write(&directory.join("2026-12-17.json"), OutputKind::Night, released).unwrap();
        write(&directory.join("2026-12-18.json"), OutputKind::Night, "{").unwrap();
        let failure = serde_json::json!({ "checker": "header", "reason": "N < N", "count": 3 });
        let groups = vec![serde_json::from_value(failure).unwrap()];
        let mut night = Night { groups, ..Night::begun_at(vec![crate::now_ms()]) };

        publish(&directory, &mut night, &[], "").unwrap();

        let page = std::fs::read_to_string(directory.join("index.html")).unwrap();
        let wanted =
            ["first seen on 2026-12-17, at commit abc", "2026-12-18.json is left out", "N &lt; N"];
        assert!(wanted.iter().all(|text| page.contains(text)), "{page}");
        assert!(!page.contains("http"), "the page must not load external resources");
    }
}
