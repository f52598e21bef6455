//! Per-file rules: limit the size, require a module doc and `biased;` in `select!`, and reject tests that never run.

use super::{Finding, Source};

/// The maximum number of lines in a file, not counting its tests. Aim for 100-250.
const LINES_MAX: usize = 500;

/// The attribute that marks a slow test.
const SLOW: &str = "#[ignore = \"slow: `cargo ci all` runs it\"]";

/// The test targets that use `mettle-testing` in place of libtest.
const OWN_HARNESS: [&str; 7] = [
    "server/tests/it/",
    "checker/cli/tests/",
    "sim/etcd/tests/real/",
    "sim/etcd/tests/sabotages/",
    "sim/etcd/tests/scenarios/",
    "sim/linux/ptrace/tests/",
    "sim/mettle/cli/tests/traced/",
];

pub(super) fn check(source: &Source) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut find = |line: usize, what: String| {
        findings.push(Finding { place: format!("{}:{line}", source.path), what });
    };
    if !source.text.starts_with("//! ") {
        find(
            1,
            "missing module doc: start with `//! ` and one sentence on what the file is for".into(),
        );
    }
    let lines = source.without_tests().lines().count();
    if lines > LINES_MAX {
        find(lines, format!("split the file: {lines} lines without tests, limit {LINES_MAX}"));
    }
    for (at, line) in source.text.lines().enumerate() {
        let line = line.trim_start();
        if line.starts_with("#[ignore") && line != SLOW {
            find(at + 1, format!("only slow tests may be ignored: write {SLOW}"));
        }
        let has_own_harness = OWN_HARNESS.iter().any(|target| source.path.starts_with(target));
        if has_own_harness && (line.starts_with("#[tokio::test") || line.starts_with("#[ignore")) {
            let remedy = "write #[test] above #[tokio::main], or #[test(slow)]";
            find(at + 1, format!("mettle-testing does not see this attribute: {remedy}"));
        }
    }
    for (number, line) in unbiased_selects(&source.text) {
        find(number, format!("`{line}` polls in random order: start it with `biased;`"));
    }
    findings
}

/// Returns the line number and text of each `select!` that does not start with `biased;`.
fn unbiased_selects(text: &str) -> Vec<(usize, String)> {
    let lines: Vec<&str> = text.lines().collect();
    let mut found = Vec::new();
    for (at, line) in lines.iter().enumerate() {
        let code = line.split("//").next().unwrap_or_default();
        let Some(start) = code.find("select! {") else { continue };
        if code[..start].ends_with('"') || code[..start].ends_with('`') {
            continue;
        }
        let rest = code[start + "select! {".len()..].trim();
        let next = if rest.is_empty() { lines.get(at + 1).map_or("", |l| l.trim()) } else { rest };
        if !next.starts_with("biased;") {
            found.push((at + 1, line.trim().to_string()));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn places(path: &str, text: &str) -> Vec<String> {
        let source = Source { path: path.into(), text: text.into() };
        check(&source).into_iter().map(|finding| finding.to_string()).collect()
    }

    #[test]
    fn a_file_without_a_module_doc_is_found() {
        assert_eq!(places("a.rs", "fn main() {}\n").len(), 1);
        assert!(places("a.rs", "//! A module.\nfn main() {}\n").is_empty());
    }

    #[test]
    fn a_select_that_is_not_biased_is_found() {
        let fair = "//! A module.\ntokio::select! {\n    biased;\n    x = y => {}\n}\n";
        assert!(places("a.rs", fair).is_empty());
        let unfair = fair.replace("    biased;\n", "");
        assert_eq!(places("a.rs", &unfair).len(), 1);
    }

    #[test]
    fn an_ignored_test_is_found() {
        let run = "//! A module.\n#[test]\nfn f() {}\n";
        assert!(places("a.rs", run).is_empty());
        let ignored = run.replace("#[test]", "#[test]\n#[ignore = \"long\"]");
        assert_eq!(places("a.rs", &ignored).len(), 1);
        let slow = run.replace("#[test]", &format!("#[test]\n{SLOW}"));
        assert!(places("a.rs", &slow).is_empty());
        let dropped = run.replace("#[test]", "#[tokio::test]");
        assert!(places("server/src/a.rs", &dropped).is_empty());
        assert_eq!(places("server/tests/it/a.rs", &dropped).len(), 1);
    }

    #[test]
    fn a_long_file_is_found_and_its_tests_do_not_count() {
        let long = format!("//! A module.\n{}", "fn f() {}\n".repeat(LINES_MAX));
        assert_eq!(places("a.rs", &long).len(), 1);
        let tests = format!("//! A module.\n\n#[cfg(test)]\nmod tests {{\n{}", "\n".repeat(700));
        assert!(places("a.rs", &tests).is_empty());
    }
}
