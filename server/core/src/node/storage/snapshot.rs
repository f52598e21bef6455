//! Opens the state file, and exports, imports and installs snapshots. A crash at any point leaves either the old store
//! or the new one.

use std::io::ErrorKind;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join;
use tokio::sync::mpsc;

use crate::consensus::types::SnapshotMark;
use crate::identity::Identity;
use crate::limits::StoreLimits;
use crate::mvcc::{Import, LoadedRecords, Opened, OutlineBatch, Reader, Store, StoreError};
use crate::node::Fatal;
use crate::node::handle::Shared;
use crate::platform::{Disk, File, Open, Platform, blocking, reading};
use crate::{planted, probe};

/// Name of the state file, whichever backend is used.
pub const STATE_FILE: &str = "state.redb";
/// Name of the temporary state file for a new or imported store. Startup deletes any leftover.
pub const STATE_FILE_NEW: &str = "state.new";

/// Number of snapshot chunks to read ahead of the consumer.
const CHUNKS_AHEAD: usize = 4;

/// Opens the store at startup, or creates an empty one.
///
/// Creation takes several writes, so it uses the temporary name and renames the file only when it is complete.
pub async fn open_state(
    platform: &Platform,
    identity: Identity,
    limits: StoreLimits,
) -> Result<Store, Fatal> {
    let disk = &platform.disk;
    remove_if_there(disk, STATE_FILE_NEW).await?;
    let name = match disk.open(STATE_FILE, Open::Existing).await {
        Err(error) if error.kind() == ErrorKind::NotFound => STATE_FILE_NEW,
        opened => {
            let file = opened.map_err(Fatal::io(format!("open {STATE_FILE}")))?;
            ensure_durable(&*file).await?;
            STATE_FILE
        }
    };
    let name = if planted!("state_created_in_place") { STATE_FILE } else { name };
    let file = disk.state_file(name).map_err(Fatal::io(format!("open {name}")))?;
    let opened = blocking(disk, move || Opened::open(file, identity, limits)).await;
    let (opened, reader, contents) = opened?;
    let contents = read_contents(disk, reader, contents).await;
    // Apply `?` on the blocking thread: an error drops `opened`, and closing the file writes to it.
    let store = blocking(disk, move || opened.finish(contents?)).await?;
    if name != STATE_FILE {
        disk.rename(name, STATE_FILE).await.map_err(Fatal::io(format!("rename {name}")))?;
    }
    disk.sync_dir("").await.map_err(Fatal::io("sync the data directory"))?;
    Ok(store)
}

/// Reads all records, sorting each batch while the next is being read.
async fn read_contents(
    disk: &Arc<dyn Disk>,
    mut reader: Reader,
    mut contents: LoadedRecords,
) -> Result<LoadedRecords, StoreError> {
    let (mut next, mut before) = (OutlineBatch::default(), OutlineBatch::default());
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

/// Starts to export a consistent snapshot. Returns its metadata, a channel of chunks, and the future that produces
/// them, which the caller must poll. Only a few chunks are read ahead. A snapshot for an arbiter `is_keyless`.
pub async fn read(
    shared: &Shared,
    is_keyless: bool,
) -> Result<(SnapshotMark, mpsc::Receiver<Bytes>, impl Future<Output = Result<(), Fatal>>), Fatal> {
    let disk = shared.platform.disk.clone();
    let store = shared.store();
    // Keep the store open for the whole export, even if a snapshot replaces it.
    let (exported, mut store) = reading(&disk, move || (store.export_for(is_keyless), store)).await;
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
                        probe!("snapshot export aborted");
                        break Ok(());
                    }
                }
            }
        };
        drop(sender);
        // Dropping the last reference closes the store, which writes and fsyncs.
        blocking(&disk, move || {
            drop(export);
            drop(store);
        })
        .await;
        read
    };
    Ok((mark, chunks, read))
}

/// Imports a snapshot into the temporary state file and fsyncs it. With `is_tight` the file has no unused space.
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

/// Durably renames the temporary state file over the state file.
pub async fn put_in_place(disk: &Arc<dyn Disk>) -> Result<(), Fatal> {
    disk.rename(STATE_FILE_NEW, STATE_FILE).await.map_err(Fatal::io("rename state.new"))?;
    disk.sync_dir("").await.map_err(Fatal::io("sync the data directory"))?;
    probe!("snapshot in place");
    Ok(())
}

/// Replaces the current store with `store`, which was imported into the temporary state file.
pub(crate) async fn install(shared: &Shared, mut store: Store) -> Result<Arc<Store>, Fatal> {
    let disk = &shared.platform.disk;
    put_in_place(disk).await?;
    store.tell_standing();
    probe::storage(probe::StorageEvent::Flushed(store.applied().index));
    store.meters = Some(Arc::clone(&shared.meters));
    let store = Arc::new(store);
    if planted!("snapshot_gets_old_applied_index") {
        let (new, old) = (Arc::clone(&store), shared.store().applied());
        blocking(disk, move || new.commit_mark_early(old)).await?;
    }
    let before =
        std::mem::replace(&mut *shared.store.write().expect("lock poisoned"), Arc::clone(&store));
    // Closing the old store writes and fsyncs.
    blocking(disk, move || drop(before)).await;
    Ok(store)
}

/// Ensures that reads of the state file return only durable data, before the store and the WAL rely on it.
///
/// Some pages may exist only in the page cache. If the process was killed before its `fdatasync`, syncing now makes
/// them durable. If an `fdatasync` failed, they are marked clean but are not on disk, so they must be evicted. Nothing
/// is rewritten in place, because a power loss during that write could corrupt intact data.
pub async fn ensure_durable(file: &dyn File) -> Result<(), Fatal> {
    if planted!("state_opened_from_page_cache") {
        return Ok(());
    }
    if planted!("start_rewrites_state_in_place") {
        let written_back = async {
            let bytes = file.read_at(0, file.len().await? as usize).await?;
            file.write_at(0, Bytes::from(bytes)).await
        };
        written_back.await.map_err(Fatal::io(format!("write back {STATE_FILE}")))?;
    }
    file.sync_data().await.map_err(Fatal::io(format!("sync {STATE_FILE}")))?;
    file.forget_cached().await.map_err(Fatal::io(format!("drop the cached pages of {STATE_FILE}")))
}

/// Removes a file if it exists.
pub async fn remove_if_there(disk: &Arc<dyn Disk>, path: &str) -> Result<(), Fatal> {
    match disk.remove(path).await {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(Fatal::io(format!("remove {path}"))(error)),
    }
}

#[cfg(not(madsim))]
#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::command::Body;
    use crate::mvcc::tests::{IDENTITY, apply_one, put};
    use crate::platform::real::{Security, Syncs, secure_platform};

    #[tokio::test]
    async fn startup_creates_or_reopens_the_store_and_deletes_a_leftover() {
        let scratch = tempfile::tempdir().unwrap();
        let folder = scratch.path().join("folder");
        let platform = secure_platform(&folder, Security::default(), Syncs::Skipped).unwrap();
        let (state, leftover) = (folder.join(STATE_FILE), folder.join(STATE_FILE_NEW));
        for has_leftover in [false, true] {
            for revision in [1, 2] {
                if has_leftover {
                    fs::write(&leftover, "an interrupted import").unwrap();
                }
                let store = open_state(&platform, IDENTITY, StoreLimits::default()).await.unwrap();
                assert_eq!((store.revision(), leftover.exists()), (revision, false));
                apply_one(&store, Body::Put(put("k", "v"))).unwrap();
                store.flush().unwrap();
            }
            fs::remove_file(&state).unwrap();
        }
    }
}
