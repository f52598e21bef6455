//! Makes RDRAND and RDSEED trap, on a machine that cannot hide them from `cpuid`.
//!
//! Each one in the code of a mapped file becomes `ud2`, which differs in one byte.

use std::collections::BTreeSet;
use std::ops::Range;

use iced_x86::{Decoder, DecoderOptions, Mnemonic};
use libc::user_regs_struct as Registers;

use super::Guest;
use super::cpu::Cpu;
use crate::error::Result;
use crate::tracee::Tracee;

const OPCODE: [u8; 2] = [0x0f, 0xc7];
const UD2: u8 = 0x0b;
/// Decoding begins this many bytes before a match. It falls into step with the real instructions in the first few.
const CONTEXT_BYTES: usize = 192;
const UNSURE_BYTES: usize = 32;
/// The carry flag, and all flags that these instructions clear.
const CARRY: u64 = 1;
const ARITHMETIC_FLAGS: u64 = 0x8d5;

/// Returns the start of the instruction whose opcode is at `at`, if that is RDRAND or RDSEED. The same bytes also occur
/// within other instructions, and in tables, which do not decode for long.
fn instruction_at(code: &[u8], at: usize) -> Option<usize> {
    let first = at.saturating_sub(CONTEXT_BYTES);
    let mut decoder = Decoder::new(64, &code[first..], DecoderOptions::NONE);
    loop {
        let start = first + decoder.position();
        let instruction = decoder.decode();
        if at < first + decoder.position() {
            let is_entropy = matches!(instruction.mnemonic(), Mnemonic::Rdrand | Mnemonic::Rdseed);
            return (is_entropy && first + decoder.position() == at + 3).then_some(start);
        }
        if instruction.is_invalid() && start >= first + UNSURE_BYTES {
            return None;
        }
    }
}

/// Returns the start of each of these instructions in `code`, and the position of its opcode.
fn find(code: &[u8]) -> Vec<[usize; 2]> {
    let matches = memchr::memmem::find_iter(code, &OPCODE);
    let candidates = matches.filter(|at| code.get(at + 2).is_some_and(|operand| *operand >= 0xf0));
    candidates.filter_map(|at| Some([instruction_at(code, at)?, at])).collect()
}

/// The addresses of the instructions that were replaced.
#[derive(Clone, Default)]
pub(super) struct Replaced(BTreeSet<u64>);

impl Replaced {
    /// Executes the replaced instruction at which a thread has faulted. Returns false if there is none.
    pub(super) fn execute(&self, tracee: &Tracee, cpu: &mut Cpu, r: &mut Registers) -> bool {
        let mut code = [0; 5];
        if !self.0.contains(&r.rip) || tracee.read_prefix(r.rip, &mut code) < 3 {
            return false;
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
    /// Replaces these instructions in newly mapped code, unless the guest is told that its CPU lacks them.
    pub(super) fn trap_entropy(&mut self, range: Range<u64>) -> Result<()> {
        if self.support.fixes_cpu {
            return Ok(());
        }
        let mut code = vec![0; (range.end - range.start) as usize];
        let len = self.tracee.read_prefix(range.start, &mut code);
        for [start, opcode] in find(&code[..len]) {
            self.tracee.swap_code(range.start + opcode as u64 + 1, UD2)?;
            self.entropy.0.insert(range.start + start as u64);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::find;

    #[test]
    fn the_same_bytes_within_another_instruction_are_left_alone() {
        let call_far_back = [0xe8, 0x00, 0x0f, 0xc7, 0xff];
        let rdrand_rax = [0x48, 0x0f, 0xc7, 0xf0];
        let rdseed_ecx = [0x0f, 0xc7, 0xf9];
        assert_eq!(
            find(&[&call_far_back[..], &rdrand_rax, &rdseed_ecx].concat()),
            [[5, 6], [9, 9]]
        );
    }
}
