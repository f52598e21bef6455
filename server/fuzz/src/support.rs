//! Helpers shared by the fuzz targets: temporary directories, input splitting and an in-memory file.

use std::io;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, Once};

use mettle_server::platform::StateFile;

/// Installs a panic hook that ignores redb's panics on corrupt pages, which the server catches and turns into errors.
pub(crate) fn expect_caught_panics() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let ends_process = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            if !mettle_server::mvcc::is_damage(panic) {
                ends_process(panic);
            }
        }));
    });
}

/// Creates a per-process directory under `TMPDIR`. It is not removed on exit.
pub(crate) fn directory(name: &str) -> PathBuf {
    let directory = std::env::temp_dir().join(format!("mettle-fuzz-{}-{name}", std::process::id()));
    std::fs::create_dir_all(&directory).expect("create the temporary directory");
    directory
}

/// Splits the input into chunks, each prefixed by a two-byte little-endian length.
pub(crate) fn pieces(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = bytes;
    std::iter::from_fn(move || {
        let (length, after) = rest.split_first_chunk::<2>()?;
        let length = usize::from(u16::from_le_bytes(*length)).min(after.len());
        let (piece, after) = after.split_at(length);
        rest = after;
        Some(piece)
    })
}

/// An in-memory state file.
#[derive(Debug, Default)]
pub(crate) struct MemoryFile(Mutex<Vec<u8>>);

impl MemoryFile {
    fn bytes(&self) -> MutexGuard<'_, Vec<u8>> {
        self.0.lock().expect("lock poisoned")
    }
}

impl StateFile for MemoryFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.bytes().len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let (bytes, from) = (self.bytes(), offset as usize);
        let piece = bytes.get(from..from.saturating_add(out.len()));
        out.copy_from_slice(piece.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn write(&self, offset: u64, written: &[u8]) -> io::Result<()> {
        let (mut bytes, from) = (self.bytes(), offset as usize);
        let end = bytes.len().max(from + written.len());
        bytes.resize(end, 0);
        bytes[from..from + written.len()].copy_from_slice(written);
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.bytes().resize(len as usize, 0);
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }
}
