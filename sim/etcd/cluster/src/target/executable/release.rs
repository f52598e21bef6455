//! Finds out which release of etcd a program is.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::time::Duration;

use mettle_excuses::Release;

/// A program that has not ended after this many polls does not know `--version`.
const POLLS_MAX: u32 = 5000;
const POLL: Duration = Duration::from_millis(2);
const OUTPUT_BYTES_MAX: u64 = 4096;

/// Returns the release that a program prints for `--version`, if it calls itself etcd. Each program is asked once, and
/// that must happen before the simulation starts.
pub(super) fn of(program: &Path) -> Option<Release> {
    static KNOWN: Mutex<BTreeMap<PathBuf, Option<Release>>> = Mutex::new(BTreeMap::new());
    let mut known = KNOWN.lock().expect("no holder panics");
    *known.entry(program.to_owned()).or_insert_with(|| parse(&ask(program)?))
}

#[allow(clippy::disallowed_methods, reason = "it waits for a real process, outside the simulation")]
fn ask(program: &Path) -> Option<String> {
    let mut command = Command::new(program);
    command.arg("--version").env_clear().stdin(Stdio::null()).stderr(Stdio::null());
    let mut child = command.stdout(Stdio::piped()).spawn().ok()?;
    let has_ended = (0..POLLS_MAX).any(|_| {
        std::thread::sleep(POLL);
        !matches!(child.try_wait(), Ok(None))
    });
    if !has_ended {
        drop(child.kill().and_then(|()| child.wait()));
        return None;
    }
    let mut output = String::new();
    child.stdout?.take(OUTPUT_BYTES_MAX).read_to_string(&mut output).ok()?;
    Some(output)
}

fn parse(output: &str) -> Option<Release> {
    Release::parse(output.lines().next()?.strip_prefix("etcd Version: ")?.trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_etcd_has_a_release() {
        assert_eq!(parse("etcd Version: 3.7.0-rc.1\nGit SHA: x\n"), Some(Release(3, 7, 0)));
        assert_eq!(parse("cat (GNU coreutils) 9.1\n"), None);
        assert_eq!(of(Path::new("/no/such/program")), None);
    }
}
