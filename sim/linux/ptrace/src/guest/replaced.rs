//! Makes CPUID, RDRAND and RDSEED trap, on a machine that has no trap for CPUID.
//!
//! Each one in the code of a mapped file becomes `ud2`, which differs in one byte.

use std::collections::BTreeMap;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::sync::{Mutex, PoisonError};

use iced_x86::{Decoder, DecoderOptions, Mnemonic};
use libc::user_regs_struct as Registers;

use super::Guest;
use super::cpu::{Cpu, answer_cpuid};
use super::load::code_sections;
use crate::error::Result;
use crate::raw::find_all;
use crate::tracee::Tracee;

const CPUID: [u8; 2] = [0x0f, 0xa2];
/// The opcode of RDRAND and RDSEED.
const ENTROPY: [u8; 2] = [0x0f, 0xc7];
const UD2: u8 = 0x0b;
/// Decoding begins this many bytes before a match. It falls into step with the real instructions in the first few.
const CONTEXT_BYTES: usize = 192;
const UNSURE_BYTES: usize = 32;
/// The carry flag, and all flags that these instructions clear.
const CARRY: u64 = 1;
const ARITHMETIC_FLAGS: u64 = 0x8d5;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Original {
    Cpuid,
    Entropy,
}

/// An instruction, its start, and the position of its opcode.
type Found = (Original, usize, usize);
type Key = [u64; 6];

/// A run starts the same programs many times.
static SEARCHED: Mutex<BTreeMap<Key, Vec<Found>>> = Mutex::new(BTreeMap::new());
const SEARCHED_MAX: usize = 4096;

/// Returns the instruction whose opcode is at `at` and its start, if it is one to replace. The same bytes also occur
/// within other instructions, and in tables, which do not decode for long.
fn instruction_at(code: &[u8], at: usize) -> Option<(Original, usize)> {
    let first = at.saturating_sub(CONTEXT_BYTES);
    let mut decoder = Decoder::new(64, &code[first..], DecoderOptions::NONE);
    loop {
        let start = first + decoder.position();
        let instruction = decoder.decode();
        if let Some(len @ 1..) = (first + decoder.position()).checked_sub(at) {
            return match (instruction.mnemonic(), len) {
                (Mnemonic::Cpuid, 2) if start == at => Some((Original::Cpuid, start)),
                (Mnemonic::Rdrand | Mnemonic::Rdseed, 3) => Some((Original::Entropy, start)),
                _ => None,
            };
        }
        if instruction.is_invalid() && start >= first + UNSURE_BYTES {
            return None;
        }
    }
}

fn find(code: &[u8]) -> Vec<Found> {
    let entropy = find_all(code, &ENTROPY);
    let entropy = entropy.filter(|at| code.get(at + 2).is_some_and(|operand| *operand >= 0xf0));
    let candidates = entropy.chain(find_all(code, &CPUID));
    candidates
        .filter_map(|at| instruction_at(code, at).map(|(it, start)| (it, start, at)))
        .collect()
}

/// The instructions that were replaced, by their addresses.
#[derive(Clone, Default)]
pub(super) struct Replaced(BTreeMap<u64, Original>);

