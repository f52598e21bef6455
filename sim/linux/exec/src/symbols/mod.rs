//! Finds the functions of an executable by name, or by address.

mod addresses;
mod elf;
mod go;
mod names;

use std::fs::{self, File};
use std::io;
use std::path::Path;

use object::{Object, ReadCache};

use crate::breakpoints::{Function, Prologue};
pub use addresses::{Symbol, functions, functions_at};
use elf::Elf;

/// How much of a function's code is compared with the running program, in bytes.
const CODE_BYTES: u64 = 16;

/// Returns a function for each match in the function table of Go 1.16 to 1.27, or else in the ELF symbols.
///
/// A name matches a whole symbol, or its end after `/`, `.` or `::`. Rust paths have no generic arguments, and name a
/// trait's method by its type. Shared libraries are not searched, and inlined calls do not reach the function.
pub fn find_functions(program: &Path, names: &[&str]) -> io::Result<Vec<Function>> {
    if names.is_empty() {
        return Ok(Vec::new());
    }
    search(program, names).map_err(|error| {
        let path = program.to_string_lossy();
        let reason = format!("cannot read the functions of {}: {error}", path.escape_debug());
        io::Error::new(error.kind(), reason)
    })
}

fn search(program: &Path, names: &[&str]) -> io::Result<Vec<Function>> {
    let invalid = |reason| io::Error::new(io::ErrorKind::InvalidData, reason);
    // Opening a named pipe would block.
    if !fs::metadata(program)?.is_file() {
        return Err(invalid("it is not a regular file"));
    }
    let file = ReadCache::new(File::open(program)?);
    let elf = Elf::parse(&file).map_err(|_| invalid("it is not an intact 64-bit ELF file"))?;
    let mut names: Vec<_> = names.iter().copied().filter(|it| !it.is_empty()).collect();
    let of_go = go::find(&elf, &names)
        .ok_or_else(|| invalid("its function table is damaged, or not from Go 1.16 to 1.27"))?;
    let behind_prologue =
        |(name, entry, it): (_, u64, Prologue)| (name, entry.wrapping_add(it.code_bytes), Some(it));
    let mut found: Vec<_> = of_go.into_iter().map(behind_prologue).collect();
    names.retain(|name| !found.iter().any(|it| it.0 == *name));
    if !names.is_empty() {
        let others = elf::find(&elf, &names).ok_or_else(|| invalid("its symbols are damaged"))?;
        found.extend(others.into_iter().map(|(name, address)| (name, address, None)));
    }
    found.sort_unstable();
    found.dedup();
    let describe = |(name, address, prologue): (&str, u64, _)| {
        let code = elf::read(&elf, address, CODE_BYTES)
            .ok_or_else(|| invalid("a function is outside the file"))?;
        let offset = address.wrapping_sub(elf.entry());
        Ok(Function { name: name.to_owned(), offset, code: code.to_vec(), prologue })
    };
    found.into_iter().map(describe).collect()
}
