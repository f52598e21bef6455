//! Stops a thread between two of its calls: after some instructions, or before an atomic one.
//!
//! A thread that does not reach its goal runs exactly as it would without one.

use libc::user_regs_struct as Registers;

use super::{Guest, Stop, ThreadId};
use crate::error::Result;
use crate::raw::vdso;
use crate::spin::can_step;
use crate::tracee::INT3;

/// The most atomic instructions that are known in one guest. Each costs a breakpoint whenever a thread looks for one.
const ATOMICS_MAX: usize = 24;
/// The most atomic instructions that a thread offers before its next stop.
const OFFERS_MAX: u32 = 32;
/// The most instructions that take a thread out of the code that the tracer has added.
const DETOUR_MAX: u32 = 1_000;

/// Where a thread should stop with [`Stop::Goal`], unless it stops earlier.
pub enum Goal<'a> {
    /// After this many instructions, or before one that cannot be stepped.
    Steps(u32),
    /// Before an atomic instruction that `accept` accepts. It gets the address, and a hash of that and the callers.
    Atomic {
        /// The instruction to look for, in place of those that earlier steps have found.
        only: Option<u64>,
        /// The number of instructions among which new ones are found.
        steps: u32,
        /// Decides about each.
        accept: &'a mut dyn FnMut(u64, u64) -> bool,
    },
}

/// The instruction at an address, and some bytes after it.
type Code = [u8; 15];

/// Returns whether an instruction has the prefix `lock`, or is an `xchg` with memory. Every mutex uses one.
fn is_atomic(code: &[u8]) -> bool {
    match code {
        [0x66 | 0x40..=0x4f, rest @ ..] => is_atomic(rest),
        [0xf0, ..] | [0x86 | 0x87, 0..0xc0, ..] => true,
        _ => false,
    }
}

/// The CPU decides how many bytes one step of such an instruction moves.
pub(super) fn is_repeated(code: &[u8]) -> bool {
    matches!(
        code,
        [0xf2 | 0xf3, 0xa4..=0xaf, ..] | [0xf2 | 0xf3, 0x66 | 0x40..=0x4f, 0xa4..=0xaf, ..]
    )
}

impl Guest {
    /// Returns the number of single steps and breakpoints that goals have cost since the last call.
    pub fn take_effort(&mut self) -> u64 {
        std::mem::take(&mut self.effort)
    }

    pub(super) fn approach(&mut self, thread: ThreadId, goal: Goal<'_>) -> Result<Stop> {
        match goal {
            Goal::Steps(steps) if self.take_steps(thread, steps)? => Ok(Stop::Goal),
            Goal::Steps(_) => self.run(thread),
            Goal::Atomic { only, steps, accept } => {
                let mut offers = 0;
                let mut offer = |guest: &mut Guest| {
                    offers += 1;
                    let address = guest.registers(thread).rip;
                    let callers = guest.callers(thread)?;
                    let place =
                        callers.iter().fold(address, |hash, word| hash.rotate_left(21) ^ word);
                    Ok((offers <= OFFERS_MAX).then(|| accept(address, place)))
                };
                if self.explore(thread, steps, &mut offer)? {
                    return Ok(Stop::Goal);
                }
                let addresses = only.map_or_else(|| self.atomics.clone().into(), |only| vec![only]);
                self.run_to_atomic(thread, addresses, &mut offer)
            }
        }
    }

    pub(super) fn code_at(&self, address: u64) -> Code {
        let mut code = [INT3; 15];
        self.tracee.read_prefix(address, &mut code);
        code
    }

    /// Returns false, and changes nothing, if the instruction cannot be stepped.
    fn step_over(&mut self, thread: ThreadId, code: &Code) -> Result<bool> {
        self.effort += 1;
        let registers = &mut self.threads.get(thread).registers;
        Ok(can_step(code)
            && !is_repeated(code)
            && self.tracee.run_instruction(registers)?.is_none())
    }

    /// Returns whether the thread has come to a place where it can wait.
    fn take_steps(&mut self, thread: ThreadId, mut steps: u32) -> Result<bool> {
        for _ in 0..steps + DETOUR_MAX {
            let Registers { rip, .. } = *self.registers(thread);
            let code = self.code_at(rip);
            let can_wait = !vdso::is_added_code(rip) && !Guest::is_within_patch(&code);
            if can_wait && steps == 0 || !self.step_over(thread, &code)? {
                return Ok(can_wait);
            }
            steps -= u32::from(can_wait);
        }
        Ok(false)
    }

    /// Steps through the thread's code, and remembers its atomic instructions. Returns whether one was accepted.
    fn explore(&mut self, thread: ThreadId, steps: u32, offer: Offer<'_>) -> Result<bool> {
        for _ in 0..steps {
            let address = self.registers(thread).rip;
            let code = self.code_at(address);
            if is_atomic(&code) && self.is_file_code(address)? {
                self.atomics.retain(|known| *known != address);
                self.atomics.push_front(address);
                self.atomics.truncate(ATOMICS_MAX);
                if offer(self)? == Some(true) {
                    return Ok(true);
                }
            }
            if !self.step_over(thread, &code)? {
                break;
            }
        }
        Ok(false)
    }

    /// Runs the thread with a breakpoint at each address. None is left afterwards.
    fn run_to_atomic(
        &mut self,
        thread: ThreadId,
        addresses: Vec<u64>,
        offer: Offer<'_>,
    ) -> Result<Stop> {
        let mut armed = Vec::new();
        for address in addresses {
            if self.is_file_code(address)? && is_atomic(&self.code_at(address)) {
                armed.push((address, self.tracee.swap_code(address, INT3)?));
            }
        }
        self.effort += armed.len() as u64 / 2;
        let stop = loop {
            let stop = self.run(thread)?;
            let registers = &mut self.threads.get(thread).registers;
            let is_trap = matches!(stop, Stop::Fault(info) if info.signal == libc::SIGTRAP);
            let hit = armed.iter().find(|(address, _)| is_trap && address + 1 == registers.rip);
            let Some(&(address, original)) = hit else { break Some(stop) };
            registers.rip = address;
            self.effort += 3;
            match offer(self)? {
                Some(true) => break Some(Stop::Goal),
                None => break None,
                Some(false) => {}
            }
            self.tracee.swap_code(address, original)?;
            // After a fault, the instruction runs again without its breakpoint.
            if self.tracee.run_instruction(&mut self.threads.get(thread).registers)?.is_some() {
                break None;
            }
            self.tracee.swap_code(address, INT3)?;
        };
        for (address, original) in armed {
            self.tracee.swap_code(address, original)?;
        }
        stop.map_or_else(|| self.run(thread), Ok)
    }
}

/// Returns whether the thread stops at its atomic instruction, or `None` if it should offer no more.
type Offer<'a> = &'a mut dyn FnMut(&mut Guest) -> Result<Option<bool>>;

#[cfg(test)]
mod tests {
    use super::is_atomic;

    #[test]
    fn only_an_exchange_with_memory_is_atomic() {
        let lock_cmpxchg = [0xf0, 0x0f, 0xb1, 0x17];
        let xchg_memory = [0x48, 0x87, 0x07];
        let xchg_registers = [0x48, 0x87, 0xc7];
        assert!(is_atomic(&lock_cmpxchg) && is_atomic(&xchg_memory) && !is_atomic(&xchg_registers));
    }
}
