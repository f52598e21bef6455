//! Writes the report directory. Every file except `index.html` is byte-identical for the same build and seed.

use mettle_checker::history;
use mettle_sweep::command::verify::FailureRate;
use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::path::Path;

use mettle_reports::commands::Commands;
use mettle_reports::excerpt::{self, Excerpt, Shapes};
use mettle_reports::html;
use mettle_reports::timeline::{Stop, Timeline};
use mettle_reports::verdict::Verdict;
use mettle_sweep::known;

use crate::error::HarnessError;
use crate::outcome::Outcome;
use crate::target::executable::Manifest;
use crate::transcript::Transcript;

/// Writes the plan, history, trace, verdict, server log and HTML page of a run.
pub(crate) fn write(
    folder: &Path,
    run: super::Finished<'_>,
    placed: Vec<(i64, u64)>,
    verdict: &Verdict,
    commands: &Commands,
) -> Result<(), HarnessError> {
    let super::Finished { spec, target, outcome, history, ledger, context, known } = run;
    let wrong = |path: &Path, cause| HarnessError::ReportUnwritten { path: path.to_owned(), cause };
    std::fs::create_dir_all(folder).map_err(|why| wrong(folder, why))?;
    let file = |name: &str, fill: &dyn Fn(&mut BufWriter<File>) -> io::Result<()>| {
        let path = folder.join(name);
        let write = || {
            let mut out = BufWriter::new(File::create(&path)?);
            fill(&mut out)?;
            out.flush()
        };
        write().map_err(|why| wrong(&path, why))
    };
    file("plan.json", &|out| out.write_all(spec.plan().print_with(&verdict.build).as_bytes()))?;
    file("history.ndjson", &|out| match context {
        Some(context) => context.write(history, out).map(drop),
        None => history.write_to(out).map(drop),
    })?;
    file("trace.ndjson", &|out| mettle_observe::bulk::write_trace(&outcome.trace, out))?;
    file("verdict.json", &|out| out.write_all(verdict.print().as_bytes()))?;
    match target.manifest(ledger.model()) {
        Some(manifest) => {
            file(Manifest::FILE, &|out| Ok(serde_json::to_writer_pretty(out, &manifest)?))?;
        }
        // An earlier report in this directory may have one.
        None => drop(std::fs::remove_file(folder.join(Manifest::FILE))),
    }
    match known {
        Some(list) => file(known::FILE, &|out| out.write_all(list.text().as_bytes()))?,
        None => drop(std::fs::remove_file(folder.join(known::FILE))),
    }
    file("log.txt", &|out| out.write_all(outcome.timeline.log.as_bytes()))?;
    let successes = history
        .records
        .iter()
        .filter(|it| it.outcome == history::Outcome::Ok)
        .filter_map(|it| it.return_ns);
    let routine_until_ns = outcome.timeline.routine_until_ns(successes.min());
    let output =
        excerpt::select(&outcome.timeline.log, verdict, routine_until_ns, &Shapes::default());
    let excerpt = Excerpt { output, details: Vec::new() };
    excerpt.write(folder).map_err(|why| wrong(folder, why))?;
    FailureRate::forget(folder);
    let transcript = Transcript::of(ledger.model());
    let mut timeline = Timeline { placed, end_ns: super::end_ns(run), ..timeline(outcome) };
    timeline.faults.extend(transcript.parts());
    let mut annotations = ledger.model().annotations();
    annotations.extend(transcript.annotations());
    let page = html::page(
        spec.plan(),
        history,
        verdict,
        &timeline,
        commands,
        &html::Details { annotations, excerpt, ..html::Details::default() },
    );
    file("index.html", &|out| out.write_all(page.as_bytes()))
}

/// Returns the timeline for the HTML page, with a member's panic added as an exit.
fn timeline(outcome: &Outcome) -> Timeline {
    let mut timeline = outcome.timeline.clone();
    timeline.stops.extend(outcome.panic.as_ref().and_then(|panic| {
        let reason = format!("panic at {}: {}", panic.location, panic.message);
        let (member, at_ns) = (panic.member?.into(), panic.at_ns);
        Some(Stop { member, at_ns, back_ns: None, reason, last: true, explained: false })
    }));
    timeline
}
