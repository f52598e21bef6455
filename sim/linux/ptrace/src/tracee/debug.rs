//! Stops a process for a debugger, in a way that neither the program nor the rest of the tracer can notice.
//!
//! Every resume passes through here. The debugger's breakpoints are in memory only while the process runs, and its
//! stops are served before the resume returns. So the caller gets the same events as without a debugger.

use std::collections::BTreeSet;

use libc::user_regs_struct as Registers;
use nix::sys::ptrace;

use super::{Event, INT3, Tracee};
use crate::error::Result;
use crate::raw::vdso;
use crate::snapshot::{Snapshot, ThreadId, ThreadState};

/// The CPU has this many address registers for watchpoints.
pub const WATCHPOINTS_MAX: usize = 4;
const STATUS_REGISTER: usize = 6;
const CONTROL_REGISTER: usize = 7;

const TRAP_FLAG: u64 = 1 << 8;
const SYSCALL: [u8; 2] = [0x0f, 0x05];
const PUSHF: u8 = 0x9c;

/// One, two, four or eight bytes, at an address that is a multiple of that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Watchpoint {
    pub address: u64,
    pub len: u64,
    /// Whether reads stop the thread, as writes do.
    pub traps_reads: bool,
}

impl Watchpoint {
    /// Returns the bits of the control register that enable it in a slot.
    fn control(self, slot: usize) -> u64 {
        let access = if self.traps_reads { 0b11 } else { 0b01 };
        let len = match self.len {
            8 => 0b10,
            len => len - 1,
        };
        1 << (2 * slot) | (len << 2 | access) << (16 + 4 * slot)
    }
}

/// Where the debugger wants to stop.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Traps {
    pub breakpoints: BTreeSet<u64>,
    /// At most [`WATCHPOINTS_MAX`].
    pub watchpoints: Vec<Watchpoint>,
    /// The thread that stops after its next instruction. The others run meanwhile.
    pub stepping: Option<ThreadId>,
}

/// Why a thread has stopped for the debugger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trap {
    Breakpoint,
    Step,
    Watchpoint(Watchpoint),
    Interrupt,
}

/// The user of a debugger, as a guest sees them.
pub trait Debugger: Send {
    /// Returns whether the user wants the guest to stop. It must not wait.
    fn is_interrupted(&mut self) -> bool;

    /// Lets the user look at the guest, and returns once it should continue.
    fn stop(&mut self, snapshot: Snapshot, thread: ThreadId, trap: Trap) -> Traps;
}

pub(crate) struct Attachment {
    debugger: Box<dyn Debugger>,
    traps: Traps,
    /// Whether the stepping thread has executed its instruction.
    has_stepped: bool,
    /// All threads, as they were before the running one was resumed.
    pub(crate) snapshot: Snapshot,
    pub(crate) running: ThreadId,
    /// The addresses within the jumps that the tracer has written, where a breakpoint would corrupt one.
    pub(crate) patched: BTreeSet<u64>,
}

impl Attachment {
    fn is_stepping(&self) -> bool {
        self.traps.stepping == Some(self.running)
    }
}

fn debug_register(number: usize) -> ptrace::AddressType {
    (std::mem::offset_of!(libc::user, u_debugreg) + 8 * number) as ptrace::AddressType
}

impl Tracee {
    pub(crate) fn attach(
        &mut self,
        debugger: Box<dyn Debugger>,
        traps: Traps,
        snapshot: Snapshot,
    ) -> Result<()> {
        self.attachment = Some(Box::new(Attachment {
            debugger,
            traps: Traps::default(),
            has_stepped: false,
            snapshot,
            running: ThreadId::MAIN,
            patched: BTreeSet::new(),
        }));
        self.set_traps(traps)
    }

    fn attached(&mut self) -> &mut Attachment {
        self.attachment.as_mut().expect("a debugger is attached")
    }

    fn set_traps(&mut self, traps: Traps) -> Result<()> {
        if traps.watchpoints != self.attached().traps.watchpoints {
            let pid = self.pid()?;
            let mut control = 0;
            // Linux checks each address against the length that is enabled for its slot.
            ptrace::write_user(pid, debug_register(CONTROL_REGISTER), 0)?;
            for (slot, watchpoint) in traps.watchpoints.iter().enumerate() {
                ptrace::write_user(pid, debug_register(slot), 0)?;
                let enabled = control | watchpoint.control(slot);
                ptrace::write_user(pid, debug_register(CONTROL_REGISTER), enabled as i64)?;
                ptrace::write_user(pid, debug_register(slot), watchpoint.address as i64)?;
                control = enabled;
            }
        }
        let attachment = self.attached();
        attachment.traps = traps;
        attachment.has_stepped = false;
        Ok(())
    }

