//! Detects whether a data directory needs a takeover from etcd, and makes the takeover crash-safe.
//!
//! A takeover creates a marker file, writes this server's files, renames `member/`, puts a regular file in its place,
//! and removes the marker. The rename is the commit point: an attempt that was interrupted before it starts over.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use mettle_core::node::membership::members_file;
use mettle_core::node::storage::snapshot::STATE_FILE;
use mettle_core::wal;

use crate::etcd_guard::{MEMBER, guard};
use crate::flags::Flags;
use crate::snapshot_command::{TAKEOVER_MARKER, has_entries, has_segments};

/// The name of etcd's directory after a takeover.
pub(super) const TAKEN: &str = "member.etcd";

/// Checks the data directory for etcd's files at start-up, and finishes a takeover interrupted after its commit.
/// Returns whether [`adopt`](super::adopt) has to run.
///
/// # Errors
/// Returns a message for the operator if starting would silently ignore existing data.
pub fn prepare(flags: &Flags) -> Result<bool, String> {
    let data_dir = flags.data_dir();
    let (member, shown) = (data_dir.join(MEMBER), data_dir.display());
    let was_taken = data_dir.join(TAKEN).is_dir();
    if data_dir.join(TAKEOVER_MARKER).exists() {
        if !was_taken && member.is_dir() {
            return Ok(true);
        }
        if !was_taken {
            return Err(format!(
                "{shown}: a takeover from etcd was interrupted, and etcd's member/ is missing: put it back, or use a \
                 new data directory"
            ));
        }
        remove_marker(&data_dir).map_err(|error| format!("{shown}: {error}"))?;
    }
    let wal_dir = wal_dir(flags);
    let has_own_data = has_segments(&wal_dir)
        || has_segments(&data_dir.join(wal::DIR))
        || [STATE_FILE, members_file::FILE].iter().any(|name| data_dir.join(name).exists());
    if !has_own_data && member.is_dir() {
        return Ok(true);
    }
    if has_entries(&member) {
        return Err(format!(
            "{shown} holds data from both this server and etcd (member/), and only one can be served. To keep this \
             server's data, move member/ out of the directory. To serve etcd's data, rename the directory, create it \
             again, and move member/ into it; with --wal-dir, also move this server's segments (16 digits and .wal) \
             out of that directory"
        ));
    }
    if !has_own_data && !etcd_segments(&wal_dir).is_empty() {
        return Err(format!(
            "{} holds an etcd WAL, but {shown} has no member/: put member/ back, or move the WAL away to start an \
             empty member",
            wal_dir.display()
        ));
    }
    Ok(false)
}

/// Returns this server's WAL directory.
pub(super) fn wal_dir(flags: &Flags) -> PathBuf {
    flags.wal_dir.clone().unwrap_or_else(|| flags.data_dir().join(wal::DIR))
}

/// Returns etcd's WAL segments in `directory`, in order. Their names have the form `SEQUENCE-INDEX.wal`.
pub(super) fn etcd_segments(directory: &Path) -> Vec<PathBuf> {
    let mut paths = with_extension(directory, "wal");
    paths.retain(|path| path.file_stem().is_some_and(|stem| stem.to_string_lossy().contains('-')));
    paths
}

/// Returns the files with `extension`, sorted by name. An unreadable directory counts as empty.
pub(super) fn with_extension(directory: &Path, extension: &str) -> Vec<PathBuf> {
    let files = fs::read_dir(directory).into_iter().flatten().flatten().map(|file| file.path());
    let mut paths: Vec<PathBuf> =
        files.filter(|path| path.extension().is_some_and(|found| found == extension)).collect();
    paths.sort();
    paths
}

/// Creates the marker file. First moves the files of any earlier takeover to `member.etcd.N`, so that finding both
/// `member.etcd` and the marker proves that this takeover committed.
pub(super) fn begin(data_dir: &Path) -> io::Result<()> {
    let taken = data_dir.join(TAKEN);
    if taken.exists() {
        let mut names = (1..=u32::MAX).map(|number| data_dir.join(format!("{TAKEN}.{number}")));
        let free = names.find(|path| !path.exists()).ok_or(io::ErrorKind::AlreadyExists)?;
        fs::rename(&taken, free)?;
        sync(data_dir)?;
    }
    File::create(data_dir.join(TAKEOVER_MARKER))?;
    sync(data_dir)
}

/// Commits the takeover. The converted files must already be durable.
pub(super) fn commit(data_dir: &Path) -> io::Result<()> {
    fs::rename(data_dir.join(MEMBER), data_dir.join(TAKEN))?;
    guard(data_dir)?;
    remove_marker(data_dir)
}

/// Removes the marker durably.
pub(super) fn remove_marker(data_dir: &Path) -> io::Result<()> {
    // The rename must be durable before the removal is.
    sync(data_dir)?;
    fs::remove_file(data_dir.join(TAKEOVER_MARKER))?;
    sync(data_dir)
}

fn sync(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}
