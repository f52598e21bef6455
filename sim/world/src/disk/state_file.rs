//! Synchronous I/O to the state machine's file on a simulated disk.

use std::fmt;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use mettle_platform::Open;

use super::file::FileId;
use super::operation::{Caller, IoMode};
use super::volume::Volume;
use crate::clock::Now;
use crate::memory::unmeasured;

/// A file of a [`Volume`] for use in storage jobs. Its operations never wait.
///
/// Latencies accumulate in the calling job. A sync takes effect at its completion time, and a power loss before then
/// behaves as if it had never been called. Whether a sync fails is decided when it is called.
pub struct StateFile {
    volume: Arc<Mutex<Volume>>,
    now: Now,
    incarnation: u64,
    file: FileId,
}

impl StateFile {
    /// Opens or creates the file at `path`.
    pub fn open(
        volume: &Arc<Mutex<Volume>>,
        now: &Now,
        incarnation: u64,
        path: &str,
    ) -> io::Result<StateFile> {
        let caller = Caller { now_ns: now.ns(), incarnation, mode: IoMode::Waiting };
        let opened = lock(volume).open(caller, path, Open::Create);
        let file = opened.result?;
        lock(volume).opens_for_jobs(caller.now_ns, path, file);
        Ok(StateFile { volume: Arc::clone(volume), now: now.clone(), incarnation, file })
    }

    fn volume(&self) -> MutexGuard<'_, Volume> {
        lock(&self.volume)
    }

    fn caller(&self) -> Caller {
        let incarnation = self.incarnation;
        Caller { now_ns: self.now.ns(), incarnation, mode: IoMode::Metered }
    }
}

impl Drop for StateFile {
    fn drop(&mut self) {
        // Ignore a poisoned mutex, so that the run reports the original panic.
        if let Ok(mut volume) = self.volume.lock() {
            volume.close(self.incarnation, self.file);
        }
    }
}

fn lock(volume: &Mutex<Volume>) -> MutexGuard<'_, Volume> {
    volume.lock().expect("disk mutex poisoned")
}

impl fmt::Debug for StateFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StateFile").field("file", &self.file).finish_non_exhaustive()
    }
}

impl mettle_platform::StateFile for StateFile {
    fn size(&self) -> io::Result<u64> {
        self.volume().len(self.caller(), self.file)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let bytes = self.volume().read(self.caller(), self.file, offset, out.len()).result?;
        if bytes.len() != out.len() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        out.copy_from_slice(&bytes);
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        unmeasured(|| self.volume().set_len(self.caller(), self.file, len).result)
    }

    fn sync_data(&self) -> io::Result<()> {
        unmeasured(|| self.volume().sync(self.caller(), self.file).result)
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        unmeasured(|| {
            let bytes = Bytes::copy_from_slice(data);
            self.volume().write(self.caller(), self.file, offset, bytes).result
        })
    }

    /// Writes zeros, which may or may not survive a power loss. Frees no space: disk usage is the sum of file lengths.
    fn punch_hole(&self, offset: u64, len: u64) -> io::Result<bool> {
        self.write(offset, &vec![0; len as usize]).map(|()| true)
    }
}
