//! A night as JUnit's XML, which every build server shows.

use std::fmt::Write as _;

use super::record::{Night, Outcome, Part};

/// The file: a test case for each part, each canary and each group of failures.
pub(super) fn text(night: &Night) -> String {
    let mut cases = Vec::new();
    if let Some(why) = night.cut_short() {
        cases.push(("night", "comes to its end".to_owned(), Some(why), false));
    }
    let gaps = night.sweep.gaps();
    let gaps = (!gaps.is_empty()).then(|| gaps.join("\n"));
    if night.groups.is_empty() || gaps.is_some() {
        cases.push(("sweep", "fresh seeds".to_owned(), gaps, false));
    }
    for group in &night.groups {
        let text = format!("{} times, first: {}\n{}", group.count, group.reason, group.repro);
        cases.push(("sweep", format!("{}: {}", group.checker, group.sentence), Some(text), false));
    }
    for canary in &night.canaries {
        let why = canary.complaint.clone().unwrap_or_else(|| "not caught".to_owned());
        let text = (!canary.caught).then(|| format!("{why}\n{}", canary.repro));
        cases.push(("planted bugs", format!("{}: {}", canary.bug, canary.wrong), text, false));
    }
    let parts = night.plans.iter().map(|part| ("kept plans", part));
    let slow_tier = night.slow_tier.iter().map(|part| ("cargo ci all", part));
    for (suite, part) in parts.chain([("processes", &night.processes)]).chain(slow_tier) {
        let Part { name, outcome, note, repro } = part;
        let text = (*outcome == Outcome::Fail).then(|| format!("{note}\n{repro}"));
        cases.push((suite, name.clone(), text, *outcome == Outcome::Skipped));
    }
    let failures = cases.iter().filter(|(_, _, text, _)| text.is_some()).count();
    let mut xml = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
         <testsuite name=\"nightly {}\" tests=\"{}\" failures=\"{failures}\" time=\"{:.0}\">\n",
        night.date,
        cases.len(),
        night.seconds,
    );
    for (suite, name, text, is_skipped) in cases {
        let inner = match text {
            Some(text) => format!("<failure>{}</failure>", escaped(&text)),
            None if is_skipped => "<skipped/>".to_owned(),
            None => String::new(),
        };
        let name = escaped(&name);
        let _ =
            writeln!(xml, "  <testcase classname=\"{suite}\" name=\"{name}\">{inner}</testcase>");
    }
    xml + "</testsuite>\n"
}

/// Text as XML and HTML hold it. Control characters, which XML has no way to write, are left out.
pub(super) fn escaped(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '&' => safe += "&amp;",
            '<' => safe += "&lt;",
            '>' => safe += "&gt;",
            '"' => safe += "&quot;",
            '\n' | '\t' => safe.push(letter),
            _ if letter.is_control() || matches!(letter, '\u{fffe}' | '\u{ffff}') => {}
            _ => safe.push(letter),
        }
    }
    safe
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nightly::record::Canary;

    #[test]
    fn a_missed_canary_is_a_failure() {
        let canary = Canary { bug: "R2".into(), wrong: "a < b".into(), ..Canary::default() };
        let mut night = Night { canaries: vec![canary], ..Night::default() };
        night.sweep.pass = 1;
        let text = text(&night);
        assert!(text.contains("tests=\"3\" failures=\"1\""), "{text}");
        assert!(text.contains("name=\"R2: a &lt; b\"><failure>not caught"), "{text}");
        assert!(text.contains("<skipped/>"), "{text}");
    }

    #[test]
    fn control_characters_are_left_out() {
        assert_eq!(escaped("a\u{0}\u{1b}\"b\"\n"), "a&quot;b&quot;\n");
    }
}
