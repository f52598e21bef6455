//! Reads and changes the files of a data directory for the startup driver. Every change is durable when it returns.

use std::io::{self, ErrorKind};
use std::sync::Arc;

use mettle_core::identity::Identity;
use mettle_core::limits::StoreLimits;
use mettle_core::mvcc::{self, record};
use mettle_core::node::Fatal;
use mettle_core::node::membership::known_peers_file;
use mettle_core::node::membership::members_file::{self, MembersFile};
use mettle_core::node::storage::atomic_file;
use mettle_core::node::storage::snapshot::{STATE_FILE, ensure_durable, remove_if_there};
use mettle_core::platform::{Disk, Open, Platform, StateFile, Unreadable, blocking};
use mettle_core::wal;

use super::startup::{Effect, Files, Marker, Record};
use crate::{planted, probe};

const RECORD_FILE: &str = "identity";
/// The checksum's salt names the format, so a record of a later format counts as missing and is imported again.
const RECORD_SALT: &[u8] = b"identity 1";
/// Directory with one numbered subdirectory for each time that data was set aside.
const SET_ASIDE: &str = "set-aside";
/// Maximum number of subdirectories in `SET_ASIDE`. A repair that needs another one waits.
const SET_ASIDE_MAX: u8 = 16;
/// A file is copied page by page, so that an unreadable page costs no other.
const PAGE: usize = 4096;

pub(super) async fn list(platform: &Platform, limits: StoreLimits) -> Result<Files, Fatal> {
    let disk = &platform.disk;
    let names = names_in(disk, "").await?;
    let has = |name: &str| names.iter().any(|it| it == name);
    let sealed =
        if has(RECORD_FILE) { atomic_file::read(&**disk, RECORD_FILE).await.ok() } else { None };
    let mut files = Files {
        record: sealed.and_then(|sealed| record::open(RECORD_SALT, &sealed).ok()),
        markers: Marker::FILES.iter().filter(|it| has(it.1)).map(|it| it.0).collect(),
        members: MembersFile::read(&**disk).await,
        owner: wal::owner(&**disk).await.map_err(Fatal::io("read the WAL header"))?,
        has_log: !log_paths(disk).await?.is_empty(),
        has_state: has(STATE_FILE),
        is_copy: super::birth_stamp::is_copied(&**disk).await,
        free_slot: if has(SET_ASIDE) { free_slot(disk).await? } else { Some(1) },
    };
    // Without a WAL, the state file proves nothing: it may be a copy from another member.
    if files.has_log && files.owner.is_none() && files.record.is_none() && files.members.is_none() {
        files.owner = other_owner(disk, limits).await?;
    }
    Ok(files)
}

/// Returns the ids in a later WAL segment or in the state file.
async fn other_owner(disk: &Arc<dyn Disk>, limits: StoreLimits) -> Result<Option<Identity>, Fatal> {
    if let Some(identity) = wal::salvage::owner(&**disk).await {
        return Ok(Some(identity));
    }
    // `state_file` would create a missing file.
    let Ok(existing) = disk.open(STATE_FILE, Open::Existing).await else { return Ok(None) };
    let syncs = true;
    let syncs = if planted!("identity_read_from_page_cache") { false } else { syncs };
    if syncs {
        ensure_durable(&*existing).await?;
    }
    let Ok(file) = disk.state_file(STATE_FILE).map(Arc::<dyn StateFile>::from) else {
        return Ok(None);
    };
    Ok(blocking(disk, move || mvcc::salvage::owner(&file, limits)).await)
}

/// Carries out an effect that needs nothing but the directory.
pub(super) async fn change(disk: &Arc<dyn Disk>, effect: &Effect) -> Result<(), Fatal> {
    match effect {
        Effect::Save(record) => save(disk, record).await,
        Effect::SaveMembers(file) => {
            file.write(&**disk).await.map_err(Fatal::io("write the members file"))
        }
        Effect::SetAside { slot, with_log } => set_aside(disk, *slot, *with_log).await,
        Effect::RemoveState => remove(disk, STATE_FILE).await,
        Effect::Erase => erase(disk).await,
        _ => unreachable!("the driver carries out {effect:?}"),
    }
}

/// Writes the record. The markers on disk never say more than the record, so a crash does not make it look out of date.
pub(super) async fn save(disk: &Arc<dyn Disk>, record: &Record) -> Result<(), Fatal> {
    let (names, wanted) = (names_in(disk, "").await?, record.markers());
    let is_there = |name: &str| names.iter().any(|it| it == name);
    for (_, name) in
        Marker::FILES.iter().rev().filter(|it| is_there(it.1) && !wanted.contains(&it.0))
    {
        remove(disk, name).await?;
    }
    // Markers are empty, so they can stand in for the record on a full disk.
    let written = atomic_file::write(&**disk, RECORD_FILE, record::seal(RECORD_SALT, record)).await;
    for (_, name) in Marker::FILES.iter().filter(|it| !is_there(it.1) && wanted.contains(&it.0)) {
        let create = async { disk.open(name, Open::Truncate).await?.sync_data().await };
        create.await.map_err(Fatal::io(format!("write {name}")))?;
        sync(disk, "").await?;
    }
    written.map_err(Fatal::io("write the identity file"))
}

