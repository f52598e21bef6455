//! The `mettled snapshot` subcommands: save a stopped member's data, inspect a snapshot, and restore one.
//!
//! The files have the format of `etcdctl snapshot save`, and may come from this server or from etcd.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use bytes::Bytes;
use mettle_core::node::storage::snapshot::{STATE_FILE, STATE_FILE_NEW};
use mettle_core::node::{Fatal, storage::ballast};
use mettle_core::platform::{Platform, real};
use tokio::runtime::Runtime;
use tokio::sync::mpsc;

use crate::bolt::{ReadError, Source};
use crate::etcd_file::{Reader, SkippedChecks, Summary};
use crate::etcd_guard::{MEMBER, keep_etcd_out};
use crate::flags::{self, ParsedFlags, StartError};
use crate::{server, wal_dir};
use arguments::Arguments;

mod arguments;
mod save;

/// The usage text, printed for invalid arguments.
const USAGE: &str = "\
mettled snapshot save FILE --data-dir DIR [--wal-dir DIR] [--salvage]
mettled snapshot status FILE
mettled snapshot restore FILE [--skip-hash-check] [--drop-auth] [--bump-revision N --mark-compacted] [MEMBER FLAGS]

save writes a snapshot of a stopped member; `mettled export FILE --format etcd --data-dir DIR` is an alias. For a
running member, use `etcdctl snapshot save`. With --salvage, it saves the intact data of a corrupt directory and lists
what it omitted, without modifying the WAL or the state.

status prints a summary of FILE, which is a snapshot in the format of `etcdctl snapshot save`, from this server or from
etcd 3.4 to 3.6.

restore creates a data directory from FILE. Run it once for each member of the new cluster, with that member's own
--name and --data-dir, then start each member with the same flags. New revisions then lie beyond any that clients
may have seen, unless --reuse-revisions is set. With --bump-revision, the store instead starts N revisions later and
without history, as with etcdutl. --drop-auth omits the users and roles, which disables authentication.";

/// The notice printed after a successful restore.
const SAME_IDS: &str = "\
Clusters with the same URLs and token get the same ids. If a member of the old cluster might start again, \
restore all members with a new --initial-cluster-token.";

/// Exists in the data directory while a takeover from etcd is incomplete.
pub(crate) const TAKEOVER_MARKER: &str = "takeover.incomplete";

/// Capacity of the chunk queue between the snapshot reader and the state writer.
const CHUNKS_AHEAD: usize = 4;

/// A [`Source`] that reads from a file on disk.
pub(crate) struct Disk(pub(crate) File);

impl Source for Disk {
    fn read_at(&self, offset: u64, bytes: usize) -> io::Result<Vec<u8>> {
        let mut read = vec![0; bytes];
        self.0.read_exact_at(&mut read, offset)?;
        Ok(read)
    }
}

/// Runs `mettled snapshot` with the arguments that follow it, and returns the text to print.
///
/// # Errors
/// Returns a message for the operator.
pub fn run(
    args: Vec<String>,
    environment: impl Iterator<Item = (String, String)>,
) -> Result<String, String> {
    let arguments = Arguments::parse(args)?;
    let Arguments { positional, flags, salvage, bump_revision, .. } = &arguments;
    let [command, path] = &positional[..] else { return Err(USAGE.to_owned()) };
    let waived = SkippedChecks { hash: arguments.skip_hash_check, auth: arguments.drop_auth };
    let has_restore_flags = waived.hash || waived.auth || *bump_revision > 0;
    match command.as_str() {
        "save" if !has_restore_flags => {
            let flags = read(flags, environment)?;
            if flags.config().is_ok_and(|config| !config.kind().rules().supplies_state) {
                return Err(save::NO_KEYS.to_owned());
            }
            save::save(path, &flags, *salvage)
        }
        "status" if flags.is_empty() && !salvage => {
            let Summary { revision, compact_revision, changes, leases } =
                open(path, SkippedChecks { auth: true, ..waived })?.summary();
            Ok(format!(
                "revision {revision}, compacted at {compact_revision}, {changes} changes, {leases} leases"
            ))
        }
        "restore" if !salvage => {
            let mut reader = open(path, waived)?;
            if *bump_revision > 0 {
                reader.bump(*bump_revision);
            }
            let flags = read(flags, environment)?;
            let data_dir = flags.data_dir();
            if has_entries(&data_dir.join(MEMBER)) || data_dir.join(TAKEOVER_MARKER).exists() {
                let shown = data_dir.display();
                return Err(format!(
                    "{shown}: already holds etcd data: restore into an empty directory"
                ));
            }
            let said = restore(reader, &flags, *bump_revision > 0)
                .map_err(|error| format!("{path}: {error}"))?;
            keep_etcd_out(&data_dir);
            Ok(format!("{said}\n{SAME_IDS}"))
        }
        _ => Err(USAGE.to_owned()),
    }
}

/// Looks for segments, because the WAL directory alone may be just a mount point or the symlink from `--wal-dir`.
fn has_log(data_dir: &Path) -> bool {
    has_segments(&data_dir.join(mettle_core::wal::DIR))
}

/// Returns whether `directory` holds WAL segments of this server. etcd's have the same extension but longer names.
pub(crate) fn has_segments(directory: &Path) -> bool {
    let Ok(files) = directory.read_dir() else { return false };
    let is_number = |stem: &str| stem.len() == 16 && u64::from_str_radix(stem, 16).is_ok();
    let mut names = files.flatten().filter_map(|file| file.file_name().into_string().ok());
    names.any(|name| name.strip_suffix(".wal").is_some_and(is_number))
}

