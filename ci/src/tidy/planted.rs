//! Checks the server's `planted!` sites against `planted.toml`.
//!
//! Each site must name a known bug and be a statement of its own, and each bug must have a site.

use std::collections::BTreeSet;

use mettle_scenarios::planted::Bug;

use super::{Finding, Source};

const TABLE: &str = "scenarios/src/planted.toml";

pub(super) fn check(sources: &[Source]) -> Vec<Finding> {
    against(sources, &Bug::all().map(Bug::label).collect())
}

fn against(sources: &[Source], bugs: &BTreeSet<&str>) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut unplanted = bugs.clone();
    for Source { path, text } in sources.iter().filter(|it| {
        ["server/src/", "server/core/src/", "server/client/src/"]
            .iter()
            .any(|dir| it.path.starts_with(dir))
    }) {
        for (at, _) in text.match_indices("planted!(") {
            let (before, site) = text.split_at(at);
            let place = format!("{path}:{}", before.lines().count());
            let mut find = |what| findings.push(Finding { place: place.clone(), what });
            if before.lines().last().is_some_and(|line| line.contains("//")) {
                continue;
            }
            if !is_statement(before, site) {
                find(
                    "write `if planted!(…) { … }` or `let x = if planted!(…) { … } else { x };`"
                        .into(),
                );
            }
            for name in site.split(')').next().unwrap_or_default().split('"').skip(1).step_by(2) {
                unplanted.remove(name);
                if !bugs.contains(name) {
                    find(format!("{name} is not a label in {TABLE}"));
                }
            }
        }
    }
    let missing =
        |name| Finding { place: TABLE.into(), what: format!("{name} has no planted! site") };
    findings.extend(unplanted.into_iter().map(missing));
    findings
}

/// Returns whether the site is a statement that can be deleted without touching correct code.
fn is_statement(before: &str, site: &str) -> bool {
    let Some(before) = before.strip_suffix("if ") else { return false };
    let mut depth = 0;
    let end = site.find(|c| {
        depth += i32::from(c == '{') - i32::from(c == '}');
        c == '}' && depth == 0
    });
    let after = site[end.map_or(0, |end| end + 1)..].trim_start();
    let Some(left) = before.trim_end().strip_suffix('=') else {
        return before.lines().last().is_none_or(|line| line.trim().is_empty())
            && !after.starts_with("else");
    };
    let variable = left.rsplit("let ").next().unwrap_or_default().trim().trim_start_matches("mut ");
    let otherwise = after.strip_prefix("else {").and_then(|rest| rest.split_once("};"));
    otherwise.is_some_and(|(value, _)| value.trim() == variable)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str) -> Vec<String> {
        let sources = [Source { path: "server/src/a.rs".into(), text: text.to_owned() }];
        against(&sources, &["a"].into()).into_iter().map(|finding| finding.what).collect()
    }

    #[test]
    fn sites_and_labels_must_match() {
        assert_eq!(
            found(r#"if planted!("b") {}"#),
            [format!("b is not a label in {TABLE}"), "a has no planted! site".into()]
        );
    }

    #[test]
    fn a_site_is_a_statement_of_its_own() {
        for site in [
            r#"if planted!("a") && x { return; }"#,
            r#"let x = if planted!("a") { 0 } else { x };"#,
        ] {
            assert_eq!(found(site), [""; 0], "{site}");
        }
        for site in [
            r#"if !planted!("a") { sync(); }"#,
            r#"if planted!("a") { one() } else { other() }"#,
            r#"let x = if planted!("a") { 0 } else { y };"#,
            r#"f(if planted!("a") { 0 } else { x });"#,
        ] {
            assert_eq!(found(site).len(), 1, "{site}");
        }
    }
}
