//! Renders a nightly run as a self-contained HTML page: what is new, the trend, coverage gaps and canaries.

use std::fmt::Write as _;
use std::path::Path;

use mettle_checker::display::{count, xml as escaped};
use mettle_reports::sweep::page::{self, list};
use mettle_scenarios::probes;

use super::record::{NightlyRun, Outcome, Part};
use super::sightings;
use super::trend::{TREND_LENGTH, trends};
use crate::mutants::Score;

/// Loads the records of the most recent nightly runs in the directory, oldest first.
pub(super) fn load_recent(directory: &Path) -> Vec<NightlyRun> {
    let files =
        std::fs::read_dir(directory).into_iter().flatten().flatten().map(|file| file.path());
    let files = files.filter(|path| path.extension().is_some_and(|ending| ending == "json"));
    let read = |path| serde_json::from_str::<NightlyRun>(&std::fs::read_to_string(path).ok()?).ok();
    let mut nightlies: Vec<NightlyRun> = files.filter_map(read).collect();
    nightlies.sort_by(|a, b| a.date.cmp(&b.date));
    nightlies.split_off(nightlies.len().saturating_sub(TREND_LENGTH))
}

/// Renders the page. The slice holds the runs for the trend charts, including this one.
pub(super) fn text(nightly: &NightlyRun, nightlies: &[NightlyRun]) -> String {
    let NightlyRun { verdict, date, sweep, .. } = nightly;
    let (new, seen) = sightings::groups(nightly);
    let subtitle = format!(
        "{}, and {} seen before. {} runs in {:.0} of {:.0} minutes: {}.",
        count(new.len(), "new failure"),
        seen.len(),
        sweep.runs,
        sweep.seconds / 60.0,
        nightly.seconds / 60.0,
        sweep.rates_text()
    );
    let sections = [
        page::group_section("New failures", new.into_iter()),
        if seen.is_empty() {
            String::new()
        } else {
            page::group_section("Seen before", seen.into_iter())
        },
        page::known_section(&nightly.known),
        sampled(nightly),
        trends(nightlies),
        page::coverage_sections(&nightly.coverage),
        unreached(nightly),
        nightly.mutants.as_ref().map(mutants).unwrap_or_default(),
        canaries(nightly),
        parts(nightly),
        speed(nightly),
    ];
    let missed = nightly.canaries.iter().filter(|canary| !canary.caught);
    let missed = missed.map(|canary| format!("Missed: the planted bug {}", canary.bug));
    let failed = nightly.failed_parts().map(|part| format!("Failed: {}", part.name));
    let problems = nightly.incomplete_reason().into_iter().chain(missed).chain(failed);
    let problems: Vec<_> = problems.chain(nightly.known_exposure.lines()).collect();
    page::document(
        verdict,
        &format!("Nightly run {date}"),
        &subtitle,
        &problems,
        &sections.concat(),
    )
}

fn speed(nightly: &NightlyRun) -> String {
    let sweep = &nightly.sweep;
    let title = nightly.title();
    let (seeds, again) = title.split_once("\n  reproduce: ").unwrap_or((&title, ""));
    format!(
        "<section><h2>Speed</h2><p>{:.0} runs per core-hour, {:.0} simulated seconds per CPU-second, \
         {:.0} MB peak memory, {} acknowledged operations, {} runs repeated with identical results.</p>\
         <p class=\"quiet\">{}. To reproduce it:</p><pre><code>{}</code></pre></section>\n",
        sweep.runs_per_core_hour(),
        sweep.sim_seconds / sweep.core_seconds.max(0.001),
        sweep.peak_mb,
        sweep.ok_operations,
        sweep.repeated,
        escaped(seeds),
        escaped(again),
    )
}

fn sampled(nightly: &NightlyRun) -> String {
    if nightly.sampled.is_empty() {
        return String::new();
    }
    format!(
        "<section><h2>Sampled</h2><p>To leave half of the time for fresh seeds, this run took only {}.</p></section>\n",
        escaped(&nightly.sampled.join(", "))
    )
}

fn mutants(score: &Score) -> String {
    let lists = score.lists().map(|(title, mutants)| list(title, mutants));
    format!(
        "<section><h2>Mutants <span class=\"quiet\">mechanical changes to the server and client</span></h2>\
         <p>{}</p>{}</section>\n",
        score.summary(),
        lists.collect::<String>(),
    )
}