/// The removal is durable only after the next sync of the WAL directory.
pub(super) async fn remove_log(disk: &Arc<dyn Disk>) -> Result<(), Fatal> {
    for path in log_paths(disk).await? {
        remove_if_there(disk, &path).await?;
    }
    Ok(())
}

/// Removes everything that identifies a member. The record goes last, so that an interrupted removal is repeated.
async fn erase(disk: &Arc<dyn Disk>) -> Result<(), Fatal> {
    remove(disk, STATE_FILE).await?;
    remove_log(disk).await?;
    let names = names_in(disk, "").await?;
    // A WAL that returned after a power loss would contradict the next record.
    let syncs = names.iter().any(|it| it == wal::DIR);
    let syncs = if planted!("wal_removal_not_synced") { false } else { syncs };
    if syncs {
        sync(disk, wal::DIR).await?;
    }
    let markers = Marker::FILES.iter().rev().map(|it| it.1);
    let small = [members_file::FILE, known_peers_file::FILE]
        .into_iter()
        .chain(markers)
        .chain([RECORD_FILE]);
    for name in small.filter(|name| names.iter().any(|it| it == name)) {
        remove(disk, name).await?;
    }
    Ok(())
}

/// Moves the WAL if `with_log`, and then the state file, into a subdirectory of `set-aside/`, which is never deleted.
async fn set_aside(disk: &Arc<dyn Disk>, mut slot: u8, with_log: bool) -> Result<(), Fatal> {
    let failed = || Fatal::io("set the member's data aside");
    let paths = if with_log { log_paths(disk).await? } else { Vec::new() };
    if paths.is_empty() && !names_in(disk, "").await?.iter().any(|it| it == STATE_FILE) {
        return Ok(());
    }
    // That move was completed, so these are other files.
    if names_in(disk, &format!("{SET_ASIDE}/{slot}")).await?.iter().any(|it| it == STATE_FILE) {
        let full = "set-aside/ is full: move its contents out of the data directory";
        slot = free_slot(disk).await?.ok_or_else(|| failed()(io::Error::other(full)))?;
    }
    let directory = format!("{SET_ASIDE}/{slot}");
    let log = format!("{directory}/{}", wal::DIR);
    disk.create_dir(&log).await.map_err(failed())?;
    for parent in ["", SET_ASIDE, &directory] {
        sync(disk, parent).await?;
    }
    for path in &paths {
        move_file(disk, path, &format!("{directory}/{path}"), &log).await.map_err(failed())?;
    }
    if !paths.is_empty() {
        sync(disk, &log).await?;
        sync(disk, wal::DIR).await?;
    }
    move_file(disk, STATE_FILE, &format!("{directory}/{STATE_FILE}"), &directory)
        .await
        .map_err(failed())?;
    sync(disk, &directory).await?;
    sync(disk, "").await?;
    probe!("data set aside");
    tracing::error!(
        directory,
        "moved this member's data aside because it may hold writes that the cluster lacks. Use `mettled snapshot save \
         --salvage` to read that directory"
    );
    Ok(())
}

/// Renames a file. If the WAL is on another device, copies the file into the directory `parent` and removes it.
async fn move_file(disk: &Arc<dyn Disk>, from: &str, to: &str, parent: &str) -> io::Result<()> {
    match disk.rename(from, to).await {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        Err(error) if error.kind() == ErrorKind::CrossesDevices => {}
        moved => return moved,
    }
    let (old, new) = (disk.open(from, Open::Existing).await?, disk.open(to, Open::Truncate).await?);
    for offset in (0..old.len().await?).step_by(PAGE) {
        let page = match old.read_at(offset, PAGE).await {
            // No tool could read it either. The filler must not look like the WAL's padding.
            Err(error) if Unreadable::of(&error).is_some() => vec![0xff; PAGE],
            page => page?,
        };
        new.write_at(offset, page.into()).await?;
    }
    new.sync_data().await?;
    disk.sync_dir(parent).await?;
    disk.remove(from).await
}

async fn free_slot(disk: &Arc<dyn Disk>) -> Result<Option<u8>, Fatal> {
    let taken = names_in(disk, SET_ASIDE).await?;
    Ok((1..=SET_ASIDE_MAX).find(|slot| !taken.contains(&slot.to_string())))
}

async fn names_in(disk: &Arc<dyn Disk>, directory: &str) -> Result<Vec<String>, Fatal> {
    match disk.list(directory).await {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        names => names.map_err(Fatal::io("list the data directory")),
    }
}

async fn log_paths(disk: &Arc<dyn Disk>) -> Result<Vec<String>, Fatal> {
    wal::own_paths(&**disk).await.map_err(Fatal::io("list the WAL segments"))
}

async fn remove(disk: &Arc<dyn Disk>, name: &str) -> Result<(), Fatal> {
    remove_if_there(disk, name).await?;
    sync(disk, "").await
}

async fn sync(disk: &Arc<dyn Disk>, directory: &str) -> Result<(), Fatal> {
    disk.sync_dir(directory).await.map_err(Fatal::io("sync the data directory"))
}
