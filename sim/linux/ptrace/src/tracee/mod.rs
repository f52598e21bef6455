//! The real process beneath a guest: runs it, accesses its memory, and makes it execute real system calls.

mod blocks;
mod debug;
pub(crate) mod live;

use std::io::{self, IoSlice};
use std::mem::ManuallyDrop;
use std::ops::Range;
use std::process::Child;

use libc::user_regs_struct as Registers;
use nix::sys::ptrace::{self, Options};
use nix::sys::signal::{Signal, kill};
use nix::sys::uio::{RemoteIoVec, process_vm_writev};
use nix::unistd::Pid;

use crate::error::{BadAddress, Error, Result};
use crate::raw::{self, vdso};
use crate::snapshot::{self, Mapping};
pub use blocks::Blocks;
pub use debug::{Debugger, Trap, Traps, WATCHPOINTS_MAX, Watchpoint};
pub(crate) use live::Slot;

pub(crate) const INT3: u8 = 0xcc;

/// The resume flag only tells how the CPU was interrupted.
const RESUME_FLAG: u64 = 1 << 16;
const CALL_SIGNAL: i32 = libc::SIGTRAP | 0x80;
/// With one of these results, Linux would restart a call at a tick.
const RESTART_CODES: Range<i64> = -516..-511;

const OPTIONS: Options = Options::PTRACE_O_EXITKILL.union(Options::PTRACE_O_TRACESYSGOOD);

/// A ptrace request that resumes a process.
type Resume = fn(Pid, Option<Signal>) -> nix::Result<()>;

pub(crate) enum Event {
    Call,
    /// The process's CPU timer has fired.
    Tick,
    Fault {
        signal: i32,
        code: i32,
        address: u64,
    },
}

impl Event {
    fn is_trap(&self) -> bool {
        matches!(self, Event::Fault { signal: libc::SIGTRAP, .. })
    }

    /// Returns whether it is the trap of a single step or a watchpoint, as opposed to that of `int3`.
    fn is_step(&self) -> bool {
        self.is_trap() && !matches!(self, Event::Fault { code: libc::SI_KERNEL, .. })
    }
}

/// A child that is stopped, except within a method. Dropping it kills and reaps it.
pub(crate) struct Tracee {
    slot: Slot,
    /// The real thread and its registers, if it has not moved since [`Tracee::run`].
    known: Option<(Pid, Registers)>,
    pub(crate) attachment: Option<Box<debug::Attachment>>,
    /// The simulated time, for the blocks that run now (ns).
    pub(crate) now_ns: u64,
}

impl Tracee {
    fn new(pid: Pid) -> Tracee {
        Tracee { slot: Slot::new(pid), known: None, attachment: None, now_ns: 0 }
    }

    /// Returns a second handle for a tracee, which does not end it. The first must not resume the same process again.
    pub(crate) fn borrowed(slot: &Slot) -> ManuallyDrop<Tracee> {
        ManuallyDrop::new(Tracee { slot: slot.clone(), known: None, attachment: None, now_ns: 0 })
    }

    /// Returns `None` if Linux failed while it loaded the program.
    pub(crate) fn adopt(child: Child) -> Result<Option<Tracee>> {
        let mut tracee = Tracee::new(Pid::from_raw(child.id() as i32));
        if tracee.wait().ok() != Some(libc::SIGTRAP) {
            return Ok(None);
        }
        ptrace::setoptions(tracee.pid()?, OPTIONS)?;
        Ok(Some(tracee))
    }

    /// Stops tracing the process, which then sleeps until another process [takes it over](Tracee::take_over).
    pub(crate) fn release(self) -> Result<Pid> {
        let pid = self.pid()?;
        self.load(&Registers {
            rip: vdso::STUB,
            rax: libc::SYS_pause as u64,
            ..self.registers()?
        })?;
        ptrace::detach(pid, None)?;
        self.slot.clear();
        Ok(pid)
    }

    pub(crate) fn take_over(&mut self) -> Result<()> {
        ptrace::attach(self.pid()?)?;
        self.wait()?;
        Ok(ptrace::setoptions(self.pid()?, OPTIONS)?)
    }

    /// Kills and reaps the process.
    pub(crate) fn end(&mut self) {
        if let Ok(pid) = self.pid()
            && kill(pid, Signal::SIGKILL).is_ok()
        {
            live::add_cost(raw::copy::await_end(pid));
        }
        self.slot.clear();
    }

