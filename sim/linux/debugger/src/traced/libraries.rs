//! Finds the real files of a program and its shared libraries. The paths that the program sees may not exist outside.

use std::io;
use std::path::PathBuf;

use mettle_ptrace::{Mapping, Snapshot};

/// The sizes of a program header, and of an entry of the dynamic section.
const HEADER_BYTES: u64 = 56;
const DYNAMIC_ENTRY_BYTES: u64 = 16;
const DT_DEBUG: u64 = 21;
/// The most entries of the loader's lists that are followed. The program may have corrupted them.
const ENTRIES_MAX: usize = 4096;

/// An entry of the loader's `link_map`.
pub(super) struct Library {
    pub(super) path: String,
    pub(super) entry: u64,
    /// What the loader has added to its addresses.
    pub(super) bias: u64,
    pub(super) dynamic_section: u64,
}

/// Returns a real path of the executable. For one that exists only in the simulation, it ends with the process.
pub(super) fn executable(snapshot: &Snapshot) -> PathBuf {
    // With a loader of its own, Linux knows only that as the executable.
    let entry = snapshot.auxiliary(libc::AT_ENTRY).unwrap_or(0);
    let mappings = snapshot.mappings().unwrap_or_default();
    let program = mappings.iter().find(|mapping| mapping.range.contains(&entry));
    program.and_then(Mapping::real_file).map_or_else(|| snapshot.proc_path("exe"), PathBuf::from)
}

/// Returns the real file that is mapped at an address, if there is one.
pub(super) fn file_at(snapshot: &Snapshot, mappings: &[Mapping], address: u64) -> Option<PathBuf> {
    let at = |address| mappings.iter().find(|mapping| mapping.range.contains(&address));
    let mapping = at(address)?;
    let is_program = || {
        let program = snapshot.auxiliary(libc::AT_ENTRY).and_then(at);
        program.is_some_and(|program| program.name == mapping.name)
    };
    mapping.real_file().map(PathBuf::from).or_else(|| is_program().then(|| executable(snapshot)))
}

/// Returns the address of the program's own entry in the `link_map`, once the loader has made that.
fn first_entry(snapshot: &Snapshot) -> Option<u64> {
    let headers = snapshot.auxiliary(libc::AT_PHDR)?;
    let address_of = |kind: u32| {
        let mut all =
            (0..snapshot.auxiliary(libc::AT_PHNUM)?).map(|index| headers + index * HEADER_BYTES);
        let header =
            all.find(|header| snapshot.read_word(*header).map(|word| word as u32) == Some(kind))?;
        snapshot.read_word(header + 16)
    };
    let bias = address_of(libc::PT_PHDR).map_or(0, |address| headers.wrapping_sub(address));
    let dynamic = bias.wrapping_add(address_of(libc::PT_DYNAMIC)?);
    let entries =
        (0..ENTRIES_MAX as u64).map(|index| dynamic.wrapping_add(index * DYNAMIC_ENTRY_BYTES));
    let debug = entries
        .map_while(|entry| Some((entry, snapshot.read_word(entry).filter(|tag| *tag != 0)?)))
        .find(|(_, tag)| *tag == DT_DEBUG)?;
    let loader_state = snapshot.read_word(debug.0 + 8)?;
    snapshot.read_word(loader_state.checked_add(8)?).filter(|entry| *entry != 0)
}

/// Returns the program's own entry, and the libraries that have a real file.
pub(super) fn loaded(snapshot: &Snapshot) -> io::Result<(Option<u64>, Vec<Library>)> {
    let mappings = snapshot.mappings()?;
    let first = first_entry(snapshot);
    let field = |entry: u64, index: u64| snapshot.read_word(entry.wrapping_add(8 * index));
    let entries = std::iter::successors(first, |entry| field(*entry, 3).filter(|next| *next != 0));
    let describe = |entry| {
        let dynamic_section = field(entry, 2)?;
        let path = file_at(snapshot, &mappings, dynamic_section)?.to_string_lossy().into_owned();
        Some(Library { path, entry, bias: field(entry, 0)?, dynamic_section })
    };
    Ok((first, entries.take(ENTRIES_MAX).skip(1).filter_map(describe).collect()))
}
