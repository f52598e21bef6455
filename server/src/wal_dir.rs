//! `--wal-dir`: the log on a disk of its own. The data directory has a link to its folder.
//!
//! A member without its log has forgotten what it promised. So the link stays where it is once the log has begun:
//! another folder, or one whose disk is not mounted, is refused.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use crate::platform::real::create_dir_durably;
use crate::wal::DIR;

/// The file that whoever uses the folder has locked.
const LOCK: &str = "LOCK";

/// Has the log of a data directory lie in `wal_dir`, if the flag is given; both are created when absent. Nobody else's
/// log can lie there as long as the file that is returned stays open. There is none for a log that lies in the data
/// directory itself, which has a lock of its own.
///
/// # Errors
/// A sentence for a person, with what to do.
pub fn place(data_dir: &Path, wal_dir: Option<&Path>) -> Result<Option<File>, String> {
    let link = data_dir.join(DIR);
    let Some(wal_dir) = wal_dir else {
        let lies_elsewhere = fs::symlink_metadata(&link).is_ok_and(|found| found.is_symlink());
        return lies_elsewhere.then(|| locked(&link)).transpose();
    };
    let told = |why: String| format!("--wal-dir {}: {why}", wal_dir.display());
    let failed = |error: io::Error| told(error.to_string());
    if fs::symlink_metadata(&link).is_err() {
        create_dir_durably(data_dir).and_then(|()| create_dir_durably(wal_dir)).map_err(failed)?;
        // No link leads to what another member uses.
        let lock = locked(wal_dir).map_err(told)?;
        begin(data_dir, wal_dir, &link).map_err(failed)?;
        return Ok(Some(lock));
    }
    let there = fs::canonicalize(&link).map_err(|error| {
        told(format!(
            "the log's folder {} cannot be found, is its disk mounted? {error}",
            lies_in(&link)
        ))
    })?;
    if fs::canonicalize(wal_dir).is_ok_and(|wanted| wanted == there) {
        return locked(&there).map(Some).map_err(told);
    }
    let (link, there) = (link.display(), there.display());
    Err(told(format!(
        "the log of this member lies in {there}; leave the flag as it was, or move that folder's files there and \
         remove {link}"
    )))
}

/// Locks the folder of a log.
fn locked(folder: &Path) -> Result<File, String> {
    let failed = |error: io::Error| format!("lock {}: {error}", folder.display());
    let lock = File::create(folder.join(LOCK)).map_err(failed)?;
    match lock.try_lock() {
        Ok(()) => Ok(lock),
        Err(TryLockError::WouldBlock) => {
            Err(format!("another server has its log in {}", folder.display()))
        }
        Err(TryLockError::Error(error)) => Err(failed(error)),
    }
}

/// Where a link leads, though nothing may be there.
fn lies_in(link: &Path) -> String {
    fs::read_link(link).unwrap_or_else(|_| link.to_owned()).display().to_string()
}

fn begin(data_dir: &Path, wal_dir: &Path, link: &Path) -> io::Result<()> {
    let folder: PathBuf = fs::canonicalize(wal_dir)?;
    symlink(folder, link)?;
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
        let folder = std::env::temp_dir().join(format!("mettle-wal-dir-{}", std::process::id()));
        let (data, wal, other) = (folder.join("data"), folder.join("wal"), folder.join("other"));
        let held = place(&data, &wal).unwrap();
        let other_member = place(&folder.join("data2"), &wal).unwrap_err();
        assert!(other_member.contains("another server has its log in"), "{other_member}");
        assert!(!folder.join("data2").join(DIR).exists(), "no link is left");
        assert!(super::place(&data, None).is_err(), "it is locked without the flag, too");
        drop(held);
        assert!(super::place(&data, None).unwrap().is_some());
        assert!(super::place(&folder.join("data3"), None).unwrap().is_none());
        fs::write(data.join(DIR).join("1"), "log").unwrap();
        assert_eq!(fs::read(wal.join("1")).unwrap(), b"log");
        place(&data, &wal).unwrap();
        let moved = place(&data, &other).unwrap_err();
        assert!(moved.contains("the log of this member lies in"), "{moved}");
        fs::rename(&wal, &other).unwrap();
        let gone = place(&data, &wal).unwrap_err();
        assert!(gone.contains("is its disk mounted?"), "{gone}");
        fs::remove_file(data.join(DIR)).unwrap();
        place(&data, &other).unwrap();
        assert_eq!(fs::read(data.join(DIR).join("1")).unwrap(), b"log");
        fs::remove_dir_all(&folder).unwrap();
    }
}
