//! Go's function table, which stripped programs keep. Go's `runtime/symtab.go` defines the layout.

use std::ops::Range;

use object::{Object, ObjectSection};

use super::elf::{Elf, pointer, read};
use super::names::{matches, string_at};
use crate::breakpoints::Prologue;

/// The first byte of a table from Go 1.16 or 1.17, which has addresses where later ones have 32-bit offsets.
const WIDE: u8 = 0xfa;
/// The offset of `text` in `moduledata`.
const MODULE_TEXT: u64 = 22 * 8;

fn is_header(bytes: &[u8]) -> bool {
    matches!(bytes, [WIDE | 0xf0 | 0xf1, 0xff, 0xff, 0xff, 0, 0, 1, 8, ..])
}

fn u32_at(bytes: &[u8], at: u64) -> Option<u32> {
    Some(u32::from_le_bytes(*bytes.get(at as usize..)?.first_chunk()?))
}

/// Returns the address of the table.
fn locate(elf: &Elf) -> Option<u64> {
    let section = |names: [&str; 2]| names.into_iter().find_map(|it| elf.section_by_name(it));
    if let Some(own) = section([".gopclntab", ".data.rel.ro.gopclntab"]) {
        return Some(own.address());
    }
    // An external linker merges it into this section of a position-independent program.
    section([".go.buildinfo", ".note.go.buildid"])?;
    let merged = elf.section_by_name(".data.rel.ro")?;
    merged.address().checked_add(8 * merged.data().ok()?.chunks(8).position(is_header)? as u64)
}

/// The parts of a table.
struct Table<'a> {
    address: u64,
    is_wide: bool,
    /// The address from which the entries count, unless they are wide.
    text: Option<u64>,
    count: u64,
    strings: &'a [u8],
    /// Pairs of an entry and an offset come first, and then the records at those offsets.
    functions: &'a [u8],
    /// The offsets of those, and of the values that vary within a function.
    start: u64,
    values: u64,
}

impl<'a> Table<'a> {
    fn read(elf: &Elf<'a>, address: u64) -> Option<Table<'a>> {
        let part = |offset: u64, len| read(elf, address.checked_add(offset)?, len);
        let header = part(0, 72).filter(|it| is_header(it))?;
        let word = |index: u64| u32_at(header, 8 * index).map(u64::from);
        let is_wide = header[0] == WIDE;
        let (width, first) = if is_wide { (8, 3) } else { (4, 4) };
        let (count, values, start) = (word(1)?, word(first + 3)?, word(first + 4)?);
        let strings = part(word(first)?, word(first + 1)?.checked_sub(word(first)?)?)?;
        let last = u32_at(part(start + (2 * count).checked_sub(1)? * width, 4)?, 0)?;
        let functions = part(start, u64::from(last) + width + 16)?;
        Some(Table {
            address,
            is_wide,
            text: text_start(elf, address),
            count,
            strings,
            functions,
            start,
            values,
        })
    }

    fn width(&self) -> u64 {
        if self.is_wide { 8 } else { 4 }
    }

    /// Returns the offset of the fields in a function's record.
    fn fields(&self, index: u64) -> Option<u64> {
        Some(u64::from(u32_at(self.functions, (2 * index + 1) * self.width())?) + self.width())
    }

    fn name(&self, index: u64) -> Option<&'a [u8]> {
        string_at(self.strings, u32_at(self.functions, self.fields(index)?)?)
    }

    /// The entry after the last function's is the end of the code.
    fn entry(&self, elf: &Elf, index: u64) -> Option<u64> {
        let pair = 2 * self.width() * index;
        if self.is_wide {
            return pointer(elf, self.address.checked_add(self.start + pair)?);
        }
        self.text?.checked_add(u32_at(self.functions, pair)?.into())
    }
}

/// Returns the name, the entry and the prologue of each match, or `None` if the table cannot be read.
pub(super) fn find<'a>(elf: &Elf, names: &[&'a str]) -> Option<Vec<(&'a str, u64, Prologue)>> {
    let Some(address) = locate(elf) else { return Some(Vec::new()) };
    let table = Table::read(elf, address)?;
    let mut found = Vec::new();
    for index in 0..table.count {
        let symbol = table.name(index)?;
        for name in names.iter().filter(|name| matches(symbol, name)) {
            let sizes_at =
                table.values + u64::from(u32_at(table.functions, table.fields(index)? + 12)?);
            let frame_sizes = read(elf, address.checked_add(sizes_at)?, 6)?;
            let (code_bytes, stack_bytes) = first_frame(frame_sizes).unwrap_or_default();
            let prologue = Prologue { code_bytes, stack_bytes, has_register: !table.is_wide };
            found.push((*name, table.entry(elf, index)?, prologue));
        }
    }
    Some(found)
}

/// Returns the addresses and the name of each function, if the file has a table.
pub(super) fn functions<'a>(elf: &Elf<'a>) -> Option<Vec<(Range<u64>, &'a [u8])>> {
    let table = Table::read(elf, locate(elf)?)?;
    let entries: Vec<u64> =
        (0..=table.count).map(|index| table.entry(elf, index)).collect::<Option<_>>()?;
    (0..)
        .zip(entries.windows(2))
        .map(|(index, ends)| Some((ends[0]..ends[1], table.name(index)?)))
        .collect()
}

fn text_start(elf: &Elf, table: u64) -> Option<u64> {
    // Go 1.26 has removed it from the header.
    match elf.section_by_name(".go.module") {
        Some(module) => pointer(elf, module.address().checked_add(MODULE_TEXT)?),
        None => pointer(elf, table.checked_add(24)?),
    }
}

/// Returns the offset at which a function first has a frame, and that frame's size. The code before it runs again if
/// the stack must grow.
fn first_frame(frame_sizes: &[u8]) -> Option<(u64, u64)> {
    // The size starts at 0 (encoded as 2), holds for `len` bytes, and then changes by a zigzag varint.
    let [2, len @ ..0x80, change @ ..] = frame_sizes else { return None };
    let change = &change[..=change.iter().position(|byte| *byte < 0x80)?];
    let zigzag = change.iter().rfold(0, |high, byte| high << 7 | u64::from(byte & 0x7f));
    (zigzag > 0).then_some(((*len).into(), zigzag / 2))
}
