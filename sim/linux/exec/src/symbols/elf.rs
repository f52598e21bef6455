//! Reads the symbols of an ELF file, and its contents by address.

use std::fs::File;

use object::read::elf::{ElfFile64, Sym};
use object::{LittleEndian, Object, ObjectSection, ObjectSegment, ReadCache, ReadRef};

use super::names::{matches, matches_rust, string_at};

pub(super) type Elf<'a> = ElfFile64<'a, LittleEndian, &'a ReadCache<File>>;

/// Returns the name and address of each match, or `None` if a table is damaged.
pub(super) fn find<'a>(elf: &Elf, names: &[&'a str]) -> Option<Vec<(&'a str, u64)>> {
    let mut found = Vec::new();
    let tables = [elf.elf_symbol_table(), elf.elf_dynamic_symbol_table()];
    for table in tables.into_iter().filter(|it| !it.is_empty()) {
        // One read, where the crate would make one for each name.
        let strings = elf.section_by_index(table.string_section()).ok()?.data().ok()?;
        for symbol in table.symbols() {
            if symbol.st_type() == object::elf::STT_FUNC && !symbol.is_undefined(LittleEndian) {
                let bytes = string_at(strings, symbol.st_name(LittleEndian))?;
                let text = str::from_utf8(bytes).unwrap_or_default();
                let names = names.iter().filter(|it| matches(bytes, it) || matches_rust(text, it));
                found.extend(names.map(|name| (*name, symbol.st_value(LittleEndian))));
            }
        }
    }
    Some(found)
}

/// Reads `len` bytes at an address, or fewer at the end of a segment.
pub(super) fn read<'a>(elf: &Elf<'a>, address: u64, len: u64) -> Option<&'a [u8]> {
    elf.segments().find_map(|segment| {
        let (start, size) = segment.file_range();
        let offset = address.checked_sub(segment.address()).filter(|it| *it < size)?;
        elf.data().read_bytes_at(start.checked_add(offset)?, len.min(size - offset)).ok()
    })
}

/// Reads a pointer. In a position-independent program, some linkers leave its value only in a relocation.
pub(super) fn pointer(elf: &Elf, address: u64) -> Option<u64> {
    match u64::from_le_bytes(*read(elf, address, 8)?.first_chunk()?) {
        0 => Some(elf.dynamic_relocations()?.find(|it| it.0 == address)?.1.addend() as u64),
        value => Some(value),
    }
}
