//! Finds the function that has an instruction.

use std::fs::File;
use std::path::Path;

use object::{Object, ObjectSegment, ObjectSymbol, ReadCache, SymbolKind};

use super::elf::Elf;
use super::go;

/// Returns the function at each offset in an ELF file, if the file can be read and has a symbol for it.
pub fn functions_at(path: &Path, offsets: &[u64]) -> Vec<Option<String>> {
    let file = File::open(path).ok().map(ReadCache::new);
    let Some(elf) = file.as_ref().and_then(|file| Elf::parse(file).ok()) else {
        return vec![None; offsets.len()];
    };
    let symbols = elf.symbols().chain(elf.dynamic_symbols());
    let mut functions: Vec<_> =
        symbols.filter(|symbol| symbol.kind() == SymbolKind::Text && symbol.size() > 0).collect();
    functions.sort_by_key(ObjectSymbol::address);
    let name_in_go = go::namer(&elf);
    let name_at = |offset: &u64| {
        let address = elf.segments().find_map(|segment| {
            let (start, size) = segment.file_range();
            offset
                .checked_sub(start)
                .filter(|within| *within < size)?
                .checked_add(segment.address())
        })?;
        if let Some(name) = name_in_go.as_ref().and_then(|name_at| name_at(address)) {
            return Some(name);
        }
        let before = &functions[..functions.partition_point(|symbol| symbol.address() <= address)];
        let start =
            before.last().filter(|symbol| address - symbol.address() < symbol.size())?.address();
        // glibc has several names for most functions, and the shortest is the public one.
        let aliases = before.iter().rev().take_while(|symbol| symbol.address() == start);
        let name = aliases.filter_map(|symbol| symbol.name().ok()).min_by_key(|name| name.len())?;
        Some(format!("{:#}", rustc_demangle::demangle(name)))
    };
    offsets.iter().map(name_at).collect()
}
