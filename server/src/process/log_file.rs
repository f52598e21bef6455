//! A log file that is rotated by size.
//!
//! The crates `file-rotate` and `logroller` cannot limit backups by both age and count, or continue etcd's series of
//! backups.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::mpsc::{self, SyncSender};

use super::log_backups::Backups;
use crate::flags::Rotation;

/// Opens a log file for appending.
pub(super) fn append_to(path: &Path) -> io::Result<File> {
    OpenOptions::new().append(true).create(true).mode(0o600).open(path)
}

/// A log file that becomes a backup before a write would exceed its size limit. No write is split between files.
pub(super) struct RotatingFile {
    file: File,
    bytes: u64,
    backups: Backups,
    cleanups: SyncSender<()>,
}

impl RotatingFile {
    /// Opens the file, creating its directory. Also returns the work that removes and compresses backups, which needs
    /// its own thread so that logging continues meanwhile.
    pub(super) fn open(
        path: &Path,
        rotation: Rotation,
    ) -> io::Result<(RotatingFile, impl FnOnce() + Send + use<>)> {
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        let file = append_to(path)?;
        let bytes = file.metadata()?.len();
        // Rotate the target of a symbolic link, so that the link stays valid.
        let backups = Backups { log: path.canonicalize()?, rotation };
        let (cleanups, requests) = mpsc::sync_channel(1);
        let rotating = RotatingFile { file, bytes, backups: backups.clone(), cleanups };
        let cleaner = move || {
            for () in std::iter::once(()).chain(requests) {
                if let Err(error) = backups.clean_up() {
                    tracing::warn!(%error, file = %backups.log.display(), "failed to clean up log backups");
                }
            }
        };
        Ok((rotating, cleaner))
    }

    fn rotate(&mut self) -> io::Result<()> {
        let permissions = self.file.metadata()?.permissions();
        match fs::rename(&self.backups.log, self.backups.next_path()) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => self.file = append_to(&self.backups.log)?,
        }
        // A full channel means that a cleanup is pending anyway.
        let _ = self.cleanups.try_send(());
        self.file.set_permissions(permissions)
    }
}

impl Write for RotatingFile {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if self.bytes > 0 && self.bytes + line.len() as u64 > self.backups.rotation.bytes_max {
            // After a failure, keep the old file, and retry once it has grown by the limit again.
            self.bytes = 0;
            if let Err(error) = self.rotate() {
                tracing::warn!(%error, file = %self.backups.log.display(), "failed to rotate the log");
            }
        }
        self.file.write_all(line)?;
        self.bytes += line.len() as u64;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}
