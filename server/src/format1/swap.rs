//! Replaces the format 1 files with the converted files, in steps that resume after a crash.
//!
//! The commit point is the creation of a marker file, WAL segment 0. Every server version rejects a WAL with that
//! segment, so the old server cannot accept writes that the remaining steps would discard.
//!
//! The new WAL is staged inside the WAL directory, which may be on a different file system than the state.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use mettle_core::node::storage::snapshot::STATE_FILE;
use mettle_core::wal;

use super::log::{refused_header, segment_path, segments};

/// The new state file, relative to the data directory.
pub(super) const STAGED_STATE: &str = "state.converted";
/// The segment number of the marker. Real segments are numbered from 1.
const MARKER: u64 = 0;

/// Returns the staging directory of the new WAL, relative to the data directory.
pub(super) fn staged_log() -> String {
    format!("{}/converted", wal::DIR)
}

fn marker(dir: &Path) -> PathBuf {
    segment_path(&dir.join(wal::DIR), MARKER)
}

/// Returns whether a conversion has passed its commit point but is not finished.
pub(super) fn is_committed(dir: &Path) -> bool {
    marker(dir).exists()
}

/// Removes the staged files of a conversion that was not committed.
pub(super) fn discard(dir: &Path) -> io::Result<()> {
    ignore_missing(fs::remove_file(dir.join(STAGED_STATE)))?;
    ignore_missing(fs::remove_dir_all(dir.join(staged_log())))
}

/// Commits the conversion by creating the marker file. The staged files' contents must already be durable.
pub(super) fn commit(dir: &Path) -> io::Result<()> {
    let staged = dir.join(staged_log()).join("marker");
    let mut file = File::create(&staged)?;
    file.write_all(&refused_header())?;
    file.sync_all()?;
    sync_directories(dir)?;
    fs::rename(staged, marker(dir))
}

/// Removes or renames one file, and returns whether steps remain. The step is derived from the files on disk alone.
pub(super) fn step(dir: &Path) -> io::Result<bool> {
    // Make the previous step durable first: the process that performed it may have been killed before its fsync.
    sync_directories(dir)?;
    let (log, new_log) = (dir.join(wal::DIR), dir.join(staged_log()));
    let new_state = dir.join(STAGED_STATE);
    if new_state.try_exists()? {
        // New segments are moved only after the state file, so every segment in the WAL directory is still old.
        match segments(&log)?.into_iter().find(|number| *number != MARKER) {
            Some(old) => fs::remove_file(segment_path(&log, old))?,
            None => fs::rename(new_state, dir.join(STATE_FILE))?,
        }
    } else if new_log.try_exists()? {
        match segments(&new_log)?.first() {
            Some(&new) => fs::rename(segment_path(&new_log, new), segment_path(&log, new))?,
            None => fs::remove_dir_all(new_log)?,
        }
    } else {
        fs::remove_file(marker(dir))?;
        sync_directories(dir)?;
        return Ok(false);
    }
    Ok(true)
}

fn sync_directories(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()?;
    File::open(dir.join(wal::DIR))?.sync_all()?;
    ignore_missing(File::open(dir.join(staged_log())).and_then(|staged| staged.sync_all()))
}

fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        other => other,
    }
}
