//! Lists the functions of a file by their places in it.

use std::fs::File;
use std::ops::Range;
use std::path::Path;

use object::{Object, ObjectSegment, ObjectSymbol, ReadCache, SymbolKind};

use super::elf::Elf;
use super::go;

/// A function that has a name.
pub struct Symbol {
    /// Where its code is in the file.
    pub offsets: Range<u64>,
    /// As the file has it, so usually mangled.
    pub name: String,
}

/// Returns the functions in Go's table and in the ELF symbols, in order. A file that cannot be read has none.
pub fn functions(path: &Path) -> Vec<Symbol> {
    let file = File::open(path).ok().map(ReadCache::new);
    let Some(elf) = file.as_ref().and_then(|file| Elf::parse(file).ok()) else {
        return Vec::new();
    };
    let symbols = elf.symbols().chain(elf.dynamic_symbols());
    let symbols = symbols.filter(|symbol| symbol.kind() == SymbolKind::Text && symbol.size() > 0);
    let mut named: Vec<_> = symbols
        .filter_map(|it| {
            Some((it.address()..it.address().checked_add(it.size())?, it.name_bytes().ok()?))
        })
        .collect();
    // glibc has several names for most functions, and the shortest is the public one.
    named.sort_by_key(|(_, name)| name.len());
    let segments: Vec<_> = elf.segments().map(|it| (it.address(), it.file_range())).collect();
    let place = |(addresses, name): (Range<u64>, &[u8])| {
        let len = addresses.end.checked_sub(addresses.start)?;
        let start = segments.iter().find_map(|(address, (start, size))| {
            addresses
                .start
                .checked_sub(*address)
                .filter(|within| within < size)?
                .checked_add(*start)
        })?;
        let name = String::from_utf8_lossy(name).into_owned();
        Some(Symbol { offsets: start..start.checked_add(len)?, name })
    };
    let all = go::functions(&elf).unwrap_or_default().into_iter().chain(named);
    let mut all: Vec<Symbol> = all.filter_map(place).collect();
    all.sort_by_key(|symbol| symbol.offsets.start);
    all.dedup_by_key(|symbol| symbol.offsets.start);
    all
}

/// Returns the function at each offset in an ELF file, if the file can be read and has a symbol for it.
pub fn functions_at(path: &Path, offsets: &[u64]) -> Vec<Option<String>> {
    let all = functions(path);
    let name_at = |offset: &u64| {
        let before = &all[..all.partition_point(|symbol| symbol.offsets.start <= *offset)];
        let symbol = before.last().filter(|symbol| symbol.offsets.contains(offset))?;
        Some(format!("{:#}", rustc_demangle::demangle(&symbol.name)))
    };
    offsets.iter().map(name_at).collect()
}
