//! Replaces the old files by the staged files, in steps that a restart resumes.
//!
//! The commit point is the creation of a marker, segment 0 of the log. Every version of the server refuses a log with
//! that segment. So the old server cannot accept writes that the remaining steps would discard.
//!
//! The log is staged inside its own directory, which may be on another file system than the state.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use super::log::{refused_header, segment_path, segments};
use crate::node::snapshot::STATE_FILE;
use crate::wal;

/// The new state file, relative to the data directory.
pub(super) const STAGED_STATE: &str = "state.converted";
/// The segment number of the marker. Real segments are numbered from 1.
const MARKER: u64 = 0;

/// The directory of the new log, relative to the data directory.
pub(super) fn staged_log() -> String {
    format!("{}/converted", wal::DIR)
}

fn marker(dir: &Path) -> PathBuf {
    segment_path(&dir.join(wal::DIR), MARKER)
}

/// Whether a conversion has passed its commit point and has steps left.
pub(super) fn is_committed(dir: &Path) -> bool {
    marker(dir).exists()
}

/// Removes the staged files of a conversion that was not committed.
pub(super) fn discard(dir: &Path) -> io::Result<()> {
    ignore_missing(fs::remove_file(dir.join(STAGED_STATE)))?;
    ignore_missing(fs::remove_dir_all(dir.join(staged_log())))
}

/// Commits to the staged files, whose contents must be durable.
pub(super) fn commit(dir: &Path) -> io::Result<()> {
    let staged = dir.join(staged_log()).join("marker");
    let mut file = File::create(&staged)?;
    file.write_all(&refused_header())?;
    file.sync_all()?;
    sync_directories(dir)?;
    fs::rename(staged, marker(dir))
}

/// Removes or renames one file, and returns whether steps are left. The files alone determine the step.
pub(super) fn step(dir: &Path) -> io::Result<bool> {
    // The previous step, possibly of a killed process, must be durable first.
    sync_directories(dir)?;
    let (log, new_log) = (dir.join(wal::DIR), dir.join(staged_log()));
    let new_state = dir.join(STAGED_STATE);
    if new_state.try_exists()? {
        // No new segment moves before the state, so all segments in the log are old.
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