    /// Copies the process. The copy is stopped, and is the supervisor's own child.
    pub(crate) fn fork(&mut self) -> Result<Tracee> {
        let flags = (libc::CLONE_PARENT | libc::CLONE_PTRACE | libc::SIGCHLD) as u64;
        let pid = Pid::from_raw(self.require("fork", libc::SYS_clone, &[flags])? as i32);
        let mut child = Tracee::new(pid);
        *child.slot.breakpoints() = self.slot.breakpoints().clone();
        child.wait()?;
        Ok(child)
    }

    pub(crate) fn id(&self) -> u32 {
        self.pid().map_or(0, |pid| pid.as_raw() as u32)
    }

    pub(crate) fn pid(&self) -> Result<Pid> {
        self.slot.pid()
    }

    pub(crate) fn proc_path(&self, name: &str) -> String {
        format!("/proc/{}/{name}", self.id())
    }

    /// Runs from `registers` to the next event. A system call is not executed.
    pub(crate) fn run(&mut self, registers: &mut Registers) -> Result<Event> {
        if self.attachment.is_some() {
            return self.run_debugged(registers);
        }
        self.run_freely(registers)
    }

    fn run_freely(&mut self, registers: &mut Registers) -> Result<Event> {
        let (pid, rax) = (self.pid()?, registers.rax);
        // Usually only a call's result is new, and one register is cheaper to write than all.
        if self
            .known
            .is_some_and(|(of, known)| of == pid && Registers { rax, ..known } == *registers)
            && !RESTART_CODES.contains(&(rax as i64))
        {
            let offset = std::mem::offset_of!(Registers, rax) as ptrace::AddressType;
            ptrace::write_user(pid, offset, rax as i64)?;
        } else {
            self.load(registers)?;
        }
        let event = self.next_event(ptrace::sysemu)?;
        *registers = self.registers()?;
        self.known = Some((pid, *registers));
        Ok(event)
    }

    /// Like [`Tracee::run`], but returns `None` after one instruction without an event.
    pub(crate) fn run_instruction(&mut self, registers: &mut Registers) -> Result<Option<Event>> {
        self.load(registers)?;
        Ok(Some(self.single_step(registers)?).filter(|event| !event.is_trap()))
    }

    fn single_step(&mut self, registers: &mut Registers) -> Result<Event> {
        if self.attachment.is_some() {
            return self.step_debugged(registers);
        }
        self.run_past_ticks(ptrace::sysemu_step, registers)
    }

    /// Replaces a byte, even in read-only memory, and returns the old one.
    pub(crate) fn swap_code(&self, address: u64, byte: u8) -> Result<u8> {
        let (pid, word) = (self.pid()?, (address & !7) as ptrace::AddressType);
        let mut bytes = ptrace::read(pid, word)?.to_le_bytes();
        let old = std::mem::replace(&mut bytes[address as usize % 8], byte);
        ptrace::write(pid, word, i64::from_le_bytes(bytes))?;
        Ok(self.slot.breakpoints().swap(address, old, byte))
    }

    /// Executes one instruction after a tick or a step. Returns false if it faults, as it then will again.
    pub(crate) fn step(&mut self, registers: &mut Registers) -> Result<bool> {
        Ok(self.single_step(registers)?.is_trap())
    }

    /// Executes a real system call, and returns its result or a negated errno.
    pub(crate) fn call(&mut self, number: i64, args: &[u64]) -> Result<i64> {
        self.call_at(vdso::STUB, number, args)
    }

    /// Like [`Tracee::call`], with `syscall; int3` at the address `stub`.
    pub(crate) fn call_at(&mut self, stub: u64, number: i64, args: &[u64]) -> Result<i64> {
        let [rdi, rsi, rdx, r10, r8, r9] = std::array::from_fn(|at| *args.get(at).unwrap_or(&0));
        let mut registers = Registers { rdi, rsi, rdx, r10, r8, r9, ..self.registers()? };
        (registers.rip, registers.rax, registers.eflags) = (stub, number as u64, 0);
        self.load(&registers)?;
        if !self.run_past_ticks(ptrace::cont, &mut registers)?.is_trap() {
            return Err(io::Error::other(format!("it faulted in system call {number}")).into());
        }
        Ok(registers.rax as i64)
    }

    /// Executes a real system call that must succeed. `action` names it in the error.
    pub(crate) fn require(&mut self, action: &str, number: i64, args: &[u64]) -> Result<u64> {
        succeeded(action, self.call(number, args)?)
    }

