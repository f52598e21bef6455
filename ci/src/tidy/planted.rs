//! Every `planted!` in the server names a bug of `planted.toml`, and every bug there is planted.

use std::collections::BTreeSet;

use mettle_scenarios::planted::Bug;

use super::{Finding, Source};

const TABLE: &str = "scenarios/src/planted.toml";

pub(super) fn check(sources: &[Source]) -> Vec<Finding> {
    against(sources, &Bug::all().map(Bug::name).collect())
}

fn against(sources: &[Source], bugs: &BTreeSet<&str>) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut unplanted = bugs.clone();
    for source in sources.iter().filter(|source| source.path.starts_with("server/src/")) {
        let sites = source.text.split("planted!(").skip(1).filter_map(|it| it.split(')').next());
        for name in sites.flat_map(|names| names.split('"').skip(1).step_by(2)) {
            unplanted.remove(name);
            if !bugs.contains(name) {
                let what = format!("planted!(\"{name}\") has no entry in {TABLE}");
                findings.push(Finding { place: source.path.clone(), what });
            }
        }
    }
    let missing =
        |name| Finding { place: TABLE.into(), what: format!("{name} is planted nowhere") };
    findings.extend(unplanted.into_iter().map(missing));
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sites_and_entries_must_match() {
        let text = r#"if planted!("R1", "R3") {}"#.to_owned();
        let sources = [Source { path: "server/src/a.rs".into(), text }];
        let found = against(&sources, &["R1", "R2"].into());
        let found: Vec<&str> = found.iter().map(|finding| &finding.what[..14]).collect();
        assert_eq!(found, [r#"planted!("R3")"#, "R2 is planted "]);
    }
}
