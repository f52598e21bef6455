//! A guest and its threads, which take turns on the one real thread.

mod approach;
mod breakpoint;
mod counting;
mod coverage;
mod cpu;
mod debug;
mod fork;
mod load;
mod location;
mod memory;
mod replaced;
mod shortcut;
mod signal;
mod start;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use libc::user_regs_struct as Registers;

use crate::error::{Error, Result};
use crate::raw::vdso::{self, Clock, SharedPage};
use crate::snapshot::{Mapping, ThreadId};
use crate::tracee::{Event, Tracee};
use crate::{raw, spin, tuning};
pub use approach::Goal;
use cpu::{Cpu, Instruction};
pub use memory::has_generated_code;
pub use signal::{Handler, SignalInfo};
pub(crate) use start::start_timer;
pub use start::{Support, probe};

/// The interval of a guest's CPU timer. Linux rounds it up to its own tick.
const TICK: Duration = Duration::from_millis(4);
/// The search for a cycle widens by this many instructions per tick, so it takes a small share of a computation.
const PERIOD_PER_TICK: usize = 16;
/// The end of a process's address space.
const ADDRESS_END: u64 = (1 << 47) - raw::PAGE;

/// A system call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Call {
    /// One of libc's `SYS_` constants.
    pub number: i64,
    /// The argument registers, including those that the call does not use.
    pub args: [u64; 6],
}

impl Call {
    /// Describes a system call.
    pub const fn new(number: i64, args: [u64; 6]) -> Call {
        Call { number, args }
    }
}

/// Why a thread has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// It makes a system call, which fails with ENOSYS unless it gets another result.
    Call(Call),
    /// It wants to read the clock, but [`Clock::reads`] is zero.
    ClockBudget,
    /// It is in a loop that only another thread or a signal can end.
    Spin,
    /// An instruction raised SIGSEGV, SIGBUS, SIGILL, SIGFPE or SIGTRAP.
    Fault(SignalInfo),
    /// It has reached the breakpoint at this address, and passes it when it resumes.
    Breakpoint(u64),
    /// It has reached its [`Goal`].
    Goal,
}

struct Thread {
    registers: Registers,
    /// The XSAVE area. It is out of date while the thread is loaded.
    vectors: Vec<u8>,
    signals: signal::ThreadSignals,
}

struct Threads(BTreeMap<ThreadId, Thread>);

impl Threads {
    fn get(&mut self, id: ThreadId) -> &mut Thread {
        self.0.get_mut(&id).expect("the thread has not been removed")
    }
}

/// A running executable. Only the real thread that started it can resume it.
///
/// The process ends when the value is dropped, or when that thread ends.
pub struct Guest {
    tracee: Tracee,
    page: SharedPage,
    cpu: Cpu,
    auxiliary_vector: Arc<[[u64; 2]]>,
    /// The `syscall` instructions that have been examined for a shortcut.
    sites: BTreeSet<u64>,
    breakpoints: breakpoint::Breakpoints,
    threads: Threads,
    newest: ThreadId,
    /// The thread whose vector registers are in the real thread.
    loaded: Option<ThreadId>,
    initial_vectors: Vec<u8>,
    support: Support,
    compute_limit: Duration,
    /// The length of the last cycle. The next one is likely the same.
    period: usize,
    /// The atomic instructions that single steps have found, the latest first.
    atomics: VecDeque<u64>,
    effort: u64,
    /// The mappings of code from files, in order. `None` if they may have changed.
    file_code: Option<Vec<Mapping>>,
    loops: counting::CountingLoops,
    replaced: replaced::Replaced,
}

impl Guest {
    /// Runs a thread until it stops. Its reads of the time update `clock`.
    pub fn resume(&mut self, thread: ThreadId, clock: &mut Clock) -> Result<Stop> {
        self.resume_toward(thread, clock, None)
    }

