//! The real data directory, accessed through dedicated I/O threads.
//!
//! There is one thread each for WAL I/O, path operations, applying entries and flushing the state file, plus a pool
//! for readers.

use std::fs::{self, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt as _};
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use bytes::Bytes;

use super::directory::{create_dir, create_dir_durably};
use super::state_file::RealStateFile;
use super::worker::Worker;
use crate::{BoxFuture, Disk, File, Open, Space, StateFile};

/// The lock file, held until the process exits. Two servers sharing a data directory would corrupt it.
const LOCK: &str = "LOCK";

/// The file system under one root directory.
pub(super) struct RealDisk {
    root: PathBuf,
    files: Worker,
    /// Runs all path operations, in order. Separate from `files` so that a slow unlink never delays a WAL append.
    names: Worker,
    applier: Worker,
    store: Worker,
    readers: Worker,
    syncs: Syncs,
    /// The lock file. Kept open, because closing it releases the lock.
    lock: Arc<Mutex<Option<fs::File>>>,
}

/// Whether fsync calls are executed or skipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syncs {
    /// Every fsync is executed.
    Real,
    /// Data stays in the page cache. It survives a process crash, but a power failure can lose any of it.
    Skipped,
}

impl Syncs {
    pub(super) fn data(self, file: &fs::File) -> io::Result<()> {
        if self == Syncs::Real { file.sync_data() } else { Ok(()) }
    }

    /// Writes bytes that the caller fsyncs next, using direct I/O where possible.
    fn write(self, file: &fs::File, offset: u64, bytes: &[u8]) -> io::Result<()> {
        #[cfg(target_os = "linux")]
        if self == Syncs::Real {
            return super::direct_io::write(file, offset, bytes);
        }
        file.write_all_at(bytes, offset)
    }
}

impl RealDisk {
    pub(super) fn open(root: &Path, syncs: Syncs) -> io::Result<RealDisk> {
        match syncs {
            Syncs::Real => create_dir_durably(root)?,
            Syncs::Skipped => create_dir(root)?,
        }
        Ok(RealDisk {
            root: root.to_owned(),
            files: Worker::start("mettle-files", 1)?,
            names: Worker::start("mettle-names", 1)?,
            applier: Worker::start("mettle-applier", 1)?,
            store: Worker::start("mettle-store", 1)?,
            readers: Worker::start_background("mettle-reader", readers())?,
            syncs,
            lock: Arc::default(),
        })
    }

    /// Resolves `path` against the root. Rejects paths that could escape the data directory.
    fn resolve(&self, path: &str) -> io::Result<PathBuf> {
        let inside = Path::new(path).components().all(|part| matches!(part, Component::Normal(_)));
        if inside {
            Ok(self.root.join(path))
        } else {
            let message = format!("path {path:?} is outside the data directory");
            Err(io::Error::new(io::ErrorKind::InvalidInput, message))
        }
    }

    fn on<T: Send + 'static>(
        &self,
        path: &str,
        work: impl FnOnce(PathBuf) -> io::Result<T> + Send + 'static,
    ) -> BoxFuture<'static, io::Result<T>> {
        match self.resolve(path) {
            Ok(path) => self.names.submit(move || work(path)),
            Err(error) => Box::pin(std::future::ready(Err(error))),
        }
    }
}

impl Disk for RealDisk {
    fn list<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        self.on(dir, |dir| {
            let mut names = Vec::new();
            for entry in fs::read_dir(dir)? {
                // The server never creates a name that is not UTF-8, so skip such files.
                if let Ok(name) = entry?.file_name().into_string() {
                    names.push(name);
                }
            }
            names.sort();
            Ok(names)
        })
    }

    fn create_dir<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, io::Result<()>> {
        self.on(dir, |dir| create_dir(&dir))
    }

    fn open<'a>(&'a self, path: &'a str, mode: Open) -> BoxFuture<'a, io::Result<Arc<dyn File>>> {
        let (files, syncs) = (self.files.clone(), self.syncs);
        Box::pin(async move {
            if mode == Open::Truncate {
                // Drain the queue first, so that a cancelled write cannot land in the truncated file.
                files.submit(|| ()).await;
            }
            let opened = self.on(path, move |path| {
                let file = Arc::new(open(&path, mode)?);
                Ok(Arc::new(RealFile { file, files, syncs }) as Arc<dyn File>)
            });
            opened.await
        })
    }

    fn rename<'a>(&'a self, from: &'a str, to: &'a str) -> BoxFuture<'a, io::Result<()>> {
        match self.resolve(to) {
            Ok(to) => self.on(from, |from| fs::rename(from, to)),
            Err(error) => Box::pin(std::future::ready(Err(error))),
        }
    }

    fn remove<'a>(&'a self, path: &'a str) -> BoxFuture<'a, io::Result<()>> {
        self.on(path, fs::remove_file)
    }

    fn sync_dir<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, io::Result<()>> {
        let syncs = self.syncs;
        self.on(dir, move |dir| {
            let dir = fs::File::open(dir)?;
            if syncs == Syncs::Real { dir.sync_all() } else { Ok(()) }
        })
    }

    fn lock(&self) -> BoxFuture<'_, io::Result<()>> {
        let held = Arc::clone(&self.lock);
        self.on(LOCK, move |path| {
            let mut held = held.lock().expect("lock poisoned");
            if held.is_some() {
                return Ok(());
            }
            let told = |error: io::Error| {
                io::Error::new(error.kind(), format!("{}: {error}", path.display()))
            };
            let file = open(&path, Open::Create).map_err(told)?;
            match file.try_lock() {
                Ok(()) => {
                    *held = Some(file);
                    Ok(())
                }
                Err(TryLockError::WouldBlock) => Err(io::Error::new(
                    io::ErrorKind::WouldBlock,
                    format!("{} is locked: another server uses this directory", path.display()),
                )),
                Err(TryLockError::Error(error)) => Err(error),
            }
        })
    }

    fn birth<'a>(&'a self, path: &'a str) -> BoxFuture<'a, Option<SystemTime>> {
        Box::pin(async move { self.on(path, |path| fs::metadata(path)?.created()).await.ok() })
    }

    fn space(&self) -> BoxFuture<'_, Option<Space>> {
        let root = self.root.clone();
        self.names.submit(move || {
            let stat = rustix::fs::statvfs(&root).ok()?;
            Some(Space {
                total: stat.f_blocks * stat.f_frsize,
                free: stat.f_bavail * stat.f_frsize,
            })
        })
    }

    fn state_file(&self, path: &str) -> io::Result<Box<dyn StateFile>> {
        let file = open(&self.resolve(path)?, Open::Create)?;
        Ok(Box::new(RealStateFile::new(file, self.syncs)))
    }

    fn run(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        self.applier.submit(work)
    }

    fn run_briefly(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        work();
        Box::pin(std::future::ready(()))
    }

    fn store(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        self.store.submit(work)
    }

    fn read(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        self.readers.submit(work)
    }
}

