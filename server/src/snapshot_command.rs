//! `mettled snapshot …`: files as `etcdctl snapshot save` stores them, of this server or of etcd. They are saved of a
//! member that does not run, looked at, and restored.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use bytes::Bytes;
use tokio::runtime::Runtime;
use tokio::sync::mpsc;

use crate::bolt::{ReadError, Source};
use crate::etcd_file::{Reader, Summary, Waived};
use crate::flags::{self, StartError, Started};
use crate::node::snapshot::{STATE_FILE, STATE_FILE_NEW};
use crate::node::{Fatal, ballast};
use crate::platform::{Platform, real};
use crate::{server, wal_dir};
use arguments::Arguments;

mod arguments;
mod save;

/// What `mettled snapshot` answers to anything else.
const USAGE: &str = "\
mettled snapshot save FILE --data-dir DIR [--wal-dir DIR] [--salvage]
mettled snapshot status FILE
mettled snapshot restore FILE [--skip-hash-check] [--drop-auth] [--bump-revision N --mark-compacted] [the flags that \
the member will be started with]

Save takes what a member holds that does not run; `mettled export FILE --format etcd --data-dir DIR` does the same. \
One that runs is asked with `etcdctl snapshot save`.
With --salvage, save writes what is intact in a damaged directory and lists what it left out. The log and the state are
not modified.

FILE is as `etcdctl snapshot save` stores it, of this server or of etcd 3.4 to 3.6. Restore it for each member of
the new cluster, each time with the member's own --name and --data-dir, and start the members with the same flags.
With --bump-revision the store begins N revisions later and without history, so that clients which saw more than FILE
holds notice it: N must be more than was written since.";

/// What a restored member is told with.
const SAME_IDS: &str = "\
Clusters with the same URLs and the same token have the same ids. Where a member of an earlier one may still start, \
restore all members with a new --initial-cluster-token.";

/// etcd's folder in its data directory.
pub(crate) const MEMBER: &str = "member";

/// Exists in the data directory while a takeover from etcd is incomplete.
pub(crate) const TAKEOVER_MARKER: &str = "takeover.incomplete";

/// Chunks between file and state.
const CHUNKS_AHEAD: usize = 4;

/// A file that is read in place.
pub(crate) struct Disk(pub(crate) File);

impl Source for Disk {
    fn read_at(&self, offset: u64, bytes: usize) -> io::Result<Vec<u8>> {
        let mut read = vec![0; bytes];
        self.0.read_exact_at(&mut read, offset)?;
        Ok(read)
    }
}

/// Does what the words behind `mettled snapshot` ask for; says what was done, or why not.
///
/// # Errors
/// A sentence for a person.
pub fn run(
    words: Vec<String>,
    environment: impl Iterator<Item = (String, String)>,
) -> Result<String, String> {
    let arguments = Arguments::parse(words)?;
    let Arguments { positional, flags, salvage, bump_revision, .. } = &arguments;
    let [command, path] = &positional[..] else { return Err(USAGE.to_owned()) };
    let waived = Waived { hash: arguments.skip_hash_check, auth: arguments.drop_auth };
    let has_restore_flags = waived.hash || waived.auth || *bump_revision > 0;
    match command.as_str() {
        "save" if !has_restore_flags => save::save(path, &read(flags, environment)?, *salvage),
        "status" if flags.is_empty() && !salvage => {
            let Summary { revision, compact_revision, changes, leases } =
                open(path, Waived { auth: true, ..waived })?.summary();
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
                    "{shown}: holds the data of an etcd: restore into an empty directory"
                ));
            }
            let said = restore(reader, &flags).map_err(|error| format!("{path}: {error}"))?;
            Ok(format!("{said}\n{SAME_IDS}"))
        }
        _ => Err(USAGE.to_owned()),
    }
}

/// Whether a directory holds the data of an etcd, and no log of this server.
pub fn is_of_etcd(data_dir: &Path) -> bool {
    data_dir.join(MEMBER).is_dir() && !has_log(data_dir)
}

/// The log's directory alone says nothing: it may be a mount point, or a link that `--wal-dir` made.
fn has_log(data_dir: &Path) -> bool {
    has_segments(&data_dir.join(crate::wal::DIR))
}

/// Whether a directory holds segments of this server's log. etcd's segments have the same extension, but longer names.
pub(crate) fn has_segments(directory: &Path) -> bool {
    let Ok(files) = directory.read_dir() else { return false };
    let is_number = |stem: &str| stem.len() == 16 && u64::from_str_radix(stem, 16).is_ok();
    let mut names = files.flatten().filter_map(|file| file.file_name().into_string().ok());
    names.any(|name| name.strip_suffix(".wal").is_some_and(is_number))
}

