//! Checks that relative links and quoted source paths in Markdown files refer to files and headings that exist.

use std::path::Path;

use super::{Finding, files};

/// Text in backticks that starts with one of these prefixes is treated as a path from the repository root.
const DIRECTORIES: [&str; 8] =
    ["server/", "sim/", "checker/", "reports/", "ci/", "docs/", "examples/", "scenarios/src/"];

pub(super) fn check(root: &Path) -> Vec<Finding> {
    let mut findings = Vec::new();
    for page in files(root, "md") {
        let text = std::fs::read_to_string(root.join(&page)).unwrap_or_default();
        let mut find = |what| findings.push(Finding { place: page.display().to_string(), what });
        let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://")) {
            let (file, heading) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() {
                root.join(&page)
            } else {
                root.join(&page).with_file_name(file)
            };
            let has_heading = || {
                std::fs::read_to_string(&target)
                    .is_ok_and(|text| anchors(&text).any(|it| it == heading))
            };
            if !target.exists() || !heading.is_empty() && !has_heading() {
                find(format!("the link to {link} is broken"));
            }
        }
        let is_path = |text: &&str| {
            DIRECTORIES.iter().any(|it| text.starts_with(it))
                && !text.contains([' ', '*', '{', ':'])
        };
        for path in
            text.split('`').skip(1).step_by(2).filter(is_path).filter(|it| !root.join(it).exists())
        {
            find(format!("{path} does not exist"));
        }
    }
    findings
}

/// Returns the anchors that GitHub generates for the headings of a page.
fn anchors(page: &str) -> impl Iterator<Item = String> {
    page.lines().filter(|line| line.starts_with('#')).map(|line| {
        let title = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        title.replace(|c: char| !c.is_alphanumeric() && !"-_".contains(c), "")
    })
}

#[test]
fn an_anchor_is_the_heading_without_punctuation() {
    let page = "# Parts of `cargo ci all`\ntext\n## [traffic.key_space]";
    assert_eq!(anchors(page).collect::<Vec<_>>(), ["parts-of-cargo-ci-all", "traffickey_space"]);
}
