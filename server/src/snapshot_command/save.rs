//! `mettled snapshot save FILE …`: the way out for what a member holds that does not run.

use std::fmt::Display;
use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::sync::Arc;

use super::runtime;
use crate::etcd_file::Writer;
use crate::flags::Flags;
use crate::node::snapshot::STATE_FILE;
use crate::platform::real;
use crate::server::{self, Stopped};
use crate::{format1, wal, wal_dir};

/// Writes what the member of these flags holds into a file; says how far the file goes.
///
/// # Errors
/// A sentence for a person.
pub(super) fn save(file: &str, flags: &Flags) -> Result<String, String> {
    let directory = flags.data_dir();
    let told = |why: &dyn Display| format!("{}: {why}", directory.display());
    // Nothing is made in a directory that was named by mistake.
    if fs::symlink_metadata(directory.join(wal::DIR)).is_err() {
        return Err(told(&"holds no member of this server"));
    }
    let user = rustix::process::geteuid().as_raw();
    check_user(&directory, user).map_err(|why| told(&why))?;
    let config = flags.config().map_err(|error| error.to_string())?;
    format1::convert(flags)?;
    let platform = real::platform(&directory).map_err(|error| error.to_string())?;
    let runtime = runtime()?;
    runtime.block_on(platform.disk.lock()).map_err(|error| match error.kind() {
        io::ErrorKind::WouldBlock => {
            told(&"the member runs: stop it first, or ask it with `etcdctl snapshot save`")
        }
        _ => told(&error),
    })?;
    let _log_lock = wal_dir::place(&directory, flags.wal_dir.as_deref())?;
    let opened = runtime.block_on(server::open_stopped(&config, &platform));
    let Stopped { store, writes_left } = opened.map_err(|error| told(&error))?;
    let revision = store.revision();
    let writer = Writer::begin(Arc::new(store)).map_err(|error| told(&error))?;
    write(writer, file).map_err(|error| format!("{file}: {error}"))?;
    let saved = format!("{file} has the store of revision {revision}");
    if writes_left == 0 {
        return Ok(saved);
    }
    Ok(format!(
        "{saved}, but not the last {writes_left} writes of the log: this member does not know whether the cluster has \
         taken them. Save the other members too, and keep the file of the highest revision"
    ))
}

/// Log and state are opened as at a start, which writes to them. Files that another user makes would be lost to the
/// member.
fn check_user(directory: &Path, user: u32) -> Result<(), String> {
    match fs::metadata(directory.join(STATE_FILE)).map(|found| found.uid()) {
        Ok(owner) if owner != user => {
            Err(format!("belongs to user {owner}: run this command as that user"))
        }
        _ => Ok(()),
    }
}

/// The file has its name once it is whole. Only the user reads it, since values are in it.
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
    use super::*;

    #[test]
    fn another_user_takes_nothing_away_from_the_member() {
        let folder = std::env::temp_dir().join(format!("mettle-save-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        let state = folder.join(STATE_FILE);
        fs::write(&state, "").unwrap();
        let owner = fs::metadata(&state).unwrap().uid();
        assert_eq!(check_user(&folder, owner), Ok(()));
        let refused = check_user(&folder, owner + 1).unwrap_err();
        assert!(refused.starts_with(&format!("belongs to user {owner}:")), "{refused}");
        fs::remove_dir_all(&folder).unwrap();
    }
}
