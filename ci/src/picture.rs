//! `cargo ci picture`: regenerates the README's picture from the report of a shrunk run of etcd.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::cargo::cargo;
use crate::tools;

const PICTURE: &str = "docs/report.png";
/// The README's example, which needs Debian 12's etcd.
const COMMANDS: [&str; 2] = [
    "--quiet sim run etcd/watchers --server /usr/bin/etcd --seed 2 --report-dir target/picture/report",
    "--quiet sim shrink target/picture/report --check watch.resumable",
];
const PAGE: &str = "target/picture/report/smallest/index.html";

pub(crate) fn run(root: &Path) -> Result<(), String> {
    let work = root.join("target/picture");
    let _ = std::fs::remove_dir_all(&work);
    std::fs::create_dir_all(&work).map_err(|cause| cause.to_string())?;
    for command in COMMANDS {
        let status = cargo(root).args(command.split(' ')).stdout(Stdio::null()).status();
        if status.as_ref().ok().and_then(std::process::ExitStatus::code) != Some(1) {
            return Err(format!("`cargo {command}` did not find its bug: {status:?}"));
        }
    }
    let mut browser = Command::new("chromium");
    browser.args(["--headless", "--disable-gpu", "--no-first-run", "--hide-scrollbars"]);
    browser.args(["--disable-background-networking", "--disable-component-update"]);
    browser.args(["--disable-sync", "--disable-quic", "--window-size=1366,900"]);
    // Chromium refuses to use its sandbox as root.
    let is_root = std::fs::metadata(&work).is_ok_and(|it| it.uid() == 0);
    browser.args(is_root.then_some("--no-sandbox"));
    browser.arg(format!("--user-data-dir={}", work.join("profile").display()));
    browser.arg(format!("--screenshot={}", root.join(PICTURE).display()));
    browser.arg(format!("file://{}#finding=watch.resumable", root.join(PAGE).display()));
    tools::run(browser.stderr(Stdio::null()))
}
