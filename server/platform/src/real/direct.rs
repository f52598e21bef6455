//! Writes whole pages past the page cache (`O_DIRECT`), where a sync follows at once (docs/decisions/0033).
//!
//! The system then takes no memory for them, and the sync has nothing to write back. It is still needed: the disk has a
//! cache of its own.

use std::cell::RefCell;
use std::fs;
use std::io;
use std::os::unix::fs::FileExt as _;

use rustix::fs::{OFlags, fcntl_setfl};

/// Memory, offset and length of a direct write are multiples of the disk's block. Hardly any disk has a larger one.
const PAGE_BYTES: usize = 4096;
/// Bytes of one direct write.
const PIECE_BYTES: usize = 1 << 20;

thread_local! {
    /// Holds a piece that begins on a page. Only the part that was used takes memory.
    static PAGES: RefCell<Vec<u8>> = RefCell::new(vec![0; PAGE_BYTES + PIECE_BYTES]);
}

/// Writes all bytes: directly if they are whole pages and the file system can, else through the page cache.
///
/// No other thread may use the file meanwhile.
pub(super) fn write(file: &fs::File, offset: u64, bytes: &[u8]) -> io::Result<()> {
    let is_whole =
        offset.is_multiple_of(PAGE_BYTES as u64) && bytes.len().is_multiple_of(PAGE_BYTES);
    if is_whole && fcntl_setfl(file, OFlags::DIRECT).is_ok() {
        let written = PAGES.with_borrow_mut(|pages| write_pieces(file, offset, bytes, pages));
        fcntl_setfl(file, OFlags::empty())?;
        // That is how a file system refuses the alignment.
        if !written.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::InvalidInput) {
            return written;
        }
    }
    file.write_all_at(bytes, offset)
}

fn write_pieces(file: &fs::File, offset: u64, bytes: &[u8], pages: &mut [u8]) -> io::Result<()> {
    let begin = pages.as_ptr().addr().next_multiple_of(PAGE_BYTES) - pages.as_ptr().addr();
    for (offset, piece) in (offset..).step_by(PIECE_BYTES).zip(bytes.chunks(PIECE_BYTES)) {
        let aligned = &mut pages[begin..begin + piece.len()];
        aligned.copy_from_slice(piece);
        file.write_all_at(aligned, offset)?;
    }
    Ok(())
}
