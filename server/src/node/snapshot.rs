//! Snapshots between disk and peers, and the state's file: a crash at any moment leaves the old state or the
//! new.

use std::io::ErrorKind;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join;
use tokio::sync::mpsc;

use super::Fatal;
use super::handle::Shared;
use crate::consensus::types::SnapshotMark;
use crate::identity::Identity;
use crate::limits::StoreLimits;
use crate::mvcc::{Contents, Import, Opened, Portion, Reader, Store, StoreError};
use crate::platform::{Disk, File, Open, Platform, blocking, reading};
use crate::{planted, probe};

/// The state's file.
pub const STATE_FILE: &str = "state.redb";
/// A state that is being made, empty or from a snapshot; whatever is there at boot is worth nothing.
pub const STATE_FILE_NEW: &str = "state.new";

/// Chunks of a snapshot that are read before the peer takes them.
const CHUNKS_AHEAD: usize = 4;

/// Opens the state at boot, or makes an empty one.
///
/// A new file takes several writes, and is no state before the last. So it gets the state's name only after them.
pub async fn open_state(
    platform: &Platform,
    identity: Identity,
    limits: StoreLimits,
) -> Result<Store, Fatal> {
    let disk = &platform.disk;
    remove_if_there(disk, STATE_FILE_NEW).await?;
    let name = match disk.open(STATE_FILE, Open::Existing).await {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            if planted!("S41") {
                STATE_FILE
            } else {
                STATE_FILE_NEW
            }
        }
        opened => {
            let file = opened.map_err(Fatal::io(format!("open {STATE_FILE}")))?;
            if !planted!("S11") {
                show_durable(&*file).await?;
            }
            STATE_FILE
        }
    };
    let file = disk.state_file(name).map_err(Fatal::io(format!("open {name}")))?;
    let opened = blocking(disk, move || Opened::open(file, identity, limits)).await;
    let (opened, reader, contents) = opened?;
    let contents = read_contents(disk, reader, contents).await;
    // Without the contents the file is closed, which writes.
    let store = blocking(disk, move || opened.finish(contents?)).await?;
    if name != STATE_FILE {
        disk.rename(name, STATE_FILE).await.map_err(Fatal::io(format!("rename {name}")))?;
    }
    disk.sync_dir("").await.map_err(Fatal::io("sync the data directory"))?;
    Ok(store)
}

/// Reads all records. While a portion of them is read, the one before is sorted.
async fn read_contents(
    disk: &Arc<dyn Disk>,
    mut reader: Reader,
    mut contents: Contents,
) -> Result<Contents, StoreError> {
    let (mut next, mut before) = (Portion::default(), Portion::default());
    loop {
        let read = reading(disk, move || (reader.read(&mut next), next, reader));
        let added = blocking(disk, move || {
            contents.add(&before);
            (before, contents)
        });
        let ((is_more, filled, same), (used, more)) = join(read, added).await;
        (next, before, reader, contents) = (used, filled, same, more);
        if !is_more? {
            return Ok(contents);
        }
    }
}

/// Reads the state of one moment, beside all other work. The chunks are to be taken from the receiver; only
/// a few are read ahead.
pub(super) async fn read(
    shared: &Shared,
) -> Result<(SnapshotMark, mpsc::Receiver<Bytes>, impl Future<Output = Result<(), Fatal>>), Fatal> {
    let disk = shared.platform.disk.clone();
    let store = shared.store();
    // The store stays open as long as it is read, though another may have taken its place.
    let (exported, mut store) = reading(&disk, move || (store.export(), store)).await;
    let (mark, mut export) = exported?;
    let (sender, chunks) = mpsc::channel(CHUNKS_AHEAD);
    let read = async move {
        let read = loop {
            let next;
            (next, export, store) =
                reading(&disk, move || (export.next_chunk(), export, store)).await;
            match next {
                Err(error) => break Err(error.into()),
                Ok(None) => break Ok(()),
                Ok(Some(chunk)) => {
                    if sender.send(chunk).await.is_err() {
                        probe!("snapshot export broken off");
                        break Ok(());
                    }
                }
            }
        };
        drop(sender);
        // The last one to hold the store closes it, which writes and syncs.
        blocking(&disk, move || {
            drop(export);
            drop(store);
        })
        .await;
        read
    };
    Ok((mark, chunks, read))
}

