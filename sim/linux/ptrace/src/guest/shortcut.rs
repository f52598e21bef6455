//! Lets a guest take prepared answers to its calls, without a stop.
//!
//! The instructions just before a `syscall` become a jump to a trampoline, which executes them and enters the vDSO.
//! That continues after the `syscall` if it has an answer, and otherwise at it. So no thread stops in added code.

use super::{Guest, ThreadId};
use crate::error::Result;
use crate::raw::PAGE;
use crate::raw::vdso::{self, Answer, SITES_MAX, TRAMPOLINES};

const JUMP_LEN: u64 = 5;

/// Returns the instructions at the end of `code`, if they are known, can run anywhere, and have room for a jump.
fn movable(code: &[u8; 6], number: u64) -> Option<&[u8]> {
    match *code {
        // mov eax, NUMBER, unless a prefix makes that r8d.
        [before, 0xb8, value @ ..] if before != 0x41 => {
            (u64::from(u32::from_le_bytes(value)) == number).then_some(&code[1..])
        }
        // mov rax or r9, [rsp + 8], in the generic wrappers of older Go and of glibc.
        [_, 0x48, 0x8b, 0x44, 0x24, 8] | [_, 0x4c, 0x8b, 0x4c, 0x24, 8] => Some(&code[1..]),
        // mov rsi, rcx; mov rdi, rbx, in that of newer Go.
        [0x48, 0x89, 0xce, 0x48, 0x89, 0xdf] => Some(code),
        _ => None,
    }
}

impl Guest {
    /// Replaces the prepared answers with as many of these as fit. They serve at most `calls` calls in all.
    pub fn set_answers<'a>(&mut self, answers: impl Iterator<Item = Answer<'a>>, calls: u64) {
        self.page.set_answers(answers, calls);
    }

    /// Returns how often the answer with this index has been taken.
    pub fn answer_uses(&self, index: usize) -> u64 {
        self.page.answer_uses(index)
    }

    /// Returns whether an instruction is in the middle of code that may become a jump to a trampoline.
    pub(super) fn is_within_patch(code: &[u8]) -> bool {
        code.starts_with(b"\x48\x89\xdf\x0f\x05")
    }

    /// Returns the addresses of the instructions that the jumps have overwritten in part.
    pub(super) fn patched(&self) -> impl Iterator<Item = u64> {
        self.sites.iter().filter(|site| self.code_at(*site - 6)[0] == 0xe9).map(|site| site - 3)
    }

    /// Makes the call that a thread has stopped at look for an answer from now on, if its code has a known form.
    pub fn add_shortcut(&mut self, thread: ThreadId) -> Result<()> {
        let registers = self.registers(thread);
        let (site, number, mut code) = (registers.rip - 2, registers.orig_rax, [0; 6]);
        if self.sites.len() == SITES_MAX
            || !self.sites.insert(site)
            || self.read(site - 6, &mut code).is_err()
        {
            return Ok(());
        }
        let Some(moved) = movable(&code, number) else { return Ok(()) };
        let start = site - moved.len() as u64;
        // Generated code may move or change.
        let mapping = self.tracee.mappings()?.into_iter().find(|it| it.range.contains(&start));
        if !mapping.is_some_and(|mapping| mapping.is_file_code()) {
            return Ok(());
        }
        let page = (site >> 30 << 30) + TRAMPOLINES + self.sites.len() as u64 * PAGE;
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED_NOREPLACE;
        let args = [page, PAGE, (libc::PROT_READ | libc::PROT_EXEC) as u64, flags as u64];
        if self.tracee.call(libc::SYS_mmap, &args)? != page as i64 {
            return Ok(());
        }
        // movabs rcx, SITE; movabs r11, LOOK_UP; jmp r11. A `syscall` overwrites both registers anyway.
        let [back, next] = [site, vdso::LOOK_UP].map(u64::to_le_bytes);
        let trampoline = [moved, b"\x48\xb9", &back, b"\x49\xbb", &next, b"\x41\xff\xe3"].concat();
        let distance = page.wrapping_sub(start + JUMP_LEN) as u32;
        let jump = [0xe9].into_iter().chain(distance.to_le_bytes());
        for (address, byte) in (page..).zip(trampoline).chain((start..).zip(jump)) {
            self.tracee.swap_code(address, byte)?;
        }
        Ok(())
    }
}