impl Replaced {
    /// Executes the replaced instruction at which a thread has faulted. Returns false if there is none.
    pub(super) fn execute(&self, tracee: &Tracee, cpu: &mut Cpu, r: &mut Registers) -> bool {
        let mut code = [0; 5];
        tracee.read_prefix(r.rip, &mut code);
        match self.0.get(&r.rip) {
            Some(Original::Entropy) => {}
            Some(Original::Cpuid) if code[..2] == [0x0f, UD2] => {
                answer_cpuid(r);
                r.rip += 2;
                return true;
            }
            _ => return false,
        }
        let is_short = code[0] == 0x66;
        let (extension, operand) = match code[usize::from(is_short)..] {
            [extension @ 0x40..=0x4f, 0x0f, UD2, operand, ..] => (extension, operand),
            [0x0f, UD2, operand, ..] => (0, operand),
            _ => return false,
        };
        r.rip += 3 + u64::from(is_short) + u64::from(extension != 0);
        r.eflags = r.eflags & !ARITHMETIC_FLAGS | CARRY;
        let Registers {
            rax,
            rcx,
            rdx,
            rbx,
            rsp,
            rbp,
            rsi,
            rdi,
            r8,
            r9,
            r10,
            r11,
            r12,
            r13,
            r14,
            r15,
            ..
        } = r;
        let all = [rax, rcx, rdx, rbx, rsp, rbp, rsi, rdi, r8, r9, r10, r11, r12, r13, r14, r15];
        let target = &mut *all[usize::from((extension & 1) << 3 | operand & 7)];
        let random = cpu.random();
        *target = match (extension & 8, is_short) {
            (0, true) => *target & !0xffff | random & 0xffff,
            (0, false) => random & 0xffff_ffff,
            _ => random,
        };
        true
    }
}

impl Guest {
    /// Replaces these instructions in a new mapping that begins at `offset` in its file, unless `cpuid` traps.
    pub(super) fn replace_instructions(
        &mut self,
        range: Range<u64>,
        file: Option<&File>,
        offset: u64,
    ) -> Result<()> {
        if self.support.fixes_cpu {
            return Ok(());
        }
        let mapped = offset..offset + (range.end - range.start);
        let key = file.and_then(|file| key(file, &mapped));
        let mut searched = SEARCHED.lock().unwrap_or_else(PoisonError::into_inner);
        let known = key.and_then(|key| searched.get(&key).cloned());
        let found = known.unwrap_or_else(|| self.search(range.start, file, &mapped));
        for &(original, start, opcode) in &found {
            self.tracee.swap_code(range.start + opcode as u64 + 1, UD2)?;
            self.replaced.0.insert(range.start + start as u64, original);
        }
        if let Some(key) = key.filter(|_| searched.len() < SEARCHED_MAX) {
            searched.insert(key, found);
        }
        Ok(())
    }

    /// Finds these instructions in the part of a file that is mapped at `address`.
    fn search(&self, address: u64, file: Option<&File>, mapped: &Range<u64>) -> Vec<Found> {
        let mut found = Vec::new();
        // An executable segment may hold constants too, in which two bytes easily look like CPUID.
        for section in file.and_then(code_sections).unwrap_or_else(|| vec![mapped.clone()]) {
            let (first, end) = (section.start.max(mapped.start), section.end.min(mapped.end));
            let (at, mut code) =
                (first - mapped.start, vec![0; end.saturating_sub(first) as usize]);
            let len = self.tracee.read_prefix(address.saturating_add(at), &mut code);
            let in_mapping =
                |(original, start, opcode)| (original, at as usize + start, at as usize + opcode);
            found.extend(find(&code[..len]).into_iter().map(in_mapping));
        }
        found
    }
}

/// Identifies a part of a file. One in memory has no name, and may change at any time.
fn key(file: &File, part: &Range<u64>) -> Option<Key> {
    let it = file.metadata().ok().filter(|it| it.nlink() > 0)?;
    Some([it.dev(), it.ino(), it.ctime() as u64, it.ctime_nsec() as u64, part.start, part.end])
}

#[cfg(test)]
mod tests {
    use super::{Original, find};

    #[test]
    fn the_same_bytes_within_another_instruction_are_left_alone() {
        let call_far_back = [0xe8, 0x00, 0x0f, 0xc7, 0xff];
        let rdrand_rax = [0x48, 0x0f, 0xc7, 0xf0];
        let rdseed_ecx = [0x0f, 0xc7, 0xf9];
        let (mov_eax, cpuid) = ([0xb8, 0x0f, 0xa2, 0x00, 0x00], [0x0f, 0xa2]);
        assert_eq!(
            find(&[&call_far_back[..], &rdrand_rax, &rdseed_ecx, &mov_eax, &cpuid].concat()),
            [(Original::Entropy, 5, 6), (Original::Entropy, 9, 9), (Original::Cpuid, 17, 17)]
        );
    }
}
