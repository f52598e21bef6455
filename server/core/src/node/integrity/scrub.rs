//! The scrubber: slowly reads the store and the WAL from disk, to find corruption while peers can still repair it.
//!
//! The first pass over the store runs right after startup. Between steps, the scrubber repairs the corrupt records that
//! readers report. Repairs depend on what is corrupt:
//! - Records are fetched from peers ([`record_repair`]). Failing that, the member restarts and copies a peer's store.
//! - Parts of the state file that only startup reads are rewritten from memory.
//! - A corrupt or unreadable WAL segment is dropped, by flushing the store and truncating the WAL up to that index. The
//!   active segment is not scrubbed.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;

use crate::mvcc::{Revision, StoreError};
use crate::node::event::Event;
use crate::node::handle::Shared;
use crate::node::integrity::corruption_reports::Finding;
use crate::node::storage::snapshot::STATE_FILE;
use crate::node::{Fatal, integrity::record_repair};
use crate::platform::{Disk, Open, Unreadable, reading};
use crate::probe;
use crate::wal::{damage_in, segment_paths};

/// Bytes read per step.
const STEP_BYTES: usize = 1 << 20;
/// Delay between two steps.
const PAUSE: Duration = Duration::from_millis(200);
/// Delay between two steps of the first pass after startup.
const FIRST_PAUSE: Duration = Duration::from_millis(10);

/// Runs scrub passes until the member stops.
///
/// # Errors
/// When the store is unreadable, or corrupt beyond online repair.
pub async fn run(shared: Arc<Shared>) -> Result<(), Fatal> {
    let Shared { platform, config, .. } = &*shared;
    let findings = &mut shared.findings.listen();
    if shared.store().has_parts() {
        // Startup read no values, so none have been verified yet and none are in the page cache.
        state(&shared, findings, FIRST_PAUSE).await?;
    }
    loop {
        sleep_and_repair(&shared, findings, config.limits.scrub_after).await?;
        if !shared.store().has_parts() {
            let cannot = || Fatal::io(format!("drop the cached pages of {STATE_FILE}"));
            let file = platform.disk.open(STATE_FILE, Open::Existing).await.map_err(cannot())?;
            file.forget_cached().await.map_err(cannot())?;
        }
        state(&shared, findings, PAUSE).await?;
        log(&shared, findings).await?;
    }
}

/// Sleeps for `pause`, and meanwhile repairs the corrupt records that readers report.
async fn sleep_and_repair(
    shared: &Shared,
    findings: &mut mpsc::Receiver<Finding>,
    pause: Duration,
) -> Result<(), Fatal> {
    let clock = &shared.platform.clock;
    let until = clock.now() + pause;
    loop {
        let timer = clock.sleep_until(until);
        let (revision, reply) = tokio::select! {
            biased;
            () = timer => return Ok(()),
            Some(finding) = findings.recv() => finding,
        };
        // Scrub only this record. It may already have been repaired for another reader, or removed.
        step(shared, Some(revision.before()), 1).await?;
        let _ = reply.send(());
    }
}

async fn state(
    shared: &Shared,
    findings: &mut mpsc::Receiver<Finding>,
    pause: Duration,
) -> Result<(), Fatal> {
    let disk = &shared.platform.disk;
    let mut last = None;
    loop {
        let upto = step(shared, last, STEP_BYTES).await?;
        let store = shared.store();
        if !reading(disk, move || store.is_file_whole(last, upto)).await? {
            probe!("damaged part of the state rewritten");
            let after = last.map(tracing::field::display);
            tracing::warn!(
                after,
                "state file metadata needed at startup is corrupt: rewriting it from memory"
            );
            let _ = shared.inbox.send(Event::StateDamaged).await;
        }
        if upto.is_none() {
            return Ok(());
        }
        last = upto;
        sleep_and_repair(shared, findings, pause).await?;
    }
}

/// Verifies about `bytes` bytes of records after revision `last`, and rereads them after each repair. Returns the last
/// revision read, or `None` at the end of the store.
async fn step(
    shared: &Shared,
    last: Option<Revision>,
    bytes: usize,
) -> Result<Option<Revision>, Fatal> {
    let read = || {
        // Fetch the store for each read, because a snapshot may have replaced it.
        let store = shared.store();
        reading(&shared.platform.disk, move || store.scrub(last, bytes))
    };
    let mut mended = None;
    loop {
        let error = match read().await {
            Err(error @ (StoreError::Corrupt(_) | StoreError::Record { .. })) => error,
            read => return Ok(read?),
        };
        mended = record_repair::segment(shared, last, bytes, mended).await?;
        if mended.is_none() {
            // A compaction or a snapshot may have removed the corrupt record in the meantime.
            let upto = read().await.map_err(|_| error)?;
            record_repair::report_repaired(shared, None);
            return Ok(upto);
        }
    }
}

/// Reads a WAL segment in chunks, so that WAL writes can interleave with the reads.
async fn read_slowly(disk: &dyn Disk, path: &str) -> io::Result<Vec<u8>> {
    let file = disk.open(path, Open::Existing).await?;
    file.forget_cached().await?;
    let len = file.len().await? as usize;
    let mut bytes = Vec::with_capacity(len);
    while bytes.len() < len {
        let piece = file.read_at(bytes.len() as u64, STEP_BYTES.min(len - bytes.len())).await?;
        if piece.is_empty() {
            break;
        }
        bytes.extend_from_slice(&piece);
    }
    Ok(bytes)
}

async fn is_gone(disk: &dyn Disk, path: &str) -> bool {
    disk.open(path, Open::Existing)
        .await
        .is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

async fn log(shared: &Shared, findings: &mut mpsc::Receiver<Finding>) -> Result<(), Fatal> {
    let disk = &shared.platform.disk;
    let mut paths = segment_paths(&**disk).await.map_err(Fatal::io("list the WAL segments"))?;
    paths.pop();
    for path in paths {
        let damage = match read_slowly(&**disk, &path).await {
            // The segment was removed by a truncation in the meantime.
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => match Unreadable::of(&error).map(|read| read.offset as usize) {
                None => return Err(Fatal::io(format!("read {path}"))(error)),
                offset => offset,
            },
            Ok(bytes) => damage_in(&path, &bytes, shared.identity),
        };
        if let Some(offset) = damage {
            if shared.config.limits.wal_spare_segments > 0 && is_gone(&**disk, &path).await {
                // The segment was truncated away and may have been recycled while it was being read.
                continue;
            }
            probe!("scrub found a damaged wal segment");
            tracing::warn!(
                path,
                offset,
                "a WAL segment is corrupt: flushing the store and truncating the WAL"
            );
            let _ = shared.inbox.send(Event::LogDamaged).await;
            return Ok(());
        }
        sleep_and_repair(shared, findings, PAUSE).await?;
    }
    Ok(())
}
