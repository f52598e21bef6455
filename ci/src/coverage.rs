//! `cargo ci coverage`: measures which lines of the server the portfolio reaches, and lists the worst gaps.
#![allow(clippy::print_stdout, reason = "command-line output")]

mod gaps;
mod page;

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use clap::Args;
use syn::spanned::Spanned as _;
use syn::visit::Visit;

use crate::cargo::target;
use crate::measured::{self, SOURCES};
use crate::tools::llvm;

/// The arguments of `cargo ci coverage`.
#[derive(Args)]
pub(crate) struct CoverageArgs {
    /// The seeds to run
    #[arg(long, value_name = "A..B", default_value = "0..2000")]
    seeds: String,
    /// Scenarios, or directories of scenarios [default: the portfolio]
    #[arg(value_name = "SCENARIO")]
    scenarios: Vec<String>,
}

/// The coverage of one source file.
struct File {
    /// The path under [`SOURCES`].
    path: String,
    text: String,
    /// Whether each executable line was reached, by line number.
    lines: BTreeMap<usize, bool>,
}

/// Runs the sweep and writes the page. A failing run makes the command fail, but the page is still written.
pub(crate) fn run(root: &Path, args: &CoverageArgs) -> Result<(), String> {
    let (profdata, cov) = (llvm(root, "llvm-profdata")?, llvm(root, "llvm-cov")?);
    let program = measured::build(root, "coverage")?.map_err(|it| measured::rendered(&it))?;
    let directory = target(root).join("coverage");
    let (counts, profile) = (directory.join("counts"), directory.join("profile"));
    // The counts of an earlier build do not match this one.
    let _ = std::fs::remove_dir_all(&counts);
    let mut sweep = Command::new(&program);
    sweep.current_dir(root).arg("sweep").args(&args.scenarios).args(["--seeds", &args.seeds]);
    sweep.args(["--keep-going", "--shrink-seconds", "0"]);
    // With `%4m`, the runs add their counts to four shared files.
    let swept = sweep.env("LLVM_PROFILE_FILE", counts.join("%4m.profraw")).status();
    let swept = swept.map_err(|cause| format!("cannot start the simulator: {cause}"))?;
    output(Command::new(profdata).args(["merge", "-sparse", "-o"]).args([&profile, &counts]))?;
    let mut export = Command::new(cov);
    export.args(["export", "--format=lcov", "--skip-functions", "--instr-profile"]);
    let files = read(root, &output(export.args([&profile, &program]))?)?;
    let subject = if args.scenarios.is_empty() {
        "the portfolio".to_owned()
    } else {
        args.scenarios.join(", ")
    };
    let title = format!("{subject} with seeds {}", args.seeds);
    let path = directory.join("index.html");
    std::fs::write(&path, page::html(&title, &files))
        .map_err(|cause| format!("cannot write {}: {cause}", path.display()))?;
    anstream::println!(
        "\n{}\n{}\npage: {}",
        page::table(&files),
        gaps::table(&files),
        path.display()
    );
    swept.success().then_some(()).ok_or_else(|| "the sweep did not pass".to_owned())
}

fn output(command: &mut Command) -> Result<String, String> {
    let output = command.output().map_err(|cause| format!("cannot start {command:?}: {cause}"))?;
    if !output.status.success() {
        return Err(format!("{command:?} failed: {}", String::from_utf8_lossy(&output.stderr)));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Reads the server's files from an LCOV export.
fn read(root: &Path, lcov: &str) -> Result<Vec<File>, String> {
    let mut files = Vec::new();
    for record in lcov.split("end_of_record") {
        let name = record.lines().find_map(|line| line.strip_prefix("SF:"));
        let within = |source| Some((source, name?.rsplit_once(&format!("{source}/"))?.1));
        let Some((source, path)) = SOURCES.into_iter().find_map(within) else { continue };
        let text = std::fs::read_to_string(root.join(source).join(path))
            .map_err(|cause| format!("cannot read {path}: {cause}"))?;
        files.push(File { path: path.to_owned(), lines: lines(record, &text), text });
    }
    Ok(files)
}

/// Returns the executable lines of an LCOV record, without those of planted bugs, which no clean run can reach.
fn lines(record: &str, text: &str) -> BTreeMap<usize, bool> {
    let line = |line: &str| {
        let (number, count) = line.strip_prefix("DA:")?.split_once(',')?;
        Some((number.parse().ok()?, count != "0"))
    };
    let mut planted = Planted(Vec::new());
    if let Ok(file) = syn::parse_file(text) {
        planted.visit_file(&file);
    }
    let is_planted = |number: &usize| planted.0.iter().any(|lines| lines.contains(number));
    record.lines().filter_map(line).filter(|(number, _)| !is_planted(number)).collect()
}

/// The line ranges of the `if planted!(…) { … }` blocks in a file.
struct Planted(Vec<std::ops::RangeInclusive<usize>>);

impl Visit<'_> for Planted {
    fn visit_expr_if(&mut self, it: &syn::ExprIf) {
        if it.cond.span().source_text().is_some_and(|text| text.starts_with("planted!")) {
            self.0.push(it.if_token.span.start().line..=it.then_branch.span().end().line);
        }
        syn::visit::visit_expr_if(self, it);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_of_a_planted_bug_are_not_counted() {
        let text = "fn f() {\n    if planted!(\"a\") {\n        return;\n    }\n    g();\n}\n";
        let record = "SF:server/src/a.rs\nDA:1,7\nDA:2,7\nDA:3,0\nDA:4,7\nDA:5,0\nLF:5\n";
        assert_eq!(lines(record, text), [(1, true), (5, false)].into());
    }
}
