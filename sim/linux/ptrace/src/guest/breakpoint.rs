//! Breakpoints: `int3` in place of the first byte of an instruction.

use std::collections::{BTreeMap, BTreeSet};

use libc::user_regs_struct as Registers;

use super::{Guest, ThreadId};
use crate::error::Result;
use crate::tracee::{Event, INT3, Tracee};

#[derive(Clone, Default)]
pub(super) struct Breakpoints {
    /// The original byte at each address.
    replaced: BTreeMap<u64, u8>,
    /// The instruction and stack pointers of the hits that have not been passed. A signal handler may run first.
    reported: BTreeSet<(u64, u64)>,
}

impl Breakpoints {
    /// Like [`Tracee::run`], but returns `None` at a new hit.
    pub(super) fn run(&mut self, tracee: &mut Tracee, r: &mut Registers) -> Result<Option<Event>> {
        if self.reported.remove(&(r.rip, r.rsp)) {
            let address = r.rip;
            tracee.swap_code(address, self.replaced[&address])?;
            let event = tracee.run_instruction(r)?;
            tracee.swap_code(address, INT3)?;
            if event.is_some() {
                return Ok(event);
            }
        }
        match tracee.run(r)? {
            Event::Fault { signal: libc::SIGTRAP, code: libc::SI_KERNEL, .. }
                if self.replaced.contains_key(&(r.rip - 1)) =>
            {
                r.rip -= 1;
                tracee.record_block(r.rip);
                if self.reported.insert((r.rip, r.rsp)) { Ok(None) } else { self.run(tracee, r) }
            }
            event => Ok(Some(event)),
        }
    }
}

impl Guest {
    /// Returns the address at which the program's own entry point is loaded.
    pub fn entry(&self) -> u64 {
        let entry = self.auxiliary_vector.iter().find(|entry| entry[0] == libc::AT_ENTRY);
        entry.map_or(0, |entry| entry[1])
    }

    /// Moves a thread at a breakpoint back over `code_bytes` of code, which has pushed `stack_bytes`. It stops there
    /// again when it next arrives.
    pub fn rewind(&mut self, thread: ThreadId, code_bytes: u64, stack_bytes: u64) {
        let r = &mut self.threads.get(thread).registers;
        self.breakpoints.reported.remove(&(r.rip, r.rsp));
        (r.rip, r.rsp) = (r.rip - code_bytes, r.rsp + stack_bytes);
    }

    /// Makes every thread stop before it executes the instruction that starts at `address`.
    pub fn set_breakpoint(&mut self, address: u64) -> Result<()> {
        let original = self.tracee.swap_code(address, INT3)?;
        self.breakpoints.replaced.entry(address).or_insert(original);
        Ok(())
    }
}