    /// Serves [`Tracee::run`].
    pub(super) fn run_debugged(&mut self, registers: &mut Registers) -> Result<Event> {
        loop {
            self.stop_if_due(registers)?;
            let attachment = self.attached();
            if attachment.is_stepping() || attachment.traps.breakpoints.contains(&registers.rip) {
                match self.execute_one(registers)? {
                    (event, _) if !event.is_step() => return Ok(event),
                    // Without ticks, a thread that is stepped through a spin lock would never be preempted.
                    (_, true) => return Ok(Event::Tick),
                    _ => continue,
                }
            }
            let inserted = self.insert_breakpoints();
            let event = self.run_freely(registers)?;
            for (address, original) in &inserted {
                self.swap_code(*address, *original)?;
            }
            let is_own = inserted.iter().any(|(address, _)| address + 1 == registers.rip);
            if is_own && event.is_trap() && !event.is_step() {
                registers.rip -= 1;
            } else if !event.is_step() || !self.stop_at_watchpoint(registers)? {
                return Ok(event);
            }
        }
    }

    /// Serves a single step that the tracer takes for itself.
    pub(super) fn step_debugged(&mut self, registers: &mut Registers) -> Result<Event> {
        self.stop_if_due(registers)?;
        Ok(self.execute_one(registers)?.0)
    }

    /// Returns the original byte at each address. A library may have been unloaded, and the tracer's own breakpoints
    /// must stay its own: it steps over them, and the debugger's stop happens then.
    fn insert_breakpoints(&mut self) -> Vec<(u64, u8)> {
        let Attachment { traps, patched, .. } = self.attached();
        let addresses: Vec<u64> = traps.breakpoints.difference(patched).copied().collect();
        let insert = |address| Some((address, self.swap_code(address, INT3).ok()?));
        addresses.into_iter().filter_map(insert).filter(|(_, original)| *original != INT3).collect()
    }

    /// Executes one instruction. Also returns whether the CPU timer has fired.
    fn execute_one(&mut self, registers: &mut Registers) -> Result<(Event, bool)> {
        let address = registers.rip;
        let mut code = [0; 2];
        self.read_prefix(address, &mut code);
        let mut has_ticked = false;
        self.load(registers)?;
        // `syscall` would copy the trap flag to r11, and it stops the process anyway.
        let resume = if code == SYSCALL { ptrace::sysemu } else { ptrace::sysemu_step };
        let event = loop {
            match self.next_event(resume)? {
                Event::Tick => has_ticked = true,
                event => break event,
            }
        };
        *registers = self.registers()?;
        registers.eflags &= !TRAP_FLAG;
        if code[0] == PUSHF && event.is_step() {
            let [flags] = self.read_words(registers.rsp)?;
            self.write_words(registers.rsp, [flags & !TRAP_FLAG])?;
        }
        let attachment = self.attached();
        attachment.has_stepped |=
            attachment.is_stepping() && !vdso::is_added_code(address) && code[0] != INT3;
        if event.is_step() {
            self.stop_at_watchpoint(registers)?;
        }
        Ok((event, has_ticked))
    }

    /// Stops before the next instruction, if the debugger has a reason.
    fn stop_if_due(&mut self, registers: &Registers) -> Result<()> {
        let mut code = [0];
        self.read_prefix(registers.rip, &mut code);
        let attachment = self.attached();
        let trap = if vdso::is_added_code(registers.rip) || code == [INT3] {
            return Ok(());
        } else if attachment.is_stepping() && attachment.has_stepped {
            Trap::Step
        } else if attachment.traps.breakpoints.contains(&registers.rip) {
            Trap::Breakpoint
        } else if attachment.debugger.is_interrupted() {
            Trap::Interrupt
        } else {
            return Ok(());
        };
        self.stop(registers, trap)
    }

    /// Stops if the last instruction has met a watchpoint, and returns whether it has.
    fn stop_at_watchpoint(&mut self, registers: &Registers) -> Result<bool> {
        if self.attached().traps.watchpoints.is_empty() {
            return Ok(false);
        }
        let pid = self.pid()?;
        let status = ptrace::read_user(pid, debug_register(STATUS_REGISTER))?;
        let slot = status.trailing_zeros() as usize;
        let Some(&watchpoint) = self.attached().traps.watchpoints.get(slot) else {
            return Ok(false);
        };
        ptrace::write_user(pid, debug_register(STATUS_REGISTER), 0)?;
        self.stop(registers, Trap::Watchpoint(watchpoint))?;
        Ok(true)
    }

    fn stop(&mut self, registers: &Registers, trap: Trap) -> Result<()> {
        let state = ThreadState::new(*registers, &self.vectors()?);
        let Attachment { debugger, snapshot, running, .. } = self.attached();
        snapshot.threads.insert(*running, state);
        let traps = debugger.stop(snapshot.clone(), *running, trap);
        self.set_traps(traps)
    }
}
