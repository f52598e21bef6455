//! Runs the console examples of the manual in a shell, and compares their exit codes and output with the page.
//!
//! Each page gets one bash session in an empty directory. Commands that begin with `cargo` are left to other tests:
//! `sim/etcd/tests/scenarios` runs those of `cargo sim`, and a unit test parses those of `cargo ci`.

use std::fmt::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::{env, fs, io};

use mettle_testing::transcript::{self, Example};

use super::Page;
use crate::cargo;

/// Time limit for one page, in seconds.
const TIMEOUT: &str = "180";

/// Minimum number of commands in the manual. Finding fewer means that it was parsed incorrectly.
const MIN_COMMANDS: usize = 10;

/// What must be as the page says.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Compare {
    ExitCodes,
    Output,
}

/// Runs every page with the debug binaries of `root`.
pub(super) fn run(root: &Path, pages: &[Page], compare: Compare) -> io::Result<()> {
    let (target, mut count) = (cargo::target(root), 0);
    for Page { path, text } in pages {
        let scratch = target.join("manual").join(path.file_stem().unwrap_or_default());
        count += run_page(text, &scratch, &target.join("debug"), compare)
            .map_err(|error| io::Error::other(format!("{}: {error}", path.display())))?;
    }
    match count {
        MIN_COMMANDS.. => Ok(()),
        _ => Err(io::Error::other(format!("the manual has only {count} commands"))),
    }
}

/// Runs the examples of `page` in `scratch/work`, with `binaries` first on the path. Keeps `scratch` on failure.
fn run_page(page: &str, scratch: &Path, binaries: &Path, compare: Compare) -> io::Result<usize> {
    let mut examples = transcript::examples(page);
    examples.retain(|example| !example.command.starts_with("cargo "));
    let work = scratch.join("work");
    let _ = fs::remove_dir_all(scratch);
    fs::create_dir_all(&work)?;
    for (name, contents) in transcript::files(page) {
        fs::write(work.join(name), contents)?;
    }
    fs::write(scratch.join("session.sh"), script(&examples))?;
    let path = format!("{}:{}", binaries.display(), env::var("PATH").unwrap_or_default());
    let mut shell = Command::new("timeout");
    shell.args([TIMEOUT, "bash", "../session.sh"]).current_dir(&work).stdin(Stdio::null());
    shell.env("PATH", path).env("SCRATCH", scratch).status()?;
    for (number, example) in examples.iter().enumerate() {
        let read = |suffix| fs::read_to_string(scratch.join(format!("{number}.{suffix}")));
        let output = read("out").unwrap_or_default();
        let code = read("code").ok().and_then(|code| code.trim().parse::<i32>().ok());
        let problem = match (code, example.difference_from(&output)) {
            (None, _) => format!("did not finish within {TIMEOUT} s"),
            (Some(code), _) if code != example.exit_code() => format!("exited with {code}"),
            (_, Some(difference)) if compare == Compare::Output => difference,
            _ => continue,
        };
        return Err(io::Error::other(format!("`{}` {problem}:\n{output}", example.command)));
    }
    fs::remove_dir_all(scratch)?;
    Ok(examples.len())
}

/// Returns a script that stores each command's output and exit code, and stops its background jobs when it ends.
fn script(examples: &[Example<'_>]) -> String {
    let mut script = "trap 'kill $(jobs -p) 2>/dev/null; wait' EXIT\n".to_owned();
    for (number, Example { command, .. }) in examples.iter().enumerate() {
        let file = format!("\"$SCRATCH\"/{number}");
        let _ = writeln!(script, "{{ {command}\n}} >{file}.out 2>&1; echo $? >{file}.code");
    }
    script
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_exit_code_or_quote_fails_the_page() {
        let guard = tempfile::tempdir().unwrap();
        let scratch = guard.path().join("scratch");
        let run = |lines: &str| {
            let page = format!("```text title=\"a\"\nhello\n```\n```console\n{lines}\n```\n");
            run_page(&page, &scratch, &scratch, Compare::Output).map_err(|error| error.to_string())
        };
        assert_eq!(run("$ false"), Err("`false` exited with 1:\n".to_owned()));
        assert_eq!(run("$ cat a\nbye"), Err("`cat a` does not print `bye`:\nhello\n".to_owned()));
        assert_eq!(run("$ sleep 100 &\n$ F=a\n$ cat $F\nhello\n$ false # exits 1"), Ok(4));
    }
}
