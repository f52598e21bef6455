//! Prepares a new process, so that nothing of the real machine reaches its first instruction.

use std::fs::File;
use std::io;
use std::ops::Range;

use nix::sys::ptrace;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};

use super::breakpoint::Breakpoints;
use super::counting::CountingLoops;
use super::cpu::{BASE_FEATURES, Cpu};
use super::load::Layout;
use super::replaced::Replaced;
use super::signal::ThreadSignals;
use super::{ADDRESS_END, Guest, TICK, Thread, ThreadId, Threads};
use crate::error::{Error, Result};
use crate::program::{DAMAGED, Program};
use crate::raw::traps::ARCH_SET_CPUID;
use crate::raw::vdso::{self, SharedPage};
use crate::raw::{PAGE, STACK_LEN};
use crate::tracee::{Tracee, succeeded};

pub(super) const STACK: Range<u64> = ADDRESS_END - STACK_LEN..ADDRESS_END;

/// What this machine can make deterministic.
#[derive(Clone, Copy, Debug)]
pub struct Support {
    /// Whether `cpuid` can be trapped. If not, the code that a guest generates sees the real CPU.
    pub fixes_cpu: bool,
}

/// Finds out whether guests can run here, by loading the current program as one. None of its code runs.
pub fn probe() -> Result<Support> {
    Guest::spawn(&Program::new("/proc/self/exe")).map(|guest| guest.support)
}

impl Guest {
    /// Loads a program, and stops it before its first instruction.
    pub fn spawn(program: &Program) -> Result<Guest> {
        let (page, shared) = SharedPage::new()?;
        let mut tracee = program.start(shared)?;
        let (registers, vectors) = (tracee.registers()?, tracee.vectors()?);
        if !STACK.contains(&registers.rsp) {
            return Err(program
                .error("Linux randomises its addresses: use a copy without file capabilities"));
        }
        if tracee.read_words::<1>(registers.rsp).is_err() {
            return Err(Error::NotPermitted(io::Error::other("process_vm_readv is refused")));
        }
        if tracee.read_words::<1>(registers.rip & !7).is_err() {
            return Err(program.error("it has no code at its entry point"));
        }
        replace_vdso(&mut tracee, registers.rip & !7)?;
        let support = configure(&mut tracee, program)?;
        let mut random = ChaCha8Rng::seed_from_u64(program.seed);
        let own = program.loader.as_ref().map(|_| {
            let file = program.open(&program.path)?;
            Layout::read(&file).map(|layout| (file, layout)).ok_or_else(|| program.error(DAMAGED))
        });
        let own = own.transpose()?;
        let mut replaced = Vec::new();
        if let Some((_, layout)) = &own {
            // Linux has described the loader as the program.
            let loader = tracee.mappings()?.into_iter().find(|mapping| {
                mapping.name.starts_with('/') && !vdso::RESERVED.contains(&mapping.range.start)
            });
            replaced.extend(layout.auxiliary_entries());
            replaced.extend(loader.map(|loader| [libc::AT_BASE, loader.range.start]));
        }
        let auxiliary_vector =
            rewrite_auxiliary_vector(&tracee, registers.rsp, program.user, &replaced, &mut random)?;
        let main =
            Thread { registers, vectors: vectors.clone(), signals: ThreadSignals::default() };
        let mut guest = Guest {
            tracee,
            page,
            cpu: Cpu::new(random),
            auxiliary_vector: auxiliary_vector.into(),
            breakpoints: Breakpoints::default(),
            threads: Threads([(ThreadId::MAIN, main)].into()),
            newest: ThreadId::MAIN,
            loaded: None,
            initial_vectors: vectors,
            support,
            compute_limit: program.compute_limit,
            period: 0,
            atomics: [].into(),
            effort: 0,
            file_code: None,
            sites: [].into(),
            loops: CountingLoops::default(),
            replaced: Replaced::default(),
        };
        if !support.fixes_cpu {
            for mapping in guest.tracee.mappings()? {
                if mapping.is_file_code() {
                    let file = mapping.real_file().and_then(|path| File::open(path).ok());
                    guest.replace_instructions(mapping.range, file.as_ref(), mapping.offset)?;
                }
            }
        }
        if let Some((file, layout)) = &own {
            guest.map_program(file, layout)?;
        }
        Ok(guest)
    }
}

