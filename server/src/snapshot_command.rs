//! `mettled snapshot …`: files as `etcdctl snapshot save` stores them, of this server or of etcd. They are saved of a
//! member that does not run, looked at, and restored.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use tokio::runtime::Runtime;
use tokio::sync::mpsc;

use crate::bolt::{ReadError, Source};
use crate::etcd_file::{Reader, Summary, Waived};
use crate::flags::{self, StartError, Started};
use crate::node::ballast;
use crate::node::snapshot::{STATE_FILE, STATE_FILE_NEW};
use crate::platform::real;
use crate::{server, wal_dir};

mod save;

/// What `mettled snapshot` answers to anything else.
const USAGE: &str = "\
mettled snapshot save FILE --data-dir DIR [--wal-dir DIR]
mettled snapshot status FILE
mettled snapshot restore FILE [--skip-hash-check] [--drop-auth] [--bump-revision N --mark-compacted] [the flags that \
the member will be started with]

Save takes what a member holds that does not run; `mettled export FILE --format etcd --data-dir DIR` does the same. \
One that runs is asked with `etcdctl snapshot save`.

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
    mut words: Vec<String>,
    environment: impl Iterator<Item = (String, String)>,
) -> Result<String, String> {
    if let [word, file, flags @ ..] = &words[..]
        && word == "save"
        && !file.starts_with('-')
    {
        return save::save(file, &read(flags, environment)?);
    }
    let bump = bump(&mut words)?;
    let mut has = |flag: &str| {
        let before = words.len();
        words.retain(|word| word != flag);
        words.len() < before
    };
    if has("--mark-compacted") != bump.is_some() {
        return Err("--bump-revision and --mark-compacted go together".to_owned());
    }
    let mut waived = Waived { hash: has("--skip-hash-check"), auth: has("--drop-auth") };
    match &words[..] {
        [word, path] if word == "status" => {
            waived.auth = true;
            let Summary { revision, compact_revision, changes, leases } =
                open(path, waived)?.summary();
            Ok(format!(
                "revision {revision}, compacted at {compact_revision}, {changes} changes, {leases} leases"
            ))
        }
        [word, path, flags @ ..] if word == "restore" && !path.starts_with('-') => {
            let mut reader = open(path, waived)?;
            if let Some(revisions) = bump {
                reader.bump(revisions);
            }
            let flags = read(flags, environment)?;
            if is_of_etcd(&flags.data_dir()) {
                return Err(format!("{}: holds the data of an etcd", flags.data_dir().display()));
            }
            let said = begin_with(reader, &flags).map_err(|error| format!("{path}: {error}"))?;
            Ok(format!("{said}\n{SAME_IDS}"))
        }
        _ => Err(USAGE.to_owned()),
    }
}

/// Whether a directory holds the data of an etcd, and none of this server.
pub fn is_of_etcd(data_dir: &Path) -> bool {
    data_dir.join(MEMBER).is_dir() && !has_log(data_dir)
}

/// The folder of the log alone says nothing: it may be a disk of its own, or a link that `--wal-dir` made.
fn has_log(data_dir: &Path) -> bool {
    let Ok(mut files) = data_dir.join(crate::wal::DIR).read_dir() else { return false };
    files.any(|file| file.is_ok_and(|file| is_segment(&file.path())))
}

/// Whether a file is a segment of a log, by its name: etcd's are called as those of this server.
pub(crate) fn is_segment(path: &Path) -> bool {
    path.extension().is_some_and(|end| end == "wal")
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

/// Takes `--bump-revision N` out of the words.
fn bump(words: &mut Vec<String>) -> Result<Option<i64>, String> {
    let Some(count) = take(words, "--bump-revision") else { return Ok(None) };
    let revisions = count.parse().ok().filter(|revisions| *revisions > 0);
    revisions.map(Some).ok_or(format!("--bump-revision {count:?}: expected a number of revisions"))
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

/// Begins the member of these flags with what a file holds.
pub(crate) fn begin_with(reader: Reader<Disk>, flags: &flags::Flags) -> Result<String, String> {
    flags.refuse_discovery()?;
    let config = flags.config().map_err(|error| error.to_string())?;
    let identity = config.identity().map_err(|error| error.to_string())?;
    let directory = flags.data_dir();
    let _log_lock = wal_dir::place(&directory, flags.wal_dir.as_deref())?;
    let platform = real::platform(&directory).map_err(|error| error.to_string())?;
    let runtime = runtime()?;
    let (sender, chunks) = mpsc::channel(CHUNKS_AHEAD);
    let summary = reader.summary();
    let read =
        move || reader.chunks(identity.cluster_id, |chunk| sender.blocking_send(chunk).is_ok());
    let restored = runtime.block_on(async {
        let read = tokio::task::spawn_blocking(read);
        let restored = server::restore(&config, &platform, chunks).await;
        (read.await.expect("nobody panics on a file"), restored)
    });
    match restored {
        // Of two errors the file's is the cause, unless nobody took what it holds.
        (Err(error), _) if !matches!(error, ReadError::Refused(_)) => Err(error.to_string()),
        (_, Err(error)) => Err(error.to_string()),
        (Err(error), Ok(())) => Err(error.to_string()),
        (Ok(()), Ok(())) => Ok(format!(
            "member {} has the store of revision {} in {}: start it with the same flags",
            config.name,
            summary.revision,
            directory.display()
        )),
    }
}