fn canaries(nightly: &NightlyRun) -> String {
    let mut rows = String::new();
    for canary in &nightly.canaries {
        let (class, caught_by) = match &canary.checker {
            Some(checker) if canary.caught => ("good", checker.as_str()),
            _ => ("bad", "MISSED"),
        };
        let complaint = canary.complaint.as_ref().map_or(String::new(), |it| {
            format!("<pre>{}\n{}</pre>", escaped(it), escaped(&canary.repro))
        });
        let _ = write!(
            rows,
            "<tr><td><b>{}</b></td><td>{}<br><code class=\"{class}\">{}</code>{complaint}</td>\
             <td class=\"number\">{}</td></tr>",
            escaped(&canary.bug),
            escaped(&canary.wrong),
            escaped(caught_by),
            canary.seeds,
        );
    }
    format!(
        "<section><h2>Canaries <span class=\"quiet\">planted bugs that must be caught</span></h2>\
         <table><tr><th>bug</th><th>description, and the check that caught it</th>\
         <th class=\"number\">seeds</th></tr>{rows}</table></section>\n"
    )
}

fn parts(nightly: &NightlyRun) -> String {
    let passed = nightly.plans.iter().filter(|part| part.outcome == Outcome::Pass).count();
    let failed = nightly.plans.iter().chain([&nightly.processes]).chain(&nightly.slow_tier);
    let mut text = String::new();
    for Part { name, note, repro, .. } in failed.filter(|part| part.outcome == Outcome::Fail) {
        let (name, note, repro) = (escaped(name), escaped(note), escaped(repro));
        let _ = write!(
            text,
            "<article><b class=\"bad\">{name}</b><pre>{note}\n{repro}</pre></article>"
        );
    }
    let (outcome, note) = (nightly.processes.outcome, &nightly.processes.note);
    let processes = match outcome {
        Outcome::Pass => format!("Real processes pass. {note}"),
        Outcome::Fail => "Real processes fail.".to_owned(),
        Outcome::Skipped => format!("Real processes were skipped: {note}"),
    };
    format!(
        "<section><h2>Saved plans and real processes</h2><p>{passed} of {} saved plans pass.</p>\
         <p>{}</p>{text}</section>\n",
        nightly.plans.len(),
        escaped(&processes),
    )
}

fn unreached(nightly: &NightlyRun) -> String {
    let unreached = &nightly.sweep.unreached;
    let probes = unreached.probes.iter().map(|id| probes::name(id).to_owned()).collect();
    let lists = [
        ("Faults without any effect", &unreached.faults_without_effect),
        ("Faults that never fired", &unreached.faults),
        ("Probes never reached", &probes),
        ("Limits never reached", &unreached.limits),
        ("gRPC methods never called", &unreached.methods),
        ("History checks never exercised", &unreached.guarantees),
        ("Run-time checks never exercised", &unreached.rules),
        ("Responses that no client received", &unreached.answers),
    ];
    let lists: String = lists.into_iter().map(|(title, names)| list(title, names)).collect();
    let gap =
        |gap: &String| format!("<p class=\"bad\">Insufficient coverage: {}.</p>", escaped(gap));
    let gaps = nightly.sweep.gaps().iter().map(gap).collect::<String>();
    format!("<section><h2>Not covered by this run</h2>{gaps}{lists}</section>\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nightly::record::Canary;

    fn nightly(date: &str, verdict: &str) -> NightlyRun {
        NightlyRun { date: date.into(), verdict: verdict.into(), ..NightlyRun::default() }
    }

    #[test]
    fn a_page_has_verdict_trend_failures_and_canaries() {
        let mut today = nightly("2026-12-18", "red");
        let failure = serde_json::json!({
            "verdict": "broken", "checker": "header", "reason": "revision N < N", "count": 3,
            "repro": "cargo sim run x --seed 7",
            "small": mettle_reports::sweep::Shrunk::new(0, 0, true, "reports/x-7-small", ""),
        });
        today.groups.push(serde_json::from_value(failure).unwrap());
        today.canaries.push(Canary { bug: "R2".into(), ..Canary::default() });
        let name = "real processes".into();
        today.processes = Part { name, outcome: Outcome::Fail, ..Part::default() };
        let score = serde_json::json!({ "tested": 4, "caught": 3, "harmful": ["a < b"] });
        today.mutants = Some(serde_json::from_value(score).unwrap());
        let page = text(&today, &[nightly("2026-12-17", "green"), today.clone()]);
        for wanted in [
            "<span class=\"verdict red\">red</span>",
            "over 2 nightly runs",
            "3 × header",
            "1 new failure, and 0 seen before",
            "revision N &lt; N",
            "cargo sim run x --seed 7",
            "<a href=\"reports/x-7-small/index.html\">0 faults, 0 operations",
            "MISSED",
            "Missed: the planted bug R2</p><p class=\"bad\">Failed: real processes</p></div></header>",
            "<b>1</b> <span class=\"quiet\">harmful mutants missed",
            "harmful: 1</summary><ul><li>a &lt; b",
        ] {
            assert!(page.contains(wanted), "{wanted} is not in {page}");
        }
        assert_eq!(page.matches("<rect").count(), 13);
        assert!(!page.contains("http"), "the page must not load external resources");
    }
}