/// Writes a snapshot beside the state as it comes, and makes it durable; into a file without gaps if `is_tight`.
pub async fn write(
    platform: &Platform,
    identity: Identity,
    limits: StoreLimits,
    mut chunks: mpsc::Receiver<Bytes>,
    is_tight: bool,
) -> Result<Store, Fatal> {
    let disk = &platform.disk;
    remove_if_there(disk, STATE_FILE_NEW).await?;
    let opener = Arc::clone(disk);
    let begin =
        move || opener.state_file(STATE_FILE_NEW).map(|file| Import::begin(file, identity, limits));
    let begun = reading(disk, begin).await.map_err(Fatal::io("open state.new"))?;
    let written = async {
        let mut import = begun?;
        while let Some(chunk) = chunks.recv().await {
            let is_another = !is_tight && import.has_records();
            let (taken, rest) = reading(disk, move || (import.take(&chunk), import)).await;
            import = rest;
            taken?;
            if is_another {
                probe!("snapshot takes another chunk");
            }
        }
        reading(disk, move || import.finish(is_tight)).await
    };
    match written.await {
        Err(error) if error.is_of_snapshot() => {
            remove_if_there(disk, STATE_FILE_NEW).await?;
            Err(error.into())
        }
        written => {
            probe!("snapshot written, not yet in place");
            Ok(written?)
        }
    }
}

/// Puts the file of a state that was written beside the old one in its place.
pub async fn put_in_place(disk: &Arc<dyn Disk>) -> Result<(), Fatal> {
    disk.rename(STATE_FILE_NEW, STATE_FILE).await.map_err(Fatal::io("rename state.new"))?;
    disk.sync_dir("").await.map_err(Fatal::io("sync the data directory"))?;
    probe!("snapshot in place");
    Ok(())
}

/// Goes on with a state that was written beside the old one.
pub(super) async fn install(shared: &Shared, store: Store) -> Result<Arc<Store>, Fatal> {
    let disk = &shared.platform.disk;
    put_in_place(disk).await?;
    store.tell_standing();
    let store = Arc::new(store);
    if planted!("X13") {
        let (new, old) = (Arc::clone(&store), shared.store().applied());
        blocking(disk, move || new.commit_mark_early(old)).await?;
    }
    let before = std::mem::replace(
        &mut *shared.store.write().expect("no holder panics"),
        Arc::clone(&store),
    );
    // Closing the old state writes and syncs.
    blocking(disk, move || drop(before)).await;
    Ok(store)
}

/// Makes sure that the state's file shows what is durable, before redb and the log build on it.
///
/// It may show what only the page cache has. The process was killed before its `fdatasync`: then one now makes
/// the pages durable. Or an `fdatasync` failed, which leaves the pages clean but not durable: then the cache has
/// to forget them. Nothing is written in place: a power loss meanwhile could damage what was whole.
async fn show_durable(file: &dyn File) -> Result<(), Fatal> {
    if planted!("S18") {
        let written_back = async {
            let bytes = file.read_at(0, file.len().await? as usize).await?;
            file.write_at(0, Bytes::from(bytes)).await
        };
        written_back.await.map_err(Fatal::io(format!("write back {STATE_FILE}")))?;
    }
    file.sync_data().await.map_err(Fatal::io(format!("sync {STATE_FILE}")))?;
    file.forget_cached().await.map_err(Fatal::io(format!("read {STATE_FILE} anew")))
}

/// Removes a file, if it is there.
pub async fn remove_if_there(disk: &Arc<dyn Disk>, path: &str) -> Result<(), Fatal> {
    match disk.remove(path).await {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(Fatal::io(format!("remove {path}"))(error)),
    }
}
