//! Renders line coverage by module, as a terminal table and as a self-contained HTML page.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use mettle_checker::display::xml as escaped;

use super::File;
use crate::measured::core_module;

/// Groups the files by module. The core modules come first.
fn modules(files: &[File]) -> Vec<(&str, Vec<&File>)> {
    let mut modules: BTreeMap<(bool, &str), Vec<&File>> = BTreeMap::new();
    for file in files {
        let top = file.path.split(['/', '.']).next().unwrap_or_default();
        let module = core_module(&file.path).map_or((true, top), |name| (false, name));
        modules.entry(module).or_default().push(file);
    }
    modules.into_iter().map(|((_, name), files)| (name, files)).collect()
}

/// Returns the percentage of lines reached, the number missed, and the number of all lines.
fn share(files: &[&File]) -> (f64, usize, usize) {
    let lines = || files.iter().flat_map(|file| file.lines.values());
    let (all, missed) = (lines().count(), lines().filter(|is_reached| !**is_reached).count());
    (100.0 * (all - missed) as f64 / all.max(1) as f64, missed, all)
}

fn core(files: &[File]) -> Vec<&File> {
    files.iter().filter(|file| core_module(&file.path).is_some()).collect()
}

pub(super) fn table(files: &[File]) -> String {
    let mut text = format!("{:<14} {:>8} {:>7} {:>7}\n", "module", "reached", "missed", "lines");
    for (name, files) in modules(files).into_iter().chain([("core modules", core(files))]) {
        let (percent, missed, all) = share(&files);
        let _ = writeln!(text, "{name:<14} {percent:>6.1} % {missed:>7} {all:>7}");
    }
    text
}

pub(super) fn html(title: &str, files: &[File]) -> String {
    let mut sections = String::new();
    for (name, mut files) in modules(files) {
        let (percent, missed, all) = share(&files);
        files.retain(|file| share(&[file]).1 > 0);
        files.sort_by_key(|file| std::cmp::Reverse(share(&[file]).1));
        let _ = writeln!(
            sections,
            "<section><details><summary><meter max=\"100\" value=\"{percent:.0}\"></meter> \
             <b>{}</b> {percent:.1} % <span class=\"quiet\">{missed} of {all} lines missed</span>\
             </summary>{}</details></section>",
            escaped(name),
            files.into_iter().map(missed_lines).collect::<String>(),
        );
    }
    let subtitle = format!(
        "The share of the core modules' lines that were reached by {title}. Those modules come first. Open a module \
         to see the missed lines, in red. Planted bugs, and code outside the simulated build, are not counted."
    );
    let percent = format!("{:.1} %", share(&core(files)).0);
    mettle_reports::sweep::page::document(&percent, "Server coverage", &subtitle, &[], &sections)
}

/// Renders a file's missed lines, each run with two lines of context before it.
fn missed_lines(file: &File) -> String {
    let is_missed = |number: usize| file.lines.get(&number) == Some(&false);
    let (mut code, mut last) = (String::new(), 0);
    for (number, line) in (1..).zip(file.text.lines()) {
        if (number..=number + 2).any(is_missed) {
            let gap = if last > 0 && last + 1 < number { "\n" } else { "" };
            let class = if is_missed(number) { "bad" } else { "quiet" };
            let _ =
                writeln!(code, "{gap}<span class=\"{class}\">{number:>4} {}</span>", escaped(line));
            last = number;
        }
    }
    let (_, missed, all) = share(&[file]);
    format!(
        "<details><summary><code>{}</code> <span class=\"quiet\">{missed} of {all} lines missed\
         </span></summary><pre><code>{code}</code></pre></details>",
        escaped(&file.path),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modules_are_summed_and_missed_lines_stay_text() {
        let file = |path: &str, lines: &[(usize, bool)]| File {
            path: path.to_owned(),
            text: "a\nif a < b {\nc\n".to_owned(),
            lines: lines.iter().copied().collect(),
        };
        let files = [
            file("api/kv.rs", &[(1, false)]),
            file("wal/a.rs", &[(1, true), (2, false)]),
            file("wal/b.rs", &[(1, true), (3, true)]),
        ];
        expect_test::expect![[r"
            module          reached  missed   lines
            wal              75.0 %       1       4
            api               0.0 %       1       1
            core modules     75.0 %       1       4
        "]]
        .assert_eq(&table(&files));
        let page = html("swarm", &files);
        assert!(page.contains("<span class=\"bad\">   2 if a &lt; b {</span>"), "{page}");
        assert!(!page.contains("wal/b.rs"), "a file without missed lines is not listed");
    }
}
