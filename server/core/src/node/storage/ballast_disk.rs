//! A [`Disk`] wrapper that retries writes after releasing the [`Ballast`] on ENOSPC, and retries reads after EIO.

use std::io;
use std::sync::Arc;
use std::time::SystemTime;

use bytes::Bytes;

use crate::node::storage::ballast::Ballast;
use crate::node::storage::read_retry::Attempts;
use crate::platform::{BoxFuture, Disk, File, Open, Space, StateFile};

/// A disk that releases its ballast and retries when a write runs out of space.
pub struct BallastDisk {
    disk: Arc<dyn Disk>,
    ballast: Arc<Ballast>,
}

impl BallastDisk {
    /// Wraps `disk`, which holds `ballast`.
    pub fn new(disk: Arc<dyn Disk>, ballast: Arc<Ballast>) -> BallastDisk {
        BallastDisk { disk, ballast }
    }
}

impl Disk for BallastDisk {
    fn list<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        self.disk.list(dir)
    }

    fn create_dir<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, io::Result<()>> {
        self.disk.create_dir(dir)
    }

    fn open<'a>(&'a self, path: &'a str, mode: Open) -> BoxFuture<'a, io::Result<Arc<dyn File>>> {
        Box::pin(async move {
            let mut opened = self.disk.open(path, mode).await;
            if self.ballast.release_if_full(&opened) {
                opened = self.disk.open(path, mode).await;
            }
            let (path, ballast) = (path.to_owned(), self.ballast.clone());
            Ok(Arc::new(BallastedFile { file: opened?, path, ballast }) as Arc<dyn File>)
        })
    }

    fn rename<'a>(&'a self, from: &'a str, to: &'a str) -> BoxFuture<'a, io::Result<()>> {
        self.disk.rename(from, to)
    }

    fn remove<'a>(&'a self, path: &'a str) -> BoxFuture<'a, io::Result<()>> {
        self.disk.remove(path)
    }

    fn sync_dir<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, io::Result<()>> {
        self.disk.sync_dir(dir)
    }

    fn lock(&self) -> BoxFuture<'_, io::Result<()>> {
        self.disk.lock()
    }

    fn birth<'a>(&'a self, path: &'a str) -> BoxFuture<'a, Option<SystemTime>> {
        self.disk.birth(path)
    }

    fn space(&self) -> BoxFuture<'_, Option<Space>> {
        self.disk.space()
    }

    fn state_file(&self, path: &str) -> io::Result<Box<dyn StateFile>> {
        let file = self.disk.state_file(path)?;
        Ok(Box::new(BallastedStateFile {
            file,
            path: path.to_owned(),
            ballast: self.ballast.clone(),
        }))
    }

    fn run(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        self.disk.run(work)
    }

    fn run_briefly(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        self.disk.run_briefly(work)
    }

    fn store(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        self.disk.store(work)
    }

    fn read(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        self.disk.read(work)
    }
}

struct BallastedFile {
    file: Arc<dyn File>,
    path: String,
    ballast: Arc<Ballast>,
}

impl BallastedFile {
    /// Runs `write`, and repeats it in full if it ran out of space, overwriting any partial result.
    async fn retry_on_enospc<'a, T: Send>(
        &'a self,
        write: impl Fn() -> BoxFuture<'a, io::Result<T>> + Send,
    ) -> io::Result<T> {
        let done = write().await;
        if self.ballast.release_if_full(&done) { write().await } else { done }
    }
}

impl File for BallastedFile {
    fn len(&self) -> BoxFuture<'_, io::Result<u64>> {
        self.file.len()
    }

    fn read_at(&self, offset: u64, len: usize) -> BoxFuture<'_, io::Result<Vec<u8>>> {
        let attempts = Attempts::new(&self.path, offset, len);
        Box::pin(attempts.run_async(move || self.file.read_at(offset, len)))
    }

    fn write_at(&self, offset: u64, bytes: Bytes) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(self.retry_on_enospc(move || self.file.write_at(offset, bytes.clone())))
    }

    fn write_and_sync(
        &self,
        offset: u64,
        bytes: Bytes,
        written: fn(),
    ) -> BoxFuture<'_, io::Result<io::Result<()>>> {
        Box::pin(
            self.retry_on_enospc(move || self.file.write_and_sync(offset, bytes.clone(), written)),
        )
    }

    fn set_len(&self, len: u64) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(self.retry_on_enospc(move || self.file.set_len(len)))
    }

    /// Never retries: after a failed fsync the contents on disk are unknown.
    fn sync_data(&self) -> BoxFuture<'_, io::Result<()>> {
        self.file.sync_data()
    }

    fn forget_cached(&self) -> BoxFuture<'_, io::Result<()>> {
        self.file.forget_cached()
    }

    fn read_from_disk(&self, offset: u64, len: usize) -> BoxFuture<'_, io::Result<Vec<u8>>> {
        self.file.read_from_disk(offset, len)
    }
}

#[derive(Debug)]
struct BallastedStateFile {
    file: Box<dyn StateFile>,
    path: String,
    ballast: Arc<Ballast>,
}

impl StateFile for BallastedStateFile {
    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        Attempts::new(&self.path, offset, out.len()).run(|| self.file.read(offset, out))
    }

    fn is_cached(&self, offset: u64, len: usize) -> bool {
        self.file.is_cached(offset, len)
    }

    fn forget_cached(&self, offset: u64, len: u64) -> io::Result<()> {
        self.file.forget_cached(offset, len)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let set = self.file.set_len(len);
        if self.ballast.release_if_full(&set) { self.file.set_len(len) } else { set }
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let written = self.file.write(offset, bytes);
        if self.ballast.release_if_full(&written) {
            self.file.write(offset, bytes)
        } else {
            written
        }
    }

    fn punch_hole(&self, offset: u64, len: u64) -> io::Result<bool> {
        let punched = self.file.punch_hole(offset, len);
        if self.ballast.release_if_full(&punched) {
            self.file.punch_hole(offset, len)
        } else {
            punched
        }
    }

    fn is_on_reserve(&self) -> bool {
        !self.ballast.is_held()
    }
}
