//! A disk in memory whose operations complete at once, on which the server's code opens a copy of a member's files.

use std::collections::BTreeMap;
use std::future::ready;
use std::io::{ErrorKind, Result};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use mettle_platform::{BoxFuture, Disk, File, Open, StateFile};

pub(super) struct MemoryDisk(Mutex<BTreeMap<String, MemoryFile>>);

#[derive(Clone, Debug, Default)]
struct MemoryFile(Arc<Mutex<Vec<u8>>>);

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn done<'a, T: Send + 'a>(value: Option<T>) -> BoxFuture<'a, Result<T>> {
    Box::pin(ready(value.ok_or_else(|| ErrorKind::NotFound.into())))
}

impl MemoryDisk {
    pub(super) fn new(files: BTreeMap<String, Vec<u8>>) -> MemoryDisk {
        let file = |(path, bytes)| (path, MemoryFile(Arc::new(Mutex::new(bytes))));
        MemoryDisk(Mutex::new(files.into_iter().map(file).collect()))
    }
}

impl Disk for MemoryDisk {
    fn list<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, Result<Vec<String>>> {
        let name = |path: &String| Some(path.strip_prefix(dir)?.strip_prefix('/')?.to_owned());
        done(Some(lock(&self.0).keys().filter_map(name).collect()))
    }

    fn create_dir<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<()>> {
        done(Some(()))
    }

    fn open<'a>(&'a self, path: &'a str, mode: Open) -> BoxFuture<'a, Result<Arc<dyn File>>> {
        let mut files = lock(&self.0);
        if mode == Open::Truncate || mode == Open::Create && !files.contains_key(path) {
            files.insert(path.to_owned(), MemoryFile::default());
        }
        done(files.get(path).map(|file| Arc::new(file.clone()) as Arc<dyn File>))
    }

    fn rename<'a>(&'a self, from: &'a str, to: &'a str) -> BoxFuture<'a, Result<()>> {
        let mut files = lock(&self.0);
        done(files.remove(from).map(|file| drop(files.insert(to.to_owned(), file))))
    }

    fn remove<'a>(&'a self, path: &'a str) -> BoxFuture<'a, Result<()>> {
        done(lock(&self.0).remove(path).map(drop))
    }

    fn sync_dir<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<()>> {
        done(Some(()))
    }

    fn lock(&self) -> BoxFuture<'_, Result<()>> {
        done(Some(()))
    }

    /// Creates no file, because a running member must have one.
    fn state_file(&self, path: &str) -> Result<Box<dyn StateFile>> {
        Ok(Box::new(lock(&self.0).get(path).ok_or(ErrorKind::NotFound)?.clone()))
    }

    fn run(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        Box::pin(async { work() })
    }

    fn read(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        self.run(work)
    }
}

impl StateFile for MemoryFile {
    fn size(&self) -> Result<u64> {
        Ok(lock(&self.0).len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<()> {
        let file = lock(&self.0);
        let bytes = file.get(offset as usize..).and_then(|rest| rest.get(..out.len()));
        out.copy_from_slice(bytes.ok_or(ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> Result<()> {
        let (mut file, end) = (lock(&self.0), offset as usize + bytes.len());
        if file.len() < end {
            file.resize(end, 0);
        }
        file[offset as usize..end].copy_from_slice(bytes);
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<()> {
        lock(&self.0).resize(len as usize, 0);
        Ok(())
    }

    fn sync_data(&self) -> Result<()> {
        Ok(())
    }
}

impl File for MemoryFile {
    fn len(&self) -> BoxFuture<'_, Result<u64>> {
        Box::pin(ready(self.size()))
    }

    fn read_at(&self, offset: u64, len: usize) -> BoxFuture<'_, Result<Vec<u8>>> {
        let file = lock(&self.0);
        let rest = file.get(offset as usize..).unwrap_or_default();
        done(Some(rest[..len.min(rest.len())].to_vec()))
    }

    fn write_at(&self, offset: u64, bytes: Bytes) -> BoxFuture<'_, Result<()>> {
        Box::pin(ready(self.write(offset, &bytes)))
    }

    fn set_len(&self, len: u64) -> BoxFuture<'_, Result<()>> {
        Box::pin(ready(StateFile::set_len(self, len)))
    }

    fn sync_data(&self) -> BoxFuture<'_, Result<()>> {
        done(Some(()))
    }

    fn forget_cached(&self) -> BoxFuture<'_, Result<()>> {
        done(Some(()))
    }
}
