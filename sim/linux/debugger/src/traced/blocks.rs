//! Divides the functions of an ELF file into basic blocks. That needs neither symbols nor debug information.

use std::borrow::Cow;
use std::ops::Range;
use std::path::Path;

use iced_x86::{Decoder, DecoderOptions, FlowControl, Instruction, Mnemonic};
use mettle_exec::Symbol;
use twox_hash::XxHash3_128;

use super::object_file::ObjectFile;
use crate::{CodeMap, MappedFunction};

/// A larger file is not divided. This also keeps each offset within 32 bits.
const FILE_BYTES_MAX: u64 = 2 << 30;

/// A Rust test's executable also has the harness and the standard library, which say nothing about the system.
const FOREIGN_CRATES: [&str; 4] = ["core", "alloc", "std", "test"];
const HARNESS_CRATE: &str = "mettle_libc";

/// The blocks of a file, in ascending order.
#[derive(Default)]
pub(super) struct Division {
    pub(super) offsets: Vec<u32>,
    pub(super) first_bytes: Vec<u8>,
    /// The offsets of each function, its symbol, and the indexes of its blocks.
    functions: Vec<(Range<u64>, Option<String>, Range<u32>)>,
}

impl Division {
    pub(super) fn of(path: &Path) -> Option<Division> {
        path.metadata().ok().filter(|it| it.is_file() && it.len() <= FILE_BYTES_MAX)?;
        let (object, file) = (ObjectFile::open(path)?, std::fs::read(path).ok()?);
        let mut symbols = mettle_exec::functions(path);
        let is_test = symbols.iter().any(|it| it.name.contains(HARNESS_CRATE));
        let unnamed = |offsets| Symbol { offsets, name: String::new() };
        symbols.extend(object.unwound_functions().into_iter().map(unnamed));
        symbols.sort_by_key(|it| it.offsets.start);
        let (mut division, mut end) = (Division::default(), 0);
        for Symbol { offsets, name } in symbols {
            if offsets.start < end {
                continue;
            }
            end = offsets.end;
            let code = file.get(offsets.start as usize..offsets.end as usize);
            let code = code.filter(|_| !(is_test && is_foreign(&name)));
            let Some(starts) = code.and_then(block_starts) else { continue };
            let first = division.offsets.len() as u32;
            for offset in starts.iter().map(|within| offsets.start + within) {
                division.offsets.push(offset as u32);
                division.first_bytes.push(file[offset as usize]);
            }
            let name = Some(name).filter(|name| !name.is_empty());
            division.functions.push((offsets, name, first..division.offsets.len() as u32));
        }
        Some(division)
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let offsets = self.offsets.iter().flat_map(|offset| offset.to_le_bytes());
        offsets.chain(self.first_bytes.iter().copied()).collect()
    }

    /// The result has no functions.
    pub(super) fn from_bytes(bytes: &[u8]) -> Division {
        let (offsets, first_bytes) = bytes.split_at(bytes.len() / 5 * 4);
        let offsets = offsets.as_chunks().0.iter().copied().map(u32::from_le_bytes).collect();
        Division { offsets, first_bytes: first_bytes.to_vec(), functions: Vec::new() }
    }
}

pub(super) fn id_of(bytes: &[u8]) -> String {
    format!("{:032x}", XxHash3_128::oneshot(bytes))
}

fn demangled(symbol: &str) -> Cow<'_, str> {
    addr2line::demangle_auto(symbol.into(), None)
}

fn is_foreign(symbol: &str) -> bool {
    let name = demangled(symbol);
    let name = name.trim_start_matches(['<', '&']).split("::").next().unwrap_or_default();
    FOREIGN_CRATES.contains(&name) || name.split('_').next() == Some("mettle")
}

/// Returns where each block of a function begins. A breakpoint in data would change the program, so a function gets
/// none unless all of it decodes, and all its jumps lead to instructions.
fn block_starts(code: &[u8]) -> Option<Vec<u64>> {
    let mut decoder = Decoder::new(64, code, DecoderOptions::NONE);
    let mut instruction = Instruction::default();
    let (mut is_instruction, mut starts) = (vec![false; code.len()], Vec::new());
    let mut begins_block = true;
    while decoder.can_decode() {
        decoder.decode_out(&mut instruction);
        if instruction.is_invalid() {
            return None;
        }
        is_instruction[instruction.ip() as usize] = true;
        // Padding between two blocks never runs.
        if begins_block && matches!(instruction.mnemonic(), Mnemonic::Nop | Mnemonic::Int3) {
            continue;
        }
        starts.extend(begins_block.then(|| instruction.ip()));
        let flow = instruction.flow_control();
        // A call may not return. The tracer rewrites the code around `syscall`, so that ends no block.
        begins_block = flow != FlowControl::Next && instruction.mnemonic() != Mnemonic::Syscall;
        if matches!(flow, FlowControl::UnconditionalBranch | FlowControl::ConditionalBranch) {
            starts.extend(
                Some(instruction.near_branch_target()).filter(|it| *it < code.len() as u64),
            );
        }
    }
    starts.sort_unstable();
    starts.dedup();
    starts.retain(|at| code[*at as usize] != 0xcc);
    (!starts.is_empty() && starts.iter().all(|at| is_instruction[*at as usize])).then_some(starts)
}

/// Returns what the blocks of a file stand for, unless the file no longer has the blocks with this id.
pub fn code_map(path: &Path, id: &str) -> Option<CodeMap> {
    let division = Division::of(path).filter(|it| id_of(&it.to_bytes()) == id)?;
    let (object, mut map) = (ObjectFile::open(path)?, CodeMap::default());
    for (offsets, symbol, blocks) in division.functions {
        let own = &division.offsets[blocks.start as usize..blocks.end as usize];
        let mut source = None;
        for (offset, file, line) in object.lines_of(&offsets).into_iter().flatten() {
            let within = own.partition_point(|start| u64::from(*start) <= offset).saturating_sub(1);
            let lines = map.sources.entry(file.to_owned()).or_default();
            lines.entry(line).or_default().push(blocks.start + within as u32);
            source.get_or_insert_with(|| (file.to_owned(), line));
        }
        let name = symbol.map(|symbol| demangled(&symbol).into_owned());
        map.functions.push(MappedFunction { name, blocks, source });
    }
    Some(map)
}

#[cfg(test)]
mod tests {
    use super::block_starts;

    #[test]
    fn a_block_begins_after_each_branch_and_at_its_target() {
        let (test_edi, skip_next, inc_eax, ret, nop) =
            ([0x85, 0xff], [0x74, 2], [0xff, 0xc0], 0xc3, 0x90);
        let code = [&test_edi[..], &skip_next, &inc_eax, &[ret, nop, ret]].concat();
        assert_eq!(block_starts(&code), Some(vec![0, 4, 6, 8]));
    }

    #[test]
    fn a_function_that_may_hold_data_gets_no_breakpoint() {
        let (into_the_next, inc_eax, invalid) = ([0x74, 1], [0xff, 0xc0], 0x06);
        assert_eq!(block_starts(&[&into_the_next[..], &inc_eax, &[0xc3]].concat()), None);
        assert_eq!(block_starts(&[0xc3, invalid]), None);
    }
}
