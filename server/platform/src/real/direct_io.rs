//! Direct I/O (`O_DIRECT`) for page-aligned writes that are fsynced immediately, and for reading them back. See `docs/design/storage.md`.
//!
//! Such writes use no page cache, so the fsync has no dirty pages to write back. The fsync is still required to flush
//! the device's own cache.

use std::cell::RefCell;
use std::fs;
use std::io;
use std::os::unix::fs::FileExt as _;

use rustix::fs::{OFlags, fcntl_setfl};

/// Alignment of a direct write's buffer, offset and length. Hardly any device has a larger block size.
const PAGE_BYTES: usize = 4096;
/// Maximum size of one direct write, in bytes.
const PIECE_BYTES: usize = 1 << 20;

thread_local! {
    /// Bounce buffer with enough slack to page-align one write. Untouched pages use no physical memory.
    static PAGES: RefCell<Vec<u8>> = RefCell::new(vec![0; PAGE_BYTES + PIECE_BYTES]);
}

/// Writes all of `bytes`. Uses direct I/O if the range is page-aligned and the file system supports it.
///
/// Changes the file's status flags, so no other thread may use the file during the call.
pub(super) fn write(file: &fs::File, offset: u64, bytes: &[u8]) -> io::Result<()> {
    let is_whole =
        offset.is_multiple_of(PAGE_BYTES as u64) && bytes.len().is_multiple_of(PAGE_BYTES);
    if is_whole && fcntl_setfl(file, OFlags::DIRECT).is_ok() {
        let written = PAGES.with_borrow_mut(|pages| write_pieces(file, offset, bytes, pages));
        fcntl_setfl(file, OFlags::empty())?;
        // `EINVAL` means that the file system rejects the alignment; fall back to a buffered write.
        if !written.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::InvalidInput) {
            return written;
        }
    }
    file.write_all_at(bytes, offset)
}

fn write_pieces(file: &fs::File, offset: u64, bytes: &[u8], pages: &mut [u8]) -> io::Result<()> {
    let pages = aligned(pages);
    for (offset, piece) in (offset..).step_by(PIECE_BYTES).zip(bytes.chunks(PIECE_BYTES)) {
        pages[..piece.len()].copy_from_slice(piece);
        file.write_all_at(&pages[..piece.len()], offset)?;
    }
    Ok(())
}

/// Reads up to `len` bytes past the page cache. Returns `None` if the file system does not support that.
///
/// Changes the file's status flags, like [`write`].
pub(super) fn read(file: &fs::File, offset: u64, len: usize) -> io::Result<Option<Vec<u8>>> {
    if fcntl_setfl(file, OFlags::DIRECT).is_err() {
        return Ok(None);
    }
    let read = PAGES.with_borrow_mut(|pages| read_pieces(file, offset, len, aligned(pages)));
    fcntl_setfl(file, OFlags::empty())?;
    match read {
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(None),
        read => read.map(Some),
    }
}

fn read_pieces(file: &fs::File, offset: u64, len: usize, pages: &mut [u8]) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(len);
    while bytes.len() < len {
        let (at, missing) = (offset + bytes.len() as u64, len - bytes.len());
        let skipped = (at % PAGE_BYTES as u64) as usize;
        let wanted = (skipped + missing).next_multiple_of(PAGE_BYTES).min(PIECE_BYTES);
        let count = file.read_at(&mut pages[..wanted], at - skipped as u64)?;
        if count <= skipped {
            break;
        }
        bytes.extend_from_slice(&pages[skipped..count.min(skipped + missing)]);
    }
    Ok(bytes)
}

fn aligned(pages: &mut [u8]) -> &mut [u8] {
    let begin = pages.as_ptr().addr().next_multiple_of(PAGE_BYTES) - pages.as_ptr().addr();
    &mut pages[begin..]
}