    /// Like [`Guest::resume`], but the thread also stops at `goal`.
    pub fn resume_toward(
        &mut self,
        thread: ThreadId,
        clock: &mut Clock,
        goal: Option<Goal<'_>>,
    ) -> Result<Stop> {
        tuning::match_traps();
        self.update_debugger(thread)?;
        let mut previous = None;
        if self.loaded != Some(thread) {
            previous = self.loaded.replace(thread);
            let Thread { registers, vectors, .. } = self.threads.get(thread);
            self.page.begin_switch(registers, vectors);
        }
        self.page.set_clock(*clock);
        self.loops.turns = 0;
        let stop = match goal {
            Some(goal) => self.approach(thread, goal),
            None => self.run(thread),
        };
        if let Some(previous) = previous {
            self.page.end_switch(&mut self.threads.get(previous).vectors);
        }
        *clock = self.page.clock();
        stop
    }

    fn run(&mut self, thread: ThreadId) -> Result<Stop> {
        let mut ticks = 0_u32;
        loop {
            let registers = &mut self.threads.get(thread).registers;
            let Some(event) = self.breakpoints.run(&mut self.tracee, registers)? else {
                if !self.loops.known.contains(&registers.rip) {
                    return Ok(Stop::Breakpoint(registers.rip));
                }
                self.loops.turns += 1;
                if self.loops.turns < counting::TURNS {
                    continue;
                }
                return Ok(Stop::Spin);
            };
            match event {
                Event::Call => return decode_call(registers),
                // The buffer for an answer is invalid, so the call is made after all.
                Event::Fault { .. } if registers.rip == vdso::COPY => registers.rip = vdso::MISS,
                Event::Fault { signal: libc::SIGILL, .. }
                    if self.replaced.execute(&self.tracee, &mut self.cpu, registers) => {}
                Event::Fault { signal, code, address } => {
                    let info = SignalInfo::new(signal, code, address);
                    let Some(instruction) = Instruction::trapped(&self.tracee, registers, info)
                    else {
                        return Ok(Stop::Fault(info));
                    };
                    if !self.cpu.execute(instruction, registers, &mut self.page) {
                        return Ok(Stop::ClockBudget);
                    }
                }
                Event::Tick => {
                    // The timer runs across stops, so its first tick can come at once.
                    let is_last = self.compute_limit <= TICK * ticks;
                    ticks += 1;
                    let period_max = if is_last {
                        spin::PERIOD_MAX
                    } else if 1 < ticks && ticks.is_power_of_two() {
                        (ticks as usize * PERIOD_PER_TICK).clamp(self.period, spin::PERIOD_MAX)
                    } else {
                        continue;
                    };
                    if let Some(period) = spin::park(&mut self.tracee, registers, period_max)? {
                        self.period = period;
                        return Ok(Stop::Spin);
                    }
                    if is_last {
                        return Err(Error::Stuck {
                            address: registers.rip,
                            limit: self.compute_limit,
                        });
                    }
                    if self.loops.are_wanted && ticks >= counting::FIRST_TICK {
                        self.reject_counting_loop(thread, ticks)?;
                    }
                }
            }
        }
    }

    /// Brings every thread's `vectors` up to date.
    fn unload(&mut self) -> Result<()> {
        if let Some(loaded) = self.loaded {
            raw::get_vectors(self.tracee.pid()?, &mut self.threads.get(loaded).vectors)?;
            self.loaded = None;
        }
        Ok(())
    }

    /// Sets what a thread's call returns: a value, or a negated errno.
    pub fn set_result(&mut self, thread: ThreadId, result: i64) {
        self.threads.get(thread).registers.rax = result as u64;
    }

    /// Makes a thread repeat the call that it has stopped at.
    pub fn restart_call(&mut self, thread: ThreadId, number: i64) {
        let registers = &mut self.threads.get(thread).registers;
        (registers.rax, registers.rip) = (number as u64, registers.rip - 2);
    }

    /// Serves a call that concerns only anonymous memory or a thread's registers. Returns `None` for any other.
    ///
    /// The caller passes the result to [`Guest::set_result`].
    pub fn serve(&mut self, thread: ThreadId, call: Call) -> Result<Option<i64>> {
        let [first, second, ..] = call.args;
        let outcome = match call.number {
            libc::SYS_arch_prctl => self.arch_prctl(thread, first, second),
            libc::SYS_sigaltstack => self.sigaltstack(thread, first, second),
            _ => return self.manage_memory(call),
        };
        Ok(Some(outcome.err().map_or(0, |errno| -i64::from(errno))))
    }

