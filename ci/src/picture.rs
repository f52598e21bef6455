//! `cargo ci picture`: regenerates the README's picture, from the run that the README shows above it.

use std::fmt::Write as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::{fs, io};

use mettle_testing::transcript::{Example, examples};

use crate::cargo::{cargo, target};
use crate::tools;

const PICTURE: &str = "docs/report.png";
/// The hash of the picture, and what the commands printed when it was taken.
const RECORD: &str = "ci/src/picture.txt";

/// Returns the commands in the README's section that has the picture.
fn commands(readme: &str) -> Vec<Example<'_>> {
    examples(readme.split("\n## ").find(|it| it.contains(PICTURE)).unwrap_or_default())
}

pub(crate) fn run(root: &Path) -> Result<(), String> {
    take(root).map_err(|error| format!("cannot take the picture: {error}"))
}

fn take(root: &Path) -> io::Result<()> {
    let readme = fs::read_to_string(root.join("README.md"))?;
    let commands = commands(&readme);
    // The last command names the report of the shrunk run.
    let smallest = commands.last().and_then(|it| it.command.split(' ').next_back());
    let smallest = root.join(smallest.ok_or(io::Error::other("the README has no commands"))?);
    let _ = fs::remove_dir_all(&smallest);
    let mut record = "```console\n".to_owned();
    for Example { command, .. } in &commands {
        let output = cargo(root).args(command.split(' ').skip(1)).output()?;
        if output.status.code() != Some(1) {
            return Err(io::Error::other(format!("`{command}` did not show its bug: {output:?}")));
        }
        let _ = write!(record, "$ {command}\n{}", String::from_utf8_lossy(&output.stdout));
    }
    screenshot(root, &smallest.join("index.html"))?;
    let hash = mettle_sweep::digest(&fs::read(root.join(PICTURE))?);
    fs::write(root.join(RECORD), format!("{hash}\n{record}```\n"))
}

fn screenshot(root: &Path, page: &Path) -> io::Result<()> {
    let mut browser = Command::new("chromium");
    browser.args(["--headless", "--disable-gpu", "--no-first-run", "--hide-scrollbars"]);
    browser.args(["--disable-background-networking", "--disable-component-update"]);
    browser.args(["--disable-sync", "--disable-quic", "--window-size=1366,900"]);
    // Chromium refuses to use its sandbox as root.
    browser.args((fs::metadata(page)?.uid() == 0).then_some("--no-sandbox"));
    let profile = tempfile::tempdir_in(target(root))?;
    browser.arg(format!("--user-data-dir={}", profile.path().display()));
    browser.arg(format!("--screenshot={}", root.join(PICTURE).display()));
    browser.arg(format!("file://{}", page.display()));
    tools::run(browser.stderr(Stdio::null())).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Unlike the other tests of the manual, this one also compares the numbers.
    #[test]
    fn the_picture_is_of_the_run_that_the_readme_shows() {
        let root = crate::workspace_root();
        let [readme, record] =
            ["README.md", RECORD].map(|it| fs::read_to_string(root.join(it)).unwrap());
        let hash = mettle_sweep::digest(&fs::read(root.join(PICTURE)).unwrap());
        assert!(record.starts_with(&hash), "run `cargo ci picture`");
        let (shown, taken) = (commands(&readme), examples(&record));
        assert!(!shown.is_empty() && shown.len() == taken.len());
        for (shown, taken) in shown.iter().zip(&taken) {
            assert_eq!(shown.command, taken.command);
            for part in shown.quoted.iter().flat_map(|line| line.split('…')).map(str::trim) {
                assert!(taken.quoted.iter().any(|it| it.contains(part)), "{RECORD} lacks `{part}`");
            }
        }
    }
}