    fn run_past_ticks(&mut self, resume: Resume, registers: &mut Registers) -> Result<Event> {
        loop {
            let event = self.next_event(resume)?;
            if !matches!(event, Event::Tick) {
                *registers = self.registers()?;
                return Ok(event);
            }
        }
    }

    /// No real signal is ever delivered, and those from other processes are not even events.
    fn next_event(&mut self, resume: Resume) -> Result<Event> {
        self.known = None;
        loop {
            resume(self.pid()?, None)?;
            match self.wait()? {
                CALL_SIGNAL => return Ok(Event::Call),
                libc::SIGPROF => return Ok(Event::Tick),
                signal @ (libc::SIGSEGV
                | libc::SIGBUS
                | libc::SIGILL
                | libc::SIGFPE
                | libc::SIGTRAP) => {
                    if let (code @ 1.., address) = raw::signal_cause(self.pid()?)?
                        && !((signal, code) == (libc::SIGTRAP, libc::SI_KERNEL)
                            && self.pass_block()?)
                    {
                        return Ok(Event::Fault { signal, code, address });
                    }
                }
                _ => {}
            }
        }
    }

    fn wait(&mut self) -> Result<i32> {
        let signal = raw::wait(self.pid()?);
        if signal.is_none() {
            self.slot.clear();
        }
        signal.ok_or(Error::Lost)
    }

    pub(crate) fn registers(&self) -> Result<Registers> {
        let mut registers = ptrace::getregs(self.pid()?)?;
        registers.eflags &= !RESUME_FLAG;
        Ok(registers)
    }

    fn load(&self, registers: &Registers) -> Result<()> {
        // Without a call number, Linux neither executes nor restarts the call that the process stopped at.
        Ok(ptrace::setregs(self.pid()?, Registers { orig_rax: u64::MAX, ..*registers })?)
    }

    /// Returns the floating-point and vector registers, as an XSAVE area.
    pub(crate) fn vectors(&self) -> Result<Vec<u8>> {
        // With AMX, the area has 11 KiB.
        let mut area = vec![0; 32 << 10];
        raw::get_vectors(self.pid()?, &mut area)?;
        area.shrink_to_fit();
        Ok(area)
    }

    /// Reads up to the first unreadable page, and returns the length.
    pub(crate) fn read_prefix(&self, address: u64, bytes: &mut [u8]) -> usize {
        let len = self.pid().map_or(0, |pid| snapshot::read_prefix(pid, address, bytes));
        self.slot.breakpoints().hide(address, &mut bytes[..len]);
        len
    }

    pub(crate) fn read(&self, address: u64, bytes: &mut [u8]) -> Result<(), BadAddress> {
        if self.read_prefix(address, bytes) == bytes.len() { Ok(()) } else { Err(BadAddress) }
    }

    pub(crate) fn write(&self, address: u64, bytes: &[u8]) -> Result<(), BadAddress> {
        let remote = [RemoteIoVec { base: address as usize, len: bytes.len() }];
        let written =
            process_vm_writev(self.pid().or(Err(BadAddress))?, &[IoSlice::new(bytes)], &remote);
        if written == Ok(bytes.len()) { Ok(()) } else { Err(BadAddress) }
    }

    pub(crate) fn read_words<const N: usize>(&self, address: u64) -> Result<[u64; N], BadAddress> {
        let mut words = [[0; 8]; N];
        self.read(address, words.as_flattened_mut())?;
        Ok(words.map(u64::from_le_bytes))
    }

    pub(crate) fn write_words<const N: usize>(
        &self,
        address: u64,
        words: [u64; N],
    ) -> Result<(), BadAddress> {
        self.write(address, words.map(u64::to_le_bytes).as_flattened())
    }

    pub(crate) fn mappings(&self) -> Result<Vec<Mapping>> {
        Ok(Mapping::all(self.pid()?)?)
    }
}

impl Drop for Tracee {
    fn drop(&mut self) {
        self.end();
    }
}

/// Turns the errno of a real system call into an error that names the `action`.
pub(crate) fn succeeded(action: &str, result: i64) -> Result<u64> {
    u64::try_from(result).map_err(|_| {
        let cause = io::Error::from_raw_os_error(-result as i32);
        io::Error::other(format!("cannot {action}: {cause}")).into()
    })
}
