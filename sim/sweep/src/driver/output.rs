//! The result of `sweep` and `merge`: the exit code, the page, the JUnit file and the record of the night.

use std::path::{Path, PathBuf};

use mettle_output::OutputKind;
use mettle_page::verdict::VerdictView;
use mettle_reports::sweep::{self, page};
use mettle_reports::verdict::Status;
use serde::Serialize;

use super::failures::{self, Group};
use super::tally::Tally;
use super::{EXIT_ERROR, Objection, Remarks, Review, Summary};
use crate::console::{Console, warn};
use crate::flags::OutputFlags;
use crate::nightly::{self, Night, Totals};
use crate::reach::{MappedFile, print_lcov};
use crate::{Shard, relative_path};

/// Where the results of a sweep go.
pub struct Output<'a> {
    /// The files that the user asked for.
    pub flags: &'a OutputFlags,
    /// The directory of the reports and the page.
    pub directory: &'a Path,
    /// The program as the user typed it, such as `mettle`.
    pub tool: &'a str,
    /// The whole command line.
    pub command: String,
}

/// The result of a sweep. It serializes as the output of `--json`.
#[derive(Debug, Serialize)]
pub struct Finished {
    /// The totals.
    #[serde(flatten)]
    pub summary: Summary,
    /// The failures by signature.
    pub groups: Vec<sweep::Group>,
    /// The path of the page, unless it could not be written.
    pub page: Option<String>,
    /// The summary as a reader sees it.
    #[serde(skip)]
    pub view: VerdictView,
    /// The verdict of an example of each of the groups.
    #[serde(skip)]
    pub examples: Vec<VerdictView>,
    /// The files that could not be written. They make the exit code [`EXIT_ERROR`].
    #[serde(skip)]
    pub errors: Vec<String>,
    /// The most severe exit code, in the order 1, 4, 2, 3, 0.
    #[serde(skip)]
    pub exit_code: u8,
}

impl Finished {
    /// Prints the summary and the most severe failure. `own` has further fields of `--json`. Returns the exit code.
    pub fn print(&self, console: Console, own: &impl Serialize) -> u8 {
        let example = self.examples.iter().min_by_key(|it| it.status);
        console.text("");
        console.verdict(&self.view);
        if let Some(example) = example {
            console.text("");
            console.verdict(example);
        }
        self.errors.iter().for_each(|error| warn(&format!("error: {error}")));
        let mut object =
            VerdictView { next: example.and_then(|it| it.next.clone()), ..self.view.clone() }
                .json(self);
        object["examples"] = serde_json::json!(self.examples);
        for (name, value) in serde_json::json!(own).as_object().into_iter().flatten() {
            object[name] = value.clone();
        }
        if let Some(Err(error)) = self.errors.is_empty().then(|| console.object(&object)) {
            warn(&format!("error: cannot print the result: {}", error.0));
            return EXIT_ERROR;
        }
        self.exit_code
    }
}