/// Returns the reader pool size: one thread per core, but at least two so that one long range read blocks no others.
pub(super) fn readers() -> usize {
    std::thread::available_parallelism().map_or(2, |cores| cores.get().max(2))
}

fn open(path: &Path, mode: Open) -> io::Result<fs::File> {
    OpenOptions::new()
        .mode(0o600)
        .read(true)
        .write(true)
        .create(mode != Open::Existing)
        .truncate(mode == Open::Truncate)
        .open(path)
}

struct RealFile {
    file: Arc<fs::File>,
    files: Worker,
    syncs: Syncs,
}

impl RealFile {
    fn on<T: Send + 'static>(
        &self,
        work: impl FnOnce(&fs::File) -> io::Result<T> + Send + 'static,
    ) -> BoxFuture<'static, io::Result<T>> {
        let file = Arc::clone(&self.file);
        self.files.submit(move || work(&file))
    }
}

impl File for RealFile {
    fn len(&self) -> BoxFuture<'_, io::Result<u64>> {
        self.on(|file| Ok(file.metadata()?.len()))
    }

    fn read_at(&self, offset: u64, len: usize) -> BoxFuture<'_, io::Result<Vec<u8>>> {
        self.on(move |file| {
            // Cap the buffer at the remaining file size, however large `len` is.
            let rest = file.metadata()?.len().saturating_sub(offset);
            let mut bytes = vec![0; len.min(usize::try_from(rest).unwrap_or(usize::MAX))];
            let mut read = 0;
            while read < bytes.len() {
                match file.read_at(&mut bytes[read..], offset + read as u64) {
                    Ok(0) => break,
                    Ok(count) => read += count,
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                    Err(error) => return Err(error),
                }
            }
            bytes.truncate(read);
            Ok(bytes)
        })
    }

    fn write_at(&self, offset: u64, bytes: Bytes) -> BoxFuture<'_, io::Result<()>> {
        self.on(move |file| file.write_all_at(&bytes, offset))
    }

    fn set_len(&self, len: u64) -> BoxFuture<'_, io::Result<()>> {
        self.on(move |file| file.set_len(len))
    }

    fn sync_data(&self) -> BoxFuture<'_, io::Result<()>> {
        let syncs = self.syncs;
        self.on(move |file| syncs.data(file))
    }

    fn write_and_sync(
        &self,
        offset: u64,
        bytes: Bytes,
        written: fn(),
    ) -> BoxFuture<'_, io::Result<io::Result<()>>> {
        let syncs = self.syncs;
        self.on(move |file| {
            syncs.write(file, offset, &bytes)?;
            written();
            Ok(syncs.data(file))
        })
    }

    #[cfg(target_os = "linux")]
    fn forget_cached(&self) -> BoxFuture<'_, io::Result<()>> {
        self.on(|file| Ok(rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed)?))
    }

    #[cfg(target_os = "linux")]
    fn read_from_disk(&self, offset: u64, len: usize) -> BoxFuture<'_, io::Result<Vec<u8>>> {
        Box::pin(async move {
            if let Some(bytes) =
                self.on(move |file| super::direct_io::read(file, offset, len)).await?
            {
                return Ok(bytes);
            }
            self.forget_cached().await?;
            self.read_at(offset, len).await
        })
    }

    /// Does nothing: only Linux can evict a file from the page cache, so later reads may return cached bytes.
    #[cfg(not(target_os = "linux"))]
    fn forget_cached(&self) -> BoxFuture<'_, io::Result<()>> {
        self.on(|_| Ok(()))
    }
}
