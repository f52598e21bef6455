//! Go's function table, which stripped programs keep. Go's `runtime/symtab.go` defines the layout.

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

/// Returns the name, the entry and the prologue of each match, or `None` if the table cannot be read.
pub(super) fn find<'a>(elf: &Elf, names: &[&'a str]) -> Option<Vec<(&'a str, u64, Prologue)>> {
    let Some(table) = locate(elf) else { return Some(Vec::new()) };
    let part = |offset: u64, len| read(elf, table.checked_add(offset)?, len);
    let header = part(0, 72).filter(|it| is_header(it))?;
    let word = |index: u64| u32_at(header, 8 * index).map(u64::from);
    let (width, first) = if header[0] == WIDE { (8, 3) } else { (4, 4) };
    let (count, values, start) = (word(1)?, word(first + 3)?, word(first + 4)?);
    let strings = part(word(first)?, word(first + 1)?.checked_sub(word(first)?)?)?;
    // Pairs of an entry and an offset come first, and then the records at those offsets.
    let last = u32_at(part(start + (2 * count).checked_sub(1)? * width, 4)?, 0)?;
    let functions = part(start, u64::from(last) + width + 16)?;
    let mut found = Vec::new();
    for pair in (0..count).map(|index| 2 * width * index) {
        let fields = u64::from(u32_at(functions, pair + width)?) + width;
        let symbol = string_at(strings, u32_at(functions, fields)?)?;
        for name in names.iter().filter(|name| matches(symbol, name)) {
            let entry = match header[0] {
                WIDE => pointer(elf, table.checked_add(start + pair)?)?,
                _ => text_start(elf, table)?.checked_add(u32_at(functions, pair)?.into())?,
            };
            let frame_sizes = part(values + u64::from(u32_at(functions, fields + 12)?), 6)?;
            let (code_bytes, stack_bytes) = first_frame(frame_sizes).unwrap_or_default();
            found.push((
                *name,
                entry,
                Prologue { code_bytes, stack_bytes, has_register: header[0] != WIDE },
            ));
        }
    }
    Some(found)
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
