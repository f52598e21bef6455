//! The scrubber: reads state and log from the medium, slowly, so that rot is found while others can still help. After a
//! start it reads the state at once. In every pause it looks after the damaged records that readers have met.
//!
//! Damaged records are fetched from the other members ([`mend`]). Where that fails the member ends, and then takes another
//! member's state. What only a start reads of the state is written anew if it is damaged. A damaged or unreadable log
//! segment is left behind: the state is made durable, and the log begins after it. Only segments that are written to no more are read.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;

use super::event::Event;
use super::findings::Finding;
use super::handle::Shared;
use super::snapshot::STATE_FILE;
use super::{Fatal, mend};
use crate::mvcc::{Revision, StoreError};
use crate::platform::{Disk, Open, Unreadable, reading};
use crate::probe;
use crate::wal::{damage_in, segment_paths};

/// Bytes that are read at a time.
const STEP_BYTES: usize = 1 << 20;
/// Pause between two steps.
const PAUSE: Duration = Duration::from_millis(200);
/// The same in the pass after a start.
const FIRST_PAUSE: Duration = Duration::from_millis(10);

/// Works as long as the member.
///
/// # Errors
/// When the state is damaged, or cannot be read.
pub(crate) async fn run(shared: Arc<Shared>) -> Result<(), Fatal> {
    let Shared { platform, config, .. } = &*shared;
    let findings = &mut shared.findings.listen();
    if shared.store().has_parts() {
        // The start has read no value, and the system has none in its cache.
        state(&shared, findings, FIRST_PAUSE).await?;
    }
    loop {
        rest(&shared, findings, config.limits.scrub_after).await?;
        if !shared.store().has_parts() {
            let cannot = || Fatal::io(format!("read {STATE_FILE} anew"));
            let file = platform.disk.open(STATE_FILE, Open::Existing).await.map_err(cannot())?;
            file.forget_cached().await.map_err(cannot())?;
        }
        state(&shared, findings, PAUSE).await?;
        log(&shared, findings).await?;
    }
}

/// Pauses, and mends meanwhile what readers meet.
async fn rest(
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
        // One record is read. It may have been mended for another reader, or removed.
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
            probe!("damaged part of the state written anew");
            let after = last.map(tracing::field::display);
            tracing::warn!(after, "what a start reads of the state is damaged: it is written anew");
            let _ = shared.inbox.send(Event::StateDamaged).await;
        }
        if upto.is_none() {
            return Ok(());
        }
        last = upto;
        rest(shared, findings, pause).await?;
    }
}

/// Reads so many bytes of records after one, and reads them again after each repair. Returns the last one; none at the end.
async fn step(
    shared: &Shared,
    last: Option<Revision>,
    bytes: usize,
) -> Result<Option<Revision>, Fatal> {
    let read = || {
        // A snapshot may have taken its place since.
        let store = shared.store();
        reading(&shared.platform.disk, move || store.scrub(last, bytes))
    };
    let mut mended = None;
    loop {
        let error = match read().await {
            Err(error @ (StoreError::Corrupt(_) | StoreError::Record { .. })) => error,
            read => return Ok(read?),
        };
        mended = mend::segment(shared, last, bytes, mended).await?;
        if mended.is_none() {
            // A compaction or a snapshot may have taken the damaged record away meanwhile.
            let upto = read().await.map_err(|_| error)?;
            mend::tell_whole(shared, None);
            return Ok(upto);
        }
    }
}

/// Reads a segment in pieces: the log's own writes take turns with them.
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
    let mut paths = segment_paths(&**disk).await.map_err(Fatal::io("list the log"))?;
    paths.pop();
    for path in paths {
        let damage = match read_slowly(&**disk, &path).await {
            // The log was cut meanwhile.
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => match Unreadable::of(&error).map(|read| read.offset as usize) {
                None => return Err(Fatal::io(format!("read {path}"))(error)),
                offset => offset,
            },
            Ok(bytes) => damage_in(&path, &bytes, shared.identity),
        };
        if let Some(offset) = damage {
            if shared.config.limits.wal_spare_segments > 0 && is_gone(&**disk, &path).await {
                // The log was cut meanwhile, and a new segment may have been written over what was read.
                continue;
            }
            probe!("damaged segment left behind");
            tracing::warn!(path, offset, "the log is damaged: it begins anew behind the state");
            let _ = shared.inbox.send(Event::LogDamaged).await;
            return Ok(());
        }
        rest(shared, findings, PAUSE).await?;
    }
    Ok(())
}
