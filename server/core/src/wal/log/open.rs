//! Opens the WAL: recovers the existing segments, or creates the first one.

use std::sync::Arc;

use super::directory::Directory;
use super::sweep::Sweeps;
use super::{Options, Wal};
use crate::identity::Identity;
use crate::platform::{Disk, Open};
use crate::probe;
use crate::wal::error::{WalError, io_error};
use crate::wal::layout::next_page;
use crate::wal::recover::{self, COPY_SUFFIX, Recovered};
use crate::wal::segment::{SPARE_SUFFIX, segment_number, segment_path};

impl Wal {
    /// Opens the WAL in `dir`, creating it if necessary, and returns it with its recovered contents.
    pub async fn open(
        disk: Arc<dyn Disk>,
        dir: &str,
        identity: Identity,
        options: Options,
    ) -> Result<(Wal, Recovered), WalError> {
        disk.create_dir(dir).await.map_err(|source| io_error("create", dir, source))?;
        let parent = dir.rsplit_once('/').map_or("", |(parent, _)| parent);
        disk.sync_dir(parent).await.map_err(|source| io_error("sync", parent, source))?;
        let names = disk.list(dir).await.map_err(|source| io_error("list", dir, source))?;
        let numbers: Vec<u64> = names.iter().filter_map(|name| segment_number(name)).collect();
        for name in names.iter().filter(|name| name.ends_with(COPY_SUFFIX)) {
            probe!("wal unfinished copy found");
            let path = format!("{dir}/{name}");
            disk.remove(&path).await.map_err(|source| io_error("remove", &path, source))?;
        }
        // Spare files from an earlier process have unknown contents, so they are unsafe to reuse.
        for name in names.iter().filter(|name| name.ends_with(SPARE_SUFFIX)) {
            let path = format!("{dir}/{name}");
            disk.remove(&path).await.map_err(|source| io_error("remove", &path, source))?;
        }
        let end = recover::read(&*disk, dir, identity, &numbers, options.rejects_rot).await?;
        let (sequence, crc, torn_bytes) = (end.sequence, end.crc, end.torn_bytes);
        let life = end.content.life;
        let (hard_state, start, entries) = end.content.finish().map_err(|damage| {
            let number = end.segments.last().map_or(1, |segment| segment.number);
            WalError::Corrupt { path: segment_path(dir, number), offset: end.at, damage }
        })?;
        let is_new = end.file.is_none();
        let recovered = Recovered { hard_state, snapshot: start, entries, life, torn_bytes };
        let file = if let Some(file) = end.file {
            file
        } else {
            let path = segment_path(dir, 1);
            let file = disk.open(&path, Open::Truncate).await;
            file.map_err(|source| io_error("create", &path, source))?
        };
        let mut wal = Wal {
            directory: Directory::new(disk.clone(), dir),
            disk,
            dir: dir.to_owned(),
            identity,
            options,
            segments: end.segments,
            spares: Vec::new(),
            spares_max: options.spare_segments,
            sweeps: Sweeps::default(),
            file,
            stamp: end.stamp,
            written: end.at,
            filled: next_page(end.at),
            stale_end: 0,
            buffer: Vec::new(),
            unsynced_bytes: 0,
            synced_bytes: 0,
            sequence,
            crc,
            durable: sequence,
            unsealed: true,
            holds_vote: false,
            writes: Vec::new(),
            hard_state,
            life,
            start: recovered.snapshot.clone(),
            cut: 0,
            next_cut: 0,
            last_index: recovered.last_index(),
            poisoned: false,
            meters: None,
        };
        if is_new {
            wal.begin_segment(1).await?;
        }
        Ok((wal, recovered))
    }
}
