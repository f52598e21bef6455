//! Renders what `cargo ci nightly` adds to the page of a night: coverage gaps, canaries and the other parts.

use std::fmt::Write as _;

use mettle_checker::display::xml as escaped;
use mettle_reports::sweep::page::{self, list};

use super::record::{NightlyRun, Outcome, Part};
use crate::mutants::Score;

pub(super) fn sections(nightly: &NightlyRun) -> String {
    let sections = [
        sampled(nightly),
        page::coverage_sections(&nightly.night.coverage),
        unreached(nightly),
        nightly.mutants.as_ref().map(mutants).unwrap_or_default(),
        canaries(nightly),
        parts(nightly),
    ];
    sections.concat()
}

/// Returns the lines for the page's header.
pub(super) fn problems(nightly: &NightlyRun) -> Vec<String> {
    let missed = nightly.canaries.iter().filter(|canary| !canary.caught);
    let missed = missed.map(|canary| format!("Missed: the canary {}", canary.bug));
    let failed = nightly.failed_parts().map(|part| format!("Failed: {}", part.name));
    nightly.incomplete_reason().into_iter().chain(missed).chain(failed).collect()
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
        "<section><h2>Canaries <span class=\"quiet\">bugs that must be caught</span></h2>\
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
    let unreached = &nightly.unreached;
    let lists = [
        ("Faults without any effect", &unreached.faults_without_effect),
        ("Faults that never fired", &unreached.faults),
        ("Probes never reached", &unreached.probes),
        ("Limits never reached", &unreached.limits),
        ("gRPC methods never called", &unreached.methods),
        ("History checks never exercised", &unreached.guarantees),
        ("Run-time checks never exercised", &unreached.rules),
        ("Responses that no client received", &unreached.answers),
    ];
    let lists: String = lists.into_iter().map(|(title, names)| list(title, names)).collect();
    let gap =
        |gap: &String| format!("<p class=\"bad\">Insufficient coverage: {}.</p>", escaped(gap));
    let gaps = nightly.gaps().iter().map(gap).collect::<String>();
    format!("<section><h2>Not covered by this run</h2>{gaps}{lists}</section>\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nightly::record::Canary;

    #[test]
    fn a_page_names_missed_canaries_failed_parts_and_mutants() {
        let mut nightly = NightlyRun::default();
        nightly.canaries.push(Canary { bug: "R2".into(), ..Canary::default() });
        let name = "real processes".into();
        nightly.processes = Part { name, outcome: Outcome::Fail, ..Part::default() };
        let score = serde_json::json!({ "tested": 4, "caught": 3, "harmful": ["a < b"] });
        nightly.mutants = Some(serde_json::from_value(score).unwrap());
        assert_eq!(problems(&nightly), ["Missed: the canary R2", "Failed: real processes"]);
        let html = sections(&nightly);
        assert!(html.contains("MISSED") && html.contains("harmful: 1</summary><ul><li>a &lt; b"));
    }
}