    fn arch_prctl(&mut self, thread: ThreadId, request: u64, address: u64) -> Result<(), i32> {
        const SET_GS: u32 = 0x1001;
        const SET_FS: u32 = 0x1002;
        const GET_FS: u32 = 0x1003;
        const GET_GS: u32 = 0x1004;
        let registers = &mut self.threads.get(thread).registers;
        let report = |base| self.tracee.write_words(address, [base]).or(Err(libc::EFAULT));
        match request as u32 {
            SET_FS | SET_GS if ADDRESS_END <= address => return Err(libc::EPERM),
            SET_FS => registers.fs_base = address,
            SET_GS => registers.gs_base = address,
            GET_FS => report(registers.fs_base)?,
            GET_GS => report(registers.gs_base)?,
            _ => return Err(libc::EINVAL),
        }
        Ok(())
    }

    /// Copies a thread that has stopped at `clone`. In the copy, the call returns 0.
    pub fn clone_thread(
        &mut self,
        parent: ThreadId,
        stack: u64,
        tls: Option<u64>,
    ) -> Result<ThreadId> {
        let child = self.copy_thread(parent, stack, tls)?;
        self.newest.0 += 1;
        self.threads.0.insert(self.newest, child);
        Ok(self.newest)
    }

    fn copy_thread(&mut self, parent: ThreadId, stack: u64, tls: Option<u64>) -> Result<Thread> {
        self.unload()?;
        let Thread { registers, vectors, .. } = self.threads.get(parent);
        Ok(Thread {
            registers: Registers {
                rax: 0,
                rsp: if stack == 0 { registers.rsp } else { stack },
                fs_base: tls.unwrap_or(registers.fs_base),
                ..*registers
            },
            vectors: vectors.clone(),
            signals: signal::ThreadSignals::default(),
        })
    }

    /// Forgets a thread that has exited.
    pub fn remove_thread(&mut self, thread: ThreadId) {
        self.threads.0.remove(&thread);
        self.loaded.take_if(|loaded| *loaded == thread);
    }

    /// Returns the registers that a thread will resume with.
    pub fn registers(&self, thread: ThreadId) -> &Registers {
        &self.threads.0[&thread].registers
    }

    /// Returns whether a thread at [`Stop::ClockBudget`] wants the wall clock.
    pub fn is_reading_wall_clock(&self, thread: ThreadId) -> bool {
        let Registers { rip, r9, .. } = self.registers(thread);
        vdso::RESERVED.contains(rip) && *r9 == std::mem::offset_of!(Clock, wall_ns) as u64
    }

    /// Returns the addresses of the main thread's stack.
    pub fn stack(&self) -> Range<u64> {
        start::STACK
    }

    /// Returns the real files that are mapped. In a new guest, those are the program and its loader.
    pub fn mapped_files(&self) -> Result<BTreeSet<PathBuf>> {
        let names = self.tracee.mappings()?.into_iter().map(|it| it.name);
        Ok(names
            .filter(|it| it.starts_with('/') && !it.starts_with("/memfd:"))
            .map(PathBuf::from)
            .collect())
    }

    /// Returns the real process id, which differs between runs.
    pub fn real_id(&self) -> u32 {
        self.tracee.id()
    }
}

fn decode_call(r: &mut Registers) -> Result<Stop> {
    // Only `syscall` saves its return address there. The other entries number their calls differently.
    if r.rcx != r.rip {
        return Err(Error::Unsupported("a 32-bit system call"));
    }
    r.rax = -i64::from(libc::ENOSYS) as u64;
    Ok(match i64::from(r.orig_rax as i32) {
        vdso::BUDGET_CALL if vdso::RESERVED.contains(&r.rip) => Stop::ClockBudget,
        number => Stop::Call(Call { number, args: [r.rdi, r.rsi, r.rdx, r.r10, r.r8, r.r9] }),
    })
}
