//! `mettled snapshot save`: exports the data of a stopped member as an etcd snapshot.

use std::fmt::Display;
use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::sync::Arc;

use mettle_core::mvcc::{AppliedMark, Store, StoreError};
use mettle_core::node::Fatal;
use mettle_core::node::storage::snapshot::STATE_FILE;
use mettle_core::platform::{Platform, real};
use mettle_core::wal;
use tokio::runtime::Runtime;

use super::runtime;
use crate::etcd_file::Writer;
use crate::flags::Flags;
use crate::server::{self, Salvaged, Stopped};
use crate::{format1, wal_dir};

pub(super) const NO_KEYS: &str = "an arbiter stores no keys: save a snapshot of a data member";

/// Maximum number of warnings, and of damaged keys, that `--salvage` lists.
const LINES_MAX: usize = 100;
/// Maximum number of bytes printed per key.
const KEY_BYTES_MAX: usize = 256;

/// Saves the data of the member that `flags` describe to `file`, and returns the text to print.
///
/// # Errors
/// Returns a message for the operator.
pub(super) fn save(file: &str, flags: &Flags, is_salvage: bool) -> Result<String, String> {
    let directory = flags.data_dir();
    let told = |why: &dyn Display| format!("{}: {why}", directory.display());
    // Check first, so that a mistyped path does not get files created in it.
    let exists = |name: &str| fs::symlink_metadata(directory.join(name)).is_ok();
    if !exists(wal::DIR) && !exists(STATE_FILE) {
        return Err(told(&"not a mettled data directory"));
    }
    let user = rustix::process::geteuid().as_raw();
    check_user(&directory, user).map_err(|why| told(&why))?;
    if is_salvage {
        return salvage(file, flags);
    }
    let hint = |why: String| format!("{why}; use --salvage to save the intact data");
    if !exists(wal::DIR) {
        return Err(hint(told(&"the WAL is missing")));
    }
    let config = flags.config().map_err(|error| error.to_string())?;
    format1::convert(flags)?;
    let (runtime, platform) = lock(&directory)?;
    let _log_lock = wal_dir::place(&directory, flags.wal_dir.as_deref()).map_err(hint)?;
    let opened = runtime.block_on(server::open_stopped(&config, &platform));
    let Stopped { store } = opened.map_err(|error| match error {
        Fatal::Store(StoreError::OfArbiter) => told(&NO_KEYS),
        error => hint(told(&error)),
    })?;
    let summary = saved(file, &store, 0);
    let writer = Writer::begin(Arc::new(store)).map_err(|error| hint(told(&error)))?;
    write(writer, file).map_err(|error| format!("{file}: {error}"))?;
    Ok(summary)
}

/// Saves the intact data, and returns a report of what was omitted.
fn salvage(file: &str, flags: &Flags) -> Result<String, String> {
    let directory = flags.data_dir();
    let told = |why: &dyn Display| format!("{}: {why}", directory.display());
    let config = flags.config().map_err(|error| error.to_string())?;
    let (runtime, platform) = lock(&directory)?;
    // Ignore a missing `--wal-dir` here; salvage reports it as a missing WAL.
    let log_dir = flags.wal_dir.as_deref().filter(|path| path.is_dir());
    let _log_lock = log_dir.map(|path| wal_dir::place(&directory, Some(path))).transpose()?;
    let salvaged = runtime.block_on(server::salvage(&config, &platform));
    let salvaged = salvaged.map_err(|error| told(&error))?;
    let losses = losses(&salvaged);
    let Salvaged { store, damaged, writes_left, .. } = salvaged;
    let summary = saved(file, &store, writes_left);
    let writer = Writer::omitting(Arc::new(store), damaged).map_err(|error| told(&error))?;
    write(writer, file).map_err(|error| format!("{file}: {error}"))?;
    Ok(format!("{summary}\n{losses}"))
}

fn lock(directory: &Path) -> Result<(Runtime, Platform), String> {
    let platform = real::platform(directory).map_err(|error| error.to_string())?;
    let runtime = runtime()?;
    let shown = directory.display();
    runtime.block_on(platform.disk.lock()).map_err(|error| match error.kind() {
        io::ErrorKind::WouldBlock => {
            format!("{shown}: the member is running: stop it first, or use `etcdctl snapshot save`")
        }
        _ => format!("{shown}: {error}"),
    })?;
    Ok((runtime, platform))
}

fn saved(file: &str, store: &Store, writes_left: usize) -> String {
    let (revision, AppliedMark { term, index }) = (store.revision(), store.applied());
    let omitted = match writes_left {
        0 => String::new(),
        _ => format!(", without the last {writes_left} writes in the WAL"),
    };
    // A deposed leader's log can be the longest, so the revision does not tell which file is the newest.
    format!(
        "saved {file} at revision {revision}, term {term}, index {index}{omitted}. Of several members' files, keep the \
         one with the highest term, and then the highest index"
    )
}

