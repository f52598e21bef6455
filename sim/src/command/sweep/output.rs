//! The final output of `sweep` and `merge`: the summary, the failure groups, the page and the JSON object.

use std::path::{Path, PathBuf};

use mettle_checker::display::xml;
use mettle_reports::sweep::{self, page};
use mettle_sweep::Shard;
use serde::Serialize;

use super::super::report_dir::{REPORTS, relative_path};
use super::super::repro;
use super::buckets::{self, Group};
use super::tally::{Summary, Tally};
use crate::console::{self, Console};

/// The output of `--json`.
#[derive(Serialize)]
pub(super) struct Object {
    #[serde(flatten)]
    summary: Summary,
    groups: Vec<sweep::Group>,
    /// The path of the page, unless it could not be written.
    page: Option<String>,
}

/// Returns the path of a sweep's page. Shards may share a directory, so each has its own name.
pub(super) fn page_path(report_dir: Option<&Path>, shard: Shard) -> PathBuf {
    let name = match shard {
        Shard { of: 1, .. } => "sweep.html".to_owned(),
        Shard { number, of } => format!("sweep-{number}-of-{of}.html"),
    };
    report_dir.unwrap_or(Path::new(REPORTS)).join(name)
}

/// Prints the result followed by `notices`, and writes the page. A page that cannot be written is only a warning.
pub(super) fn show(
    tally: &Tally,
    summary: Summary,
    notices: &[String],
    path: &Path,
    console: Console,
) -> Object {
    let text = [&[summary.page()], notices].concat().join("\n");
    console.text(&text);
    for entry in buckets::entries(&summary.buckets) {
        console.text(&entry);
    }
    let directory = path.parent().expect("the page is in a directory");
    let html = render(tally, &summary, &text, directory);
    let written = std::fs::create_dir_all(directory).and_then(|()| std::fs::write(path, html));
    let path = path.display().to_string();
    match &written {
        Ok(()) => console.text(&format!("\npage {path}")),
        Err(cause) => console::warn(&format!("cannot write {path}: {cause}")),
    }
    Object {
        groups: buckets::by_cause(&summary.buckets),
        summary,
        page: written.is_ok().then_some(path),
    }
}

fn render(tally: &Tally, summary: &Summary, text: &str, directory: &Path) -> String {
    let mut failures: Vec<_> = summary.buckets.iter().map(Group::failure).collect();
    for failure in &mut failures {
        // A checkpoint may name reports that are on another machine.
        failure.report.take_if(|report| !Path::new(report).is_dir());
        failure.relink(|report| {
            relative_path(directory, Path::new(report))
                .map_or_else(|_| report.to_owned(), |it| it.display().to_string())
        });
    }
    let verdict = match tally.exit_code() {
        0 => "pass",
        1 => "broken",
        2 => "no convergence",
        3 => "unknown",
        _ => "error",
    };
    let sections = format!(
        "{}{}{}{}<section><h2>Summary</h2><pre><code>{}</code></pre></section>\n",
        page::group_section(
            "Failures",
            sweep::groups(&failures).into_iter().map(|it| (it, String::new()))
        ),
        page::known_section(&summary.known),
        page::coverage_sections(&summary.coverage),
        tally.unreached().section(),
        xml(text)
    );
    let runs = text.lines().next().unwrap_or_default();
    let title = [&[format!("Sweep of {runs}")], &summary.servers[..]].concat().join(" · ");
    page::document(verdict, &title, &repro::typed(), tally.shortfall().as_slice(), &sections)
}