/// Returns whether `path` is a directory that is non-empty or unreadable.
pub(crate) fn has_entries(path: &Path) -> bool {
    path.is_dir() && path.read_dir().ok().is_none_or(|mut files| files.next().is_some())
}

/// Returns whether a restore was interrupted: the directory has a partial state file, and no member has run in it.
pub fn was_interrupted(data_dir: &Path) -> bool {
    let is_there = |name: &str| data_dir.join(name).exists();
    is_there(STATE_FILE_NEW)
        && !has_log(data_dir)
        && ![STATE_FILE, ballast::FILE].into_iter().any(is_there)
}

/// Runs `mettled export FILE --format etcd …`, an alias of `mettled snapshot save FILE …`.
///
/// # Errors
/// Returns a message for the operator.
pub fn export(
    mut args: Vec<String>,
    environment: impl Iterator<Item = (String, String)>,
) -> Result<String, String> {
    if take(&mut args, "--format").as_deref() != Some("etcd") {
        return Err(
            "usage: mettled export FILE --format etcd --data-dir DIR (etcd is the only format)"
                .to_owned(),
        );
    }
    args.insert(0, "save".to_owned());
    run(args, environment)
}

/// Removes `flag` and its value from the arguments, and returns the value (empty if none follows).
fn take(args: &mut Vec<String>, flag: &str) -> Option<String> {
    let at = args.iter().position(|arg| arg.split('=').next() == Some(flag))?;
    let arg = args.remove(at);
    Some(match arg.split_once('=') {
        Some((_, value)) => value.to_owned(),
        None if at < args.len() => args.remove(at),
        None => String::new(),
    })
}

/// Parses the member's flags.
fn read(
    flags: &[String],
    environment: impl Iterator<Item = (String, String)>,
) -> Result<flags::Flags, String> {
    match flags::read(flags.iter().cloned(), environment) {
        Ok(ParsedFlags { flags, .. }) => Ok(flags),
        Err(StartError::Usage(error)) => Err(error.to_string()),
        Err(StartError::Flag(error)) => Err(error.to_string()),
    }
}

fn runtime() -> Result<Runtime, String> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    runtime.map_err(|error| format!("cannot start the runtime: {error}"))
}

fn open(path: &str, waived: SkippedChecks) -> Result<Reader<Disk>, String> {
    let say = |error: &dyn std::fmt::Display| format!("{path} {error}");
    let opened = File::open(path).and_then(|file| Ok((file.metadata()?.len(), file)));
    let (bytes, file) = opened.map_err(|error| say(&format!("cannot be opened: {error}")))?;
    Reader::open(Disk(file), bytes, waived).map_err(|error| say(&error))
}

/// Creates the data directory of the member that `flags` describe from a snapshot.
fn restore(reader: Reader<Disk>, flags: &flags::Flags, is_bumped: bool) -> Result<String, String> {
    flags.refuse_discovery()?;
    let mut config = flags.config().map_err(|error| error.to_string())?;
    // The operator has chosen the next revision.
    config.limits.reuses_revisions |= is_bumped;
    let identity = config.identity().map_err(|error| error.to_string())?;
    let (target, revision) = (RestoreTarget::lock(flags)?, reader.summary().revision);
    target.import(reader, identity.cluster_id, |chunks| {
        server::restore(&config, &target.platform, chunks)
    })?;
    Ok(format!(
        "restored member {} at revision {revision} in {}: start it with the same flags",
        config.name,
        flags.data_dir().display()
    ))
}

/// A locked data directory in which a member is being created.
pub(crate) struct RestoreTarget {
    pub(crate) runtime: Runtime,
    pub(crate) platform: Platform,
    _log_lock: Option<File>,
}

impl RestoreTarget {
    /// Creates the data and WAL directories if necessary, and locks them.
    pub(crate) fn lock(flags: &flags::Flags) -> Result<RestoreTarget, String> {
        let directory = flags.data_dir();
        let log_lock = wal_dir::place(&directory, flags.wal_dir.as_deref())?;
        let platform = real::platform(&directory).map_err(|error| error.to_string())?;
        let runtime = runtime()?;
        let locked = runtime.block_on(platform.disk.lock());
        locked.map_err(|error| format!("cannot lock the data directory: {error}"))?;
        Ok(RestoreTarget { runtime, platform, _log_lock: log_lock })
    }

    /// Streams the file's contents to `write` as snapshot chunks for the cluster `cluster_id`.
    pub(crate) fn import<T, F: Future<Output = Result<T, Fatal>>>(
        &self,
        reader: Reader<Disk>,
        cluster_id: u64,
        write: impl FnOnce(mpsc::Receiver<Bytes>) -> F,
    ) -> Result<T, String> {
        let (sender, chunks) = mpsc::channel(CHUNKS_AHEAD);
        let read = move || reader.chunks(cluster_id, |chunk| sender.blocking_send(chunk).is_ok());
        let imported = self.runtime.block_on(async {
            let read = tokio::task::spawn_blocking(read);
            let written = write(chunks).await;
            (read.await.expect("the snapshot reader panicked"), written)
        });
        match imported {
            // If both sides failed, the read error is the cause, unless the writer stopped accepting chunks first.
            (Err(error), _) if !matches!(error, ReadError::Refused(_)) => Err(error.to_string()),
            (_, Err(error)) => Err(error.to_string()),
            (Err(error), Ok(_)) => Err(error.to_string()),
            (Ok(()), Ok(value)) => Ok(value),
        }
    }
}