/// Formats one line per warning and per damaged key. Keys that lost their current value come first.
fn losses(salvaged: &Salvaged) -> String {
    let Salvaged { damaged, lost_keys, warnings, .. } = salvaged;
    let mut lines: Vec<String> = warnings.iter().take(LINES_MAX).cloned().collect();
    if warnings.len() > LINES_MAX {
        lines.push(format!("and {} more warnings", warnings.len() - LINES_MAX));
    }
    let mut keys: Vec<_> = damaged.iter().collect();
    keys.sort_by_key(|(key, _)| !lost_keys.contains(*key));
    for (key, revision) in keys.into_iter().take(LINES_MAX) {
        let shown = key[..key.len().min(KEY_BYTES_MAX)].escape_ascii();
        let cut = if key.len() > KEY_BYTES_MAX { "…" } else { "" };
        let effect = if lost_keys.contains(key) {
            "its current value is lost, and the key is left out"
        } else {
            "its current value is not affected; its history up to that revision is left out"
        };
        lines.push(format!(
            "key \"{shown}{cut}\" is damaged at revision {}: {effect}",
            revision.main
        ));
    }
    if damaged.len() > LINES_MAX {
        let (more, lost) = (damaged.len() - LINES_MAX, lost_keys.len().saturating_sub(LINES_MAX));
        lines.push(format!(
            "and {more} more damaged keys, of which {lost} lost their current value"
        ));
    }
    if lines.is_empty() { "no damage was found".to_owned() } else { lines.join("\n") }
}

/// Requires the caller to own the state file. Opening the WAL and the state writes to them, as at startup, and the
/// member could not access files created by another user.
fn check_user(directory: &Path, user: u32) -> Result<(), String> {
    match fs::metadata(directory.join(STATE_FILE)).map(|found| found.uid()) {
        Ok(owner) if owner != user => {
            Err(format!("belongs to user {owner}: run this command as that user"))
        }
        _ => Ok(()),
    }
}

/// Writes to `PATH.part` and renames it when complete. The mode is 0600, because the file holds all values.
fn write(mut writer: Writer, path: &str) -> io::Result<()> {
    let part = format!("{path}.part");
    let mut write = || {
        let mut options = OpenOptions::new();
        let mut file = options.write(true).create(true).truncate(true).mode(0o600).open(&part)?;
        while let Some((piece, _)) = writer.next_piece().map_err(io::Error::other)? {
            file.write_all(&piece)?;
        }
        file.sync_all()?;
        fs::rename(&part, path)
    };
    write().inspect_err(|_| drop(fs::remove_file(&part)))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use mettle_core::limits::StoreLimits;
    use mettle_core::mvcc::{Revision, Store};
    use mettle_core::platform::real;

    use super::*;
    use crate::fixtures::IDENTITY;

    #[test]
    fn only_the_owner_of_the_state_file_may_save() {
        let scratch = tempfile::tempdir().unwrap();
        let dir = scratch.path();
        let state = dir.join(STATE_FILE);
        fs::write(&state, "").unwrap();
        let owner = fs::metadata(&state).unwrap().uid();
        assert_eq!(check_user(dir, owner), Ok(()));
        let refused = check_user(dir, owner + 1).unwrap_err();
        assert!(refused.starts_with(&format!("belongs to user {owner}:")), "{refused}");
    }

    /// Returns the report on `warnings` warnings and the damaged `keys`, of which the last `lost` have no current value.
    fn report(warnings: usize, keys: &[String], lost: usize) -> String {
        let keys = || keys.iter().cloned().map(Bytes::from);
        let scratch = tempfile::tempdir().unwrap();
        let dir = scratch.path();
        let file = real::platform(dir).unwrap().disk.state_file(STATE_FILE).unwrap();
        losses(&Salvaged {
            store: Store::open(file, IDENTITY, StoreLimits::default()).unwrap(),
            damaged: keys().map(|key| (key, Revision { main: 7, sub: 0 })).collect(),
            lost_keys: keys().rev().take(lost).collect(),
            writes_left: 0,
            warnings: vec!["a warning".to_owned(); warnings],
        })
    }

    #[test]
    fn a_salvage_report_lists_lost_keys_first_and_counts_what_it_omits() {
        for (warnings, damaged, lost, lines, end) in [
            (0, 0, 0, 1, "no damage was found"),
            (100, 0, 0, 100, "a warning"),
            (101, 0, 0, 101, "and 1 more warnings"),
            (1, 2, 1, 3, "its history up to that revision is left out"),
            (0, 100, 100, 100, "its current value is lost, and the key is left out"),
            (0, 101, 99, 101, "and 1 more damaged keys, of which 0 lost their current value"),
            (0, 103, 102, 101, "and 3 more damaged keys, of which 2 lost their current value"),
        ] {
            let keys: Vec<String> = (0..damaged).map(|n| format!("k{n:03}")).collect();
            let text = report(warnings, &keys, lost);
            assert_eq!(text.lines().count(), lines, "{text}");
            assert!(text.ends_with(end), "{text}");
        }
    }

    #[test]
    fn a_salvage_report_escapes_and_truncates_keys() {
        for (bytes, cut) in [(KEY_BYTES_MAX, ""), (KEY_BYTES_MAX + 1, "…")] {
            let (text, shown) = (report(0, &["\n".repeat(bytes)], 0), "\\n".repeat(KEY_BYTES_MAX));
            let start = format!("key \"{shown}{cut}\" is damaged at revision 7: ");
            assert!(text.starts_with(&start), "{text}");
        }
    }
}