/// The first call borrows the word at `code`, because the usual stub is in the pages that it maps.
fn replace_vdso(tracee: &mut Tracee, code: u64) -> Result<()> {
    const SYSCALL_INT3: i64 = 0x00cc_050f;
    let (pid, word) = (tracee.pid()?, code as ptrace::AddressType);
    let original = ptrace::read(pid, word)?;
    ptrace::write(pid, word, SYSCALL_INT3)?;
    for (at, len, access) in [
        (vdso::CLOCK, vdso::IMAGE - vdso::CLOCK, libc::PROT_WRITE),
        (vdso::IMAGE, PAGE, libc::PROT_EXEC),
    ] {
        let access = (libc::PROT_READ | access) as u64;
        let flags = (libc::MAP_SHARED | libc::MAP_FIXED_NOREPLACE) as u64;
        let args = [at, len, access, flags, libc::STDOUT_FILENO as u64, at - vdso::CLOCK];
        succeeded("map its vDSO", tracee.call_at(code, libc::SYS_mmap, &args)?)?;
    }
    ptrace::write(pid, word, original)?;
    // The real vDSO's size depends on the kernel, and moves later mappings. A kernel that seals it refuses this.
    for it in tracee.mappings()? {
        if it.name == "[vdso]" || it.name.starts_with("[vvar") {
            tracee.call(libc::SYS_munmap, &[it.range.start, it.range.end - it.range.start])?;
        }
    }
    Ok(())
}

fn configure(tracee: &mut Tracee, program: &Program) -> Result<Support> {
    tracee.require(
        "use close_range, from Linux 5.9",
        libc::SYS_close_range,
        &[0, u32::MAX.into()],
    )?;
    // Only the process's own accesses grow its stack, and the supervisor's must not fail. This one writes zeros.
    tracee.require(
        "grow its stack",
        libc::SYS_getitimer,
        &[libc::ITIMER_REAL as u64, STACK.start],
    )?;

    tracee.write(vdso::SCRATCH, b"mettle-guest\0")?;
    tracee.require("name it", libc::SYS_prctl, &[libc::PR_SET_NAME as u64, vdso::SCRATCH])?;

    start_timer(tracee)?;
    tracee.require(
        "trap rdtsc",
        libc::SYS_prctl,
        &[libc::PR_SET_TSC as u64, libc::PR_TSC_SIGSEGV as u64],
    )?;
    Ok(Support {
        fixes_cpu: program.hides_cpu
            && tracee.call(libc::SYS_arch_prctl, &[ARCH_SET_CPUID, 0])? == 0,
    })
}

/// With the timer in the guest, the supervisor needs no thread, signal or clock to interrupt it.
pub(crate) fn start_timer(tracee: &mut Tracee) -> Result<()> {
    let tick_us = TICK.as_micros() as u64;
    tracee.write_words(vdso::SCRATCH, [0, tick_us, 0, tick_us])?;
    let args = [libc::ITIMER_PROF as u64, vdso::SCRATCH];
    tracee.require("start its timer", libc::SYS_setitimer, &args).map(drop)
}

/// Returns the new entries.
fn rewrite_auxiliary_vector(
    tracee: &Tracee,
    stack: u64,
    user: u32,
    replaced: &[[u64; 2]],
    random: &mut ChaCha8Rng,
) -> Result<Vec<[u64; 2]>> {
    // The stack holds the number of arguments, then the arguments and the environment, each ending with a null.
    let [count] = tracee.read_words(stack)?;
    let mut at = stack + (count + 2) * 8;
    while tracee.read_words(at)? != [0] {
        at += 8;
    }
    at += 8;
    let mut entries = Vec::new();
    while let [key @ 1..=u64::MAX, value] = tracee.read_words(at)? {
        let entry = match key {
            libc::AT_RANDOM => {
                tracee.write_words(value, [random.next_u64(), random.next_u64()])?;
                [key, value]
            }
            libc::AT_SYSINFO_EHDR => [key, vdso::IMAGE],
            libc::AT_UID..=libc::AT_EGID => [key, user.into()],
            libc::AT_HWCAP => [key, BASE_FEATURES.into()],
            libc::AT_HWCAP2 | libc::AT_SECURE => [key, 0],
            libc::AT_MINSIGSTKSZ => [key, libc::MINSIGSTKSZ as u64],
            libc::AT_PHDR..=libc::AT_ENTRY
            | libc::AT_PLATFORM
            | libc::AT_CLKTCK
            | libc::AT_EXECFN => [key, value],
            _ => [libc::AT_IGNORE, 0],
        };
        let entry = replaced.iter().copied().find(|other| other[0] == key).unwrap_or(entry);
        tracee.write_words(at, entry)?;
        entries.push(entry);
        at += 16;
    }
    Ok(entries)
}