impl Output<'_> {
    /// Fails if a result would replace a file that Mettle has not written.
    pub(super) fn check(&self, shard: Shard) -> Result<(), String> {
        let junit = self.flags.junit.clone().map(|path| (path, OutputKind::Junit));
        let lcov = self.flags.lcov.clone().map(|path| (path, OutputKind::Lcov));
        let night =
            self.flags.nightly.as_ref().map(|it| (it.join(nightly::PAGE), OutputKind::Page));
        let mut files = [(self.page_path(shard), OutputKind::Page)]
            .into_iter()
            .chain(junit)
            .chain(lcov)
            .chain(night);
        files
            .try_for_each(|(path, kind)| mettle_output::check(&path, kind))
            .map_err(|refusal| refusal.to_string())
    }

    /// Replaces the files of an earlier sweep, so that a killed one does not leave a passing result behind.
    pub(super) fn begin(&self, tally: &Tally, shard: Shard) -> Result<(), String> {
        mettle_output::remove(&self.page_path(shard), OutputKind::Page);
        self.flags.nightly.as_deref().map_or(Ok(()), nightly::begin)?;
        self.write_junit(tally, tally.incompleteness().as_deref())
    }

    /// Writes the files. `notices` follow the summary.
    pub(super) fn finish(
        &self,
        tally: &Tally,
        review: &dyn Review,
        notices: Vec<String>,
        shard: Shard,
    ) -> Finished {
        let summary = tally.summary();
        let mut remarks = review.remarks(&summary);
        let mapped = tally.reach.mapped_files();
        remarks.sections.insert_str(0, &tally.reach.section(&mapped));
        let shortfall = shortfall(tally, &summary, &remarks);
        let exit_code = exit_code(&summary, &remarks, shortfall.is_some());
        let statuses = [Status::Pass, Status::Broken, Status::NoConvergence];
        let status =
            statuses.into_iter().find(|it| it.exit_code() == exit_code).unwrap_or(Status::Unknown);
        let mut view = summary.view(status, &remarks);
        view.verdict = if exit_code == EXIT_ERROR { "error" } else { view.verdict };
        view.rows.extend(notices.into_iter().map(|notice| ("note", notice)));
        let mut finished = Finished {
            groups: failures::by_cause(&summary.buckets),
            page: None,
            view,
            examples: failures::views(&summary.buckets, self.tool),
            errors: tally.error.iter().cloned().collect(),
            exit_code,
            summary,
        };
        let path = self.page_path(shard);
        let html = self.render(&finished, shortfall.as_slice(), &remarks.sections);
        // The page only repeats the summary, so the verdict stands without it.
        match mettle_output::write_with_parents(&path, OutputKind::Page, html) {
            Ok(()) => finished.page = Some(path.display().to_string()),
            Err(error) => finished.view.rows.push(("warning", error.to_string())),
        }
        finished.view.rows.extend(finished.groups.iter().zip(&finished.examples).map(
            |(group, example)| {
                let title = group.row(example.headline());
                (
                    "failed",
                    format!(
                        "{}, first with seed {}: {title}",
                        crate::count(group.count, "run"),
                        group.messages[0].first_seed
                    ),
                )
            },
        ));
        finished.view.rows.extend(finished.page.iter().map(|page| ("page", page.clone())));
        finished.errors.extend(self.write_junit(tally, shortfall.as_deref()).err());
        finished.errors.extend(self.write_lcov(&mapped).err());
        if let Some(directory) = &self.flags.nightly {
            let mut night = self.night(tally, &finished, directory);
            match nightly::publish(directory, &mut night, shortfall.as_slice(), &remarks.sections) {
                Ok(()) => finished.view.rows.extend(night.rows(directory)),
                Err(error) => finished.errors.push(error),
            }
        }
        if !finished.errors.is_empty() {
            finished.exit_code = EXIT_ERROR;
        }
        finished
    }

    /// Shards may share a directory, so each has its own page.
    fn page_path(&self, shard: Shard) -> PathBuf {
        self.directory.join(match shard {
            Shard { of: 1, .. } => "sweep.html".to_owned(),
            Shard { number, of } => format!("sweep-{number}-of-{of}.html"),
        })
    }

    fn write_junit(&self, tally: &Tally, shortfall: Option<&str>) -> Result<(), String> {
        let (Some(path), Some(junit)) = (&self.flags.junit, &tally.junit) else { return Ok(()) };
        mettle_output::write(path, OutputKind::Junit, junit.print("mettle sweep", shortfall))
            .map_err(|error| error.to_string())
    }

    fn write_lcov(&self, files: &[MappedFile<'_>]) -> Result<(), String> {
        let Some(path) = &self.flags.lcov else { return Ok(()) };
        mettle_output::write(path, OutputKind::Lcov, print_lcov(files)?)
            .map_err(|error| error.to_string())
    }

    fn render(&self, finished: &Finished, problems: &[String], own_sections: &str) -> String {
        let Finished { summary, view, .. } = finished;
        let groups = sweep::groups(&linked(summary, self.directory)).into_iter();
        let sections = [
            page::rows_section("What was tested", &view.rows),
            page::group_section("Failures", groups.map(|group| (group, String::new()))),
            page::known_section(&summary.known),
            own_sections.to_owned(),
            page::rows_section("Details", &view.more_rows),
        ];
        let title = format!("Sweep of {}", view.subject);
        page::document(
            &view.verdict.replace('_', " "),
            &title,
            &self.command,
            problems,
            &sections.concat(),
        )
    }

    fn night(&self, tally: &Tally, finished: &Finished, directory: &Path) -> Night {
        let summary = &finished.summary;
        let is_only_incomplete = tally.failed() == 0 && summary.left > 0;
        let verdict = match finished.exit_code {
            0 => "green",
            3 if is_only_incomplete => "unfinished",
            _ => "red",
        };
        Night {
            verdict: verdict.to_owned(),
            command: self.command.clone(),
            seeds: summary.seeds.clone(),
            sweep: Totals {
                runs: summary.runs,
                pass: summary.pass,
                failed: summary.broken + summary.no_convergence + summary.error,
                errors: summary.error,
                undecided: summary.unknown,
                repeated: summary.repeated,
                ok_operations: summary.ok_operations,
                checked_operations: summary.checked_operations,
                core_seconds: summary.cpu_seconds,
                sim_seconds: summary.sim_seconds,
                peak_mb: summary.peak_mb,
            },
            groups: linked(summary, directory),
            known: summary.known.clone(),
            known_exposure: summary.known_exposure.clone(),
            coverage: summary.coverage.clone(),
            ..Night::begun_at(tally.begun.clone())
        }
    }
}

/// Returns the failures, with the paths of their reports relative to a page in `directory`.
fn linked(summary: &Summary, directory: &Path) -> Vec<sweep::Failure> {
    let mut failures: Vec<_> = summary.buckets.iter().map(Group::failure).collect();
    for failure in &mut failures {
        // A checkpoint may name reports that are on another machine.
        failure.report.take_if(|report| !Path::new(report).is_dir());
        failure.relink(|report| {
            let path = relative_path(directory, Path::new(report));
            path.map_or_else(|_| report.to_owned(), |path| path.display().to_string())
        });
    }
    failures
}

/// Returns the reason why the sweep does not pass even if all its runs did, if there is one.
fn shortfall(tally: &Tally, summary: &Summary, remarks: &Remarks) -> Option<String> {
    let objection = remarks.objections.first();
    let objection = objection.map(|(Objection::Error(why) | Objection::Unknown(why))| why.clone());
    summary.known_exposure.excess().or_else(|| tally.incompleteness()).or(objection)
}

fn exit_code(summary: &Summary, remarks: &Remarks, has_shortfall: bool) -> u8 {
    let is_error = |objection: &Objection| matches!(objection, Objection::Error(_));
    if summary.broken > 0 || summary.known_exposure.excess().is_some() {
        Status::Broken.exit_code()
    } else if summary.error > 0 || remarks.objections.iter().any(is_error) {
        EXIT_ERROR
    } else if summary.no_convergence > 0 {
        Status::NoConvergence.exit_code()
    } else if summary.unknown > 0 || has_shortfall {
        Status::Unknown.exit_code()
    } else {
        0
    }
}
