//! Runs ruff and mypy on the Python files.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::tidy;
use crate::tools::{directory, pip_install, succeeds};

/// Files exempt from these checks. Do not add to this list.
const UNCHECKED: [&str; 4] = [
    "ci/clients/kubernetes/story.py",
    "ci/clients/story.py",
    "ci/suites/fetch.py",
    "ci/suites/run.py",
];

const TOOLS: [&str; 2] = ["ruff==0.14.*", "mypy==1.18.*"];

/// Runs ruff on every file, and mypy on the files that are not tests.
#[allow(clippy::print_stderr, reason = "command-line output")]
pub(crate) fn lint(root: &Path) -> bool {
    let mut files = tidy::files(root, "py");
    files.retain(|file| !UNCHECKED.iter().any(|old| file == Path::new(old)));
    anstream::eprintln!("ci: ruff and mypy: {} files", files.len());
    if files.is_empty() {
        return true;
    }
    let tools = directory(root, "python");
    let tool = |args: &[&str], files: &[PathBuf]| {
        let mut tool = Command::new(tools.join("bin").join(args[0]));
        tool.current_dir(root).env("PYTHONPATH", &tools).args(&args[1..]).args(files);
        files.is_empty() || succeeds(&mut tool)
    };
    let sources: Vec<PathBuf> = files.iter().filter(|file| !is_test(file)).cloned().collect();
    pip_install(&tools, &TOOLS)
        && tool(&["ruff", "check", "--no-cache"], &files)
        && tool(&["ruff", "format", "--check", "--no-cache"], &files)
        && tool(&["mypy", "--strict", "--cache-dir=/dev/null"], &sources)
}

fn is_test(file: &Path) -> bool {
    file.iter().any(|part| part == "tests" || part.to_string_lossy().starts_with("test_"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn test_files_are_recognised() {
        assert!(is_test(Path::new("ci/tests/a.py")) && is_test(Path::new("ci/test_a.py")));
        assert!(!is_test(Path::new("ci/latest_a.py")));
    }
}