/// Whether a path is a directory that is not known to be empty.
pub(crate) fn has_entries(path: &Path) -> bool {
    path.is_dir() && path.read_dir().ok().is_none_or(|mut files| files.next().is_some())
}

/// Whether a restore into a directory was interrupted: there is a part of a state, and no member has run.
pub fn was_interrupted(data_dir: &Path) -> bool {
    let is_there = |name: &str| data_dir.join(name).exists();
    is_there(STATE_FILE_NEW)
        && !has_log(data_dir)
        && ![STATE_FILE, ballast::FILE].into_iter().any(is_there)
}

/// `mettled export FILE --format etcd …`: another name of `mettled snapshot save FILE …`.
///
/// # Errors
/// A sentence for a person.
pub fn export(
    mut words: Vec<String>,
    environment: impl Iterator<Item = (String, String)>,
) -> Result<String, String> {
    if take(&mut words, "--format").as_deref() != Some("etcd") {
        return Err(
            "mettled export FILE --format etcd --data-dir DIR: there is no other format".to_owned()
        );
    }
    words.insert(0, "save".to_owned());
    run(words, environment)
}

/// Takes a flag out of the words. Answers its value, which is empty where none follows.
fn take(words: &mut Vec<String>, flag: &str) -> Option<String> {
    let at = words.iter().position(|word| word.split('=').next() == Some(flag))?;
    let word = words.remove(at);
    Some(match word.split_once('=') {
        Some((_, value)) => value.to_owned(),
        None if at < words.len() => words.remove(at),
        None => String::new(),
    })
}

/// Reads the flags of a member.
fn read(
    flags: &[String],
    environment: impl Iterator<Item = (String, String)>,
) -> Result<flags::Flags, String> {
    match flags::read(flags.iter().cloned(), environment) {
        Ok(Started { flags, .. }) => Ok(flags),
        Err(StartError::Usage(error)) => Err(error.to_string()),
        Err(StartError::Flag(error)) => Err(error.to_string()),
    }
}

fn runtime() -> Result<Runtime, String> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    runtime.map_err(|error| format!("start the runtime: {error}"))
}

fn open(path: &str, waived: Waived) -> Result<Reader<Disk>, String> {
    let say = |error: &dyn std::fmt::Display| format!("{path} {error}");
    let opened = File::open(path).and_then(|file| Ok((file.metadata()?.len(), file)));
    let (bytes, file) = opened.map_err(|error| say(&format!("cannot be opened: {error}")))?;
    Reader::open(Disk(file), bytes, waived).map_err(|error| say(&error))
}

/// Creates the member of these flags from a snapshot.
fn restore(reader: Reader<Disk>, flags: &flags::Flags) -> Result<String, String> {
    flags.refuse_discovery()?;
    let config = flags.config().map_err(|error| error.to_string())?;
    let identity = config.identity().map_err(|error| error.to_string())?;
    let (target, revision) = (Target::lock(flags)?, reader.summary().revision);
    target.import(reader, identity.cluster_id, |chunks| {
        server::restore(&config, &target.platform, chunks)
    })?;
    Ok(format!(
        "member {} has the store of revision {revision} in {}: start it with the same flags",
        config.name,
        flags.data_dir().display()
    ))
}

/// A locked data directory in which a member is being created.
pub(crate) struct Target {
    pub(crate) runtime: Runtime,
    pub(crate) platform: Platform,
    _log_lock: Option<File>,
}

impl Target {
    /// Creates the directories of these flags if necessary, and locks them.
    pub(crate) fn lock(flags: &flags::Flags) -> Result<Target, String> {
        let directory = flags.data_dir();
        let log_lock = wal_dir::place(&directory, flags.wal_dir.as_deref())?;
        let platform = real::platform(&directory).map_err(|error| error.to_string())?;
        let runtime = runtime()?;
        let locked = runtime.block_on(platform.disk.lock());
        locked.map_err(|error| format!("lock the data directory: {error}"))?;
        Ok(Target { runtime, platform, _log_lock: log_lock })
    }

    /// Feeds the contents of a file to `write`, as the chunks of a snapshot for a cluster.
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
            (read.await.expect("reading a file does not panic"), written)
        });
        match imported {
            // Of two errors the file's is the cause, unless the writer stopped taking chunks.
            (Err(error), _) if !matches!(error, ReadError::Refused(_)) => Err(error.to_string()),
            (_, Err(error)) => Err(error.to_string()),
            (Err(error), Ok(_)) => Err(error.to_string()),
            (Ok(()), Ok(value)) => Ok(value),
        }
    }
}
