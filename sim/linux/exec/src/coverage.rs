//! Lets a sweep watch which basic blocks of the nodes' programs and libraries run.

use std::ffi::OsStr;
use std::fs::File;
use std::sync::{Arc, OnceLock};

use mettle_ptrace::{Blocks, Error, Guest, Program};

use crate::view::View;

/// Returns the blocks of a file, if they are wanted. A program comes with its first argument, and a library without.
pub type FindBlocks = fn(&File, Option<&OsStr>) -> Option<Arc<Blocks>>;

static FIND: OnceLock<FindBlocks> = OnceLock::new();

/// Watches the files that nodes load from now on. Only the first call has an effect.
pub fn watch_blocks(find: FindBlocks) {
    FIND.get_or_init(|| find);
}

fn finder(view: &View) -> Option<FindBlocks> {
    FIND.get().copied().filter(|_| view.is_of_node)
}

pub(crate) fn on_start(guest: &Guest, program: &Program, view: &View) -> Result<(), Error> {
    let blocks = finder(view)
        .and_then(|find| find(&File::open(&program.path).ok()?, Some(program.args.first()?)));
    blocks.map_or(Ok(()), |blocks| guest.watch_program(&blocks))
}

/// Is called once `mmap`, with these arguments, has mapped a file at `address`.
pub(crate) fn on_map(
    guest: &Guest,
    file: &File,
    [_, len, access, flags, _, offset]: [u64; 6],
    address: u64,
    view: &View,
) -> Result<(), Error> {
    let is_code = access as i32 & libc::PROT_EXEC != 0 && flags as i32 & libc::MAP_SHARED == 0;
    let blocks = finder(view).filter(|_| is_code).and_then(|find| find(file, None));
    blocks.map_or(Ok(()), |blocks| guest.watch_library(&blocks, address..address + len, offset))
}
