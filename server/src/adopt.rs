//! Takes over the data directory of an etcd: the member begins with what that etcd has stored.
//!
//! Two kinds of directories are taken: what `etcdctl snapshot restore` made, and that of a single member which has
//! ended. In a larger cluster the members may have come to different states; their way is a snapshot.
//! etcd's files stay, under another name, so that no etcd goes on with them by mistake.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use crate::etcd_file::{Reader, Waived, last_request};
use crate::flags::Flags;
use crate::node::members_file;
use crate::node::snapshot::STATE_FILE;
use crate::snapshot_command::{Disk, MEMBER, begin_with, is_segment};

/// What the folder is called afterwards.
const TAKEN: &str = "member.etcd";

/// Begins the member of these flags with the data of the etcd in its directory; says what was taken.
///
/// # Errors
/// A sentence for a person, with what to do instead.
pub fn adopt(flags: &Flags) -> Result<String, String> {
    flags.refuse_discovery()?;
    let directory = flags.data_dir();
    let refused = |why: String| {
        format!(
            "--data-dir {} holds the data of an etcd (member/), which {why}; start that etcd again, save a \
             snapshot with etcdctl, and begin a new directory with `mettled snapshot restore`",
            directory.display()
        )
    };
    if flags.wal_dir.is_some() {
        return Err(refused("has its log elsewhere (--wal-dir)".to_owned()));
    }
    let member = directory.join(MEMBER);
    let state = member.join("snap/db");
    let read = |error: io::Error| refused(format!("cannot be read: {error}"));
    let file = File::open(&state).map_err(read)?;
    if file.try_lock_shared().is_err() {
        return Err(refused("is still running".to_owned()));
    }
    let bytes = file.metadata().map_err(read)?.len();
    let waived = Waived { hash: true, auth: false };
    let reader =
        Reader::open(Disk(file), bytes, waived).map_err(|error| refused(error.to_string()))?;
    let has_lease = |id| reader.leases().contains_key(&id);
    let last = last_of(&member.join("wal"), &has_lease).map_err(&refused)?;
    let config = flags.config().map_err(|error| error.to_string())?;
    if let Some(last) = last {
        if config.initial_cluster.len() > 1 {
            return Err(refused("was one of several members".to_owned()));
        }
        let stored = reader.consistent_index();
        if last > stored {
            return Err(refused(format!(
                "did not end in peace: its log goes to entry {last}, its state to entry {stored} (start it \
                 again, put any key, and end it with SIGTERM)"
            )));
        }
    }
    let revision = reader.summary().revision;
    if directory.join(members_file::FILE).exists() {
        return Err(refused("was taken over before, and the log is missing since".to_owned()));
    }
    // An earlier attempt may have been interrupted. What it began with is still here.
    let _ = fs::remove_file(directory.join(STATE_FILE));
    begin_with(reader, flags).map_err(refused)?;
    fs::rename(&member, directory.join(TAKEN)).map_err(read)?;
    Ok(format!(
        "the data of an etcd are taken over, up to revision {revision}; its files are in {TAKEN}/"
    ))
}

/// The last request in etcd's log that the state's file has to know.
fn last_of(folder: &Path, has_lease: &dyn Fn(i64) -> bool) -> Result<Option<u64>, String> {
    let list = || -> io::Result<Vec<PathBuf>> {
        let files = fs::read_dir(folder)?.map(|file| Ok(file?.path()));
        files.filter(|path| path.as_ref().map_or(true, |path| is_segment(path))).collect()
    };
    let mut last = None;
    for path in list().map_err(|error| format!("has no log: {error}"))? {
        let segment = fs::read(&path).map_err(|error| format!("{}: {error}", path.display()))?;
        last = last.max(last_request(&segment, has_lease).map_err(|error| error.to_string())?);
    }
    Ok(last)
}
