//! Builds the HTML page for `mettle-check --html`.

use crate::import::{Input, Recording};
use crate::log::Nemesis;
use crate::page_budget::{held, held_by_history, held_by_log, rows_within};
use crate::rows::each;
use mettle_checker::build::Build;
use mettle_checker::changes::{Changes, changes};
use mettle_checker::display::row::{Row, each_of};
use mettle_checker::history::History;
use mettle_checker::{Examination, Figures, Report, Verdict};
use mettle_page::scene::{Scene, Stage};
use mettle_page::verdict::{Status, VerdictView};
use mettle_page::{Fault, Meanwhile, Page};

/// Renders the page of a history. The error is the memory that it needs, in bytes.
pub fn of_examination(
    file: &str,
    command: &str,
    recording: &Recording,
    examination: &Examination,
    view: VerdictView,
    memory_bytes: u64,
) -> Result<String, u64> {
    let Examination { report, .. } = examination;
    let count = recording.len();
    let subject =
        Subject { file, command, history: None, nemesis: &[], times: None, workload: None };
    let (subject, rows) = match recording {
        Recording::Etcd { history, .. } => {
            let rows = each_of(history, &report.placed);
            (
                Subject { history: Some(history), ..subject },
                rows_within(rows, count, held_by_history(history), memory_bytes)?,
            )
        }
        Recording::Log(log) => {
            let subject = Subject {
                nemesis: &log.nemesis,
                times: log.times.as_deref(),
                workload: log.workload_verdict(),
                ..subject
            };
            let rows = log.rows().iter().map(|row| Row {
                call: subject.time(row.call),
                returned: row.returned.map(|at| subject.time(at)),
                ..row.clone()
            });
            (subject, rows_within(rows, count, held_by_log(log.rows()), memory_bytes)?)
        }
    };
    Ok(made(&subject, report, rows, view))
}

/// Like [`of_examination`], but for an [`Input`].
pub fn page(file: &str, input: &Input, report: &Report, memory_bytes: u64) -> Result<String, u64> {
    let rows = rows_within(each(input, &report.placed), input.len(), held(input), memory_bytes)?;
    let history = if let Input::KeySpace(history) = input { Some(history) } else { None };
    let command = &format!("mettle-check {file}");
    Ok(made(
        &Subject { file, command, history, nemesis: &[], times: None, workload: None },
        report,
        rows,
        crate::view::of_report(file, report),
    ))
}

/// What a page shows besides the rows and the report.
#[derive(Clone, Copy)]
struct Subject<'a> {
    file: &'a str,
    command: &'a str,
    /// The etcd history; `None` for a Jepsen-style log.
    history: Option<&'a History>,
    nemesis: &'a [Nemesis],
    /// The time of each position in a Jepsen-style log, if it has times (ns).
    times: Option<&'a [u64]>,

    workload: Option<&'a mettle_workloads::Verdict>,
}

impl Subject<'_> {
    /// Converts a position in a Jepsen-style log to the unit of the page's axis.
    fn time(&self, position: u64) -> u64 {
        self.times.map_or(position, |times| times[position as usize])
    }
}

fn made(subject: &Subject<'_>, report: &Report, rows: Vec<Row>, view: VerdictView) -> String {
    let Subject { file, command, history, nemesis, times, workload } = *subject;
    let evidence = &view.findings.first().map(|first| first.records.clone()).unwrap_or_default();
    let revision =
        if let Verdict::Broken(violation) = &report.verdict { violation.revision } else { None };
    let counted = history.is_none() && times.is_none();
    let starts = nemesis.iter().map(|it| subject.time(it.start));
    let base = rows.iter().map(|row| row.call).chain(starts).min().unwrap_or(0);
    let broken = view.status == Status::Broken;
    let violation = if broken { when(&rows, evidence, base) } else { None };
    let changes = history.map_or_else(Changes::default, |history| changes(history, &report.placed));
    let figures = &report.figures;
    let mut numbers = numbers(figures);
    let end = nemesis.iter().map(|it| subject.time(it.end.unwrap_or(it.start))).max().unwrap_or(0);
    let (marked, changes) = (evidence, Some(&changes));
    let mut scene =
        Scene::new(rows, Stage { base: Some(base), end, counted, marked, changes, deadline: 0 });
    if let Some(history) = history {
        scene = scene.with_keys(history);
    }
    if let Some((from, to)) = scene.part {
        let all = scene.rows;
        let small = format!(" of {all}, covering {}", part(from, to, counted));
        numbers.push(("records shown".to_owned(), scene.drawn().to_string(), small));
    }
    numbers.push((
        "checked by".to_owned(),
        "mettle-check".to_owned(),
        format!(" {}", Build::current().long()),
    ));
    let title = file.rsplit('/').next().unwrap_or(file);
    let page = Page {
        title: title.to_owned(),
        view,
        repro: command.to_owned(),
        faults: (1..)
            .zip(nemesis)
            .map(|(id, it)| fault(id, it, |at| subject.time(at) - base))
            .collect(),
        figures: numbers,
        operations: [figures.ok, figures.fail, figures.unknown],
        violation,
        revision,
        scene,
        run: serde_json::json!({
            "cycle": workload.map(mettle_workloads::Verdict::cycle),
            "is_jepsen": history.is_none(),
        }),
    };
    page.render()
}

/// Returns the figures that are not zero, as (label, value, small print).
fn numbers(figures: &Figures) -> Vec<(String, String, String)> {
    let all = [
        ("revisions replayed", figures.revisions.unsigned_abs()),
        ("unknown writes that took effect", figures.placed),
        ("watchers", figures.watchers),
        ("watch events", figures.events),
        ("checker steps", figures.steps),
    ];
    let shown = all.into_iter().filter(|(_, value)| *value > 0);
    shown.map(|(name, value)| (name.to_owned(), value.to_string(), String::new())).collect()
}

fn fault(id: u32, nemesis: &Nemesis, time: impl Fn(u64) -> u64) -> Fault<'_> {
    let (name, target, family) = (&nemesis.name[..], &nemesis.value[..], nemesis.family());
    let (start, end) = (time(nemesis.start), nemesis.end.map(time));
    Fault { id, name, family, meanwhile: Meanwhile::Running, target, start, end }
}

fn part(from: u64, to: u64, counted: bool) -> String {
    if counted {
        format!("events {from} to {to}")
    } else {
        format!("{} to {}", mettle_checker::display::time(from), mettle_checker::display::time(to))
    }
}

/// Returns the time at which the last evidence record ended, relative to `base`.
fn when(rows: &[Row], evidence: &[u64], base: u64) -> Option<u64> {
    let shown = rows.iter().filter(|row| evidence.contains(&row.id));
    shown.map(|row| row.returned.unwrap_or(row.call) - base).max()
}
