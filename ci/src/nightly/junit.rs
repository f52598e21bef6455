//! The JUnit file of a nightly run: a test case for each part, each planted bug and each group of failures.

use mettle_page::junit::{self, Case, Problem, Status, Suite};
use mettle_reports::sweep::groups;

use super::record::{NightlyRun, Outcome, Part};

pub(super) fn text(nightly: &NightlyRun) -> String {
    let mut cases = Vec::new();
    let mut add = |class: &str, name, status| {
        cases.push(Case { class: class.to_owned(), name, seconds: None, status });
    };
    let failure = |text| Status::Failure(Problem { kind: "nightly".to_owned(), text });
    if let Some(why) = nightly.incomplete_reason() {
        add("nightly", "completes".to_owned(), failure(why));
    }
    let gaps = nightly.gaps();
    if !gaps.is_empty() {
        add("sweep", "fresh seeds".to_owned(), failure(gaps.join("\n")));
    } else if nightly.night.groups.is_empty() {
        add("sweep", "fresh seeds".to_owned(), Status::Pass);
    }
    for group in groups(&nightly.night.groups) {
        let first = &group.messages[0];
        let text = format!("{} × {}\n{}", group.count, first.reason, first.repro);
        add("sweep", group.title, failure(text));
    }
    for canary in &nightly.canaries {
        let why = canary.complaint.as_deref().unwrap_or("not caught");
        let status =
            if canary.caught { Status::Pass } else { failure(format!("{why}\n{}", canary.repro)) };
        add("planted bugs", format!("{}: {}", canary.bug, canary.wrong), status);
    }
    let plans = nightly.plans.iter().map(|part| ("saved plans", part));
    let slow_tier = nightly.slow_tier.iter().map(|part| ("cargo ci all", part));
    for (class, Part { name, outcome, note, repro }) in
        plans.chain([("processes", &nightly.processes)]).chain(slow_tier)
    {
        let status = match outcome {
            Outcome::Pass => Status::Pass,
            Outcome::Fail => failure(format!("{note}\n{repro}")),
            Outcome::Skipped => Status::Skipped,
        };
        add(class, name.clone(), status);
    }
    let name = format!("nightly {}", nightly.night.date);
    junit::document(
        &name,
        nightly.night.commit.as_deref().unwrap_or("unknown commit"),
        &[Suite { name: name.clone(), cases }],
        &|_| None,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nightly::record::Canary;

    #[test]
    fn a_missed_canary_is_a_failure() {
        let canary = Canary { bug: "R2".into(), wrong: "a < b".into(), ..Canary::default() };
        let mut nightly = NightlyRun { canaries: vec![canary], ..NightlyRun::default() };
        nightly.night.sweep.pass = 1;
        let text = text(&nightly);
        assert!(text.contains("tests=\"3\" failures=\"1\""), "{text}");
        assert!(
            text.contains("name=\"R2: a &lt; b\">\n      <failure") && text.contains(">not caught"),
            "{text}"
        );
        assert!(text.contains("<skipped/>"), "{text}");
    }
}
