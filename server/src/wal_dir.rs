//! Implements `--wal-dir`, which puts the WAL on a dedicated disk through a symlink in the data directory.
//!
//! A member that starts without its WAL has forgotten its votes and acknowledged entries. So the symlink never changes
//! once it exists: startup fails if the flag names a different directory, or if the target's disk is not mounted.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use mettle_core::platform::real::create_dir_durably;
use mettle_core::wal::DIR;

/// Name of the lock file in the WAL directory.
const LOCK: &str = "LOCK";

/// Links the WAL of `data_dir` to `wal_dir`, if given, and locks the WAL directory. Creates missing directories.
///
/// No other server can use the WAL directory while the returned lock file is open. Returns `None` if the WAL is inside
/// the data directory, which has its own lock.
///
/// # Errors
/// A message for the operator that states the cause and the remedy.
pub fn place(data_dir: &Path, wal_dir: Option<&Path>) -> Result<Option<File>, String> {
    let link = data_dir.join(DIR);
    let Some(wal_dir) = wal_dir else {
        let is_linked = fs::symlink_metadata(&link).is_ok_and(|found| found.is_symlink());
        return is_linked.then(|| locked(&link)).transpose();
    };
    let with_flag = |why: String| format!("--wal-dir {}: {why}", wal_dir.display());
    let failed = |error: io::Error| with_flag(error.to_string());
    if fs::symlink_metadata(&link).is_err() {
        create_dir_durably(data_dir).and_then(|()| create_dir_durably(wal_dir)).map_err(failed)?;
        // Lock first, so that the symlink never points to a directory that another member is using.
        let lock = locked(wal_dir).map_err(with_flag)?;
        create_link(data_dir, wal_dir, &link).map_err(failed)?;
        return Ok(Some(lock));
    }
    let there = fs::canonicalize(&link).map_err(|error| {
        with_flag(format!(
            "cannot find the WAL directory {}; is its disk mounted? {error}",
            link_target(&link)
        ))
    })?;
    if fs::canonicalize(wal_dir).is_ok_and(|wanted| wanted == there) {
        return locked(&there).map(Some).map_err(with_flag);
    }
    let (link, there) = (link.display(), there.display());
    Err(with_flag(format!(
        "this member's WAL is in {there}; restore the previous flag value, or move the files to the new directory \
         and remove {link}"
    )))
}

/// Takes an exclusive lock on a WAL directory and returns the lock file.
fn locked(dir: &Path) -> Result<File, String> {
    let failed = |error: io::Error| format!("cannot lock {}: {error}", dir.display());
    let lock = File::create(dir.join(LOCK)).map_err(failed)?;
    match lock.try_lock() {
        Ok(()) => Ok(lock),
        Err(TryLockError::WouldBlock) => {
            Err(format!("another server is using the WAL directory {}", dir.display()))
        }
        Err(TryLockError::Error(error)) => Err(failed(error)),
    }
}

/// Returns the target of `link` for display, even if the target does not exist.
fn link_target(link: &Path) -> String {
    fs::read_link(link).unwrap_or_else(|_| link.to_owned()).display().to_string()
}

fn create_link(data_dir: &Path, wal_dir: &Path, link: &Path) -> io::Result<()> {
    let dir: PathBuf = fs::canonicalize(wal_dir)?;
    symlink(dir, link)?;
    File::open(data_dir)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(data_dir: &Path, wal_dir: &Path) -> Result<Option<File>, String> {
        super::place(data_dir, Some(wal_dir))
    }

    #[test]
    fn a_log_stays_where_it_began() {
        let scratch = tempfile::tempdir().unwrap();
        let dir = scratch.path().join("dir");
        let (data, wal, other) = (dir.join("data"), dir.join("wal"), dir.join("other"));
        let held = place(&data, &wal).unwrap();
        let other_member = place(&dir.join("data2"), &wal).unwrap_err();
        assert!(other_member.contains("another server is using the WAL"), "{other_member}");
        assert!(!dir.join("data2").join(DIR).exists(), "a failed start must not leave a symlink");
        assert!(super::place(&data, None).is_err(), "the lock must apply without --wal-dir too");
        drop(held);
        assert!(super::place(&data, None).unwrap().is_some());
        assert!(super::place(&dir.join("data3"), None).unwrap().is_none());
        fs::write(data.join(DIR).join("1"), "log").unwrap();
        assert_eq!(fs::read(wal.join("1")).unwrap(), b"log");
        place(&data, &wal).unwrap();
        let moved = place(&data, &other).unwrap_err();
        assert!(moved.contains("this member's WAL is in"), "{moved}");
        fs::rename(&wal, &other).unwrap();
        let gone = place(&data, &wal).unwrap_err();
        assert!(gone.contains("is its disk mounted?"), "{gone}");
        fs::remove_file(data.join(DIR)).unwrap();
        place(&data, &other).unwrap();
        assert_eq!(fs::read(data.join(DIR).join("1")).unwrap(), b"log");
    }
}
