//! Recognises a thread that waits in a loop without system calls, and stops it at a reproducible state.
//!
//! If single steps lead back to the same registers and memory, the thread is in an endless cycle, and the number of its
//! turns has left no trace. It is then advanced to a state that depends only on the cycle. Any other thread has merely
//! made progress. So it does not matter when, or how often, a real timer prompts the search.

use std::collections::BTreeSet;
use std::fs::File;
use std::os::unix::fs::FileExt;

use iced_x86::{Decoder, DecoderOptions, InstructionInfoFactory, Mnemonic, OpAccess, Register};
use libc::user_regs_struct as Registers;

use crate::error::Result;
use crate::raw::PAGE;
use crate::tracee::Tracee;

/// The most instructions in a cycle that is recognised.
pub(crate) const PERIOD_MAX: usize = 2048;
/// How many pages are examined at once.
const BATCH: u64 = 4096;

/// Returns the length of the cycle, if the thread is now parked in one of at most `period_max` instructions.
pub(crate) fn park(
    tracee: &mut Tracee,
    registers: &mut Registers,
    period_max: usize,
) -> Result<Option<usize>> {
    // Over two full turns, the shortest period is the same wherever they begin.
    let Some(seen) = walk(tracee, registers, 2 * period_max)? else { return Ok(None) };
    let Some(period) = (1..=period_max).find(|shift| seen.starts_with(&seen[*shift..])) else {
        return Ok(None);
    };
    let before = (state(registers), tracee.vectors()?);
    // Copying all memory takes a good part of a second for a large server.
    let written = written_by(tracee, &seen[..period]);
    let watched = |tracee: &Tracee| written.clone().map_or_else(|| used_pages(tracee), Ok);
    let memory: Vec<_> = watched(tracee)?.into_iter().map(|run| contents(tracee, run)).collect();
    let Some(cycle) = walk(tracee, registers, period)? else { return Ok(None) };
    if before != (state(registers), tracee.vectors()?)
        || !is_unchanged(tracee, watched(tracee)?, &memory)
    {
        return Ok(None);
    }
    // The period is the shortest, so all rotations differ.
    let twice = cycle.repeat(2);
    let least = (0..period).min_by_key(|start| &twice[*start..start + period]).unwrap_or(0);
    Ok(walk(tracee, registers, least)?.map(|_| period))
}

/// The instruction pointer, the stack pointer, the other general registers, the flags, and two segment bases.
pub(crate) type State = [u64; 20];

fn state(r: &Registers) -> State {
    [
        r.rip, r.rsp, r.rbp, r.rax, r.rbx, r.rcx, r.rdx, r.rsi, r.rdi, r.r8, r.r9, r.r10, r.r11,
        r.r12, r.r13, r.r14, r.r15, r.eflags, r.fs_base, r.gs_base,
    ]
}

/// Returns the state before each of the next `count` instructions, unless one cannot be stepped.
pub(crate) fn walk(
    tracee: &mut Tracee,
    registers: &mut Registers,
    count: usize,
) -> Result<Option<Vec<State>>> {
    let mut states = Vec::new();
    for _ in 0..count {
        states.push(state(registers));
        let mut code = [0; 15];
        let len = tracee.read_prefix(registers.rip, &mut code);
        if !can_step(&code[..len]) || !tracee.step(registers)? {
            return Ok(None);
        }
    }
    Ok(Some(states))
}

/// Rejects the instructions that enter the kernel, or that would reveal or change the trap flag.
pub(crate) fn can_step(code: &[u8]) -> bool {
    match code {
        // Prefixes.
        [0x26 | 0x2e | 0x36 | 0x3e | 0x40..=0x4f | 0x64..=0x67 | 0xf2 | 0xf3, rest @ ..] => {
            can_step(rest)
        }
        // syscall and sysenter; pushf, popf, int3, int, iret and int1.
        [] | [0x0f, 0x05 | 0x34, ..] | [0x9c | 0x9d | 0xcc | 0xcd | 0xcf | 0xf1, ..] => false,
        _ => true,
    }
}

/// Returns the address and length of all memory that the instructions may write, unless their operands do not tell.
fn written_by(tracee: &Tracee, steps: &[State]) -> Option<Vec<(u64, usize)>> {
    let mut factory = InstructionInfoFactory::new();
    let mut ranges = BTreeSet::new();
    for step @ &[address, ..] in steps {
        let mut code = [0; 15];
        let len = tracee.read_prefix(address, &mut code);
        let instruction =
            Decoder::with_ip(64, &code[..len], address, DecoderOptions::NONE).decode();
        // These can write beyond their operands.
        if let Mnemonic::Btc
        | Mnemonic::Btr
        | Mnemonic::Bts
        | Mnemonic::Clzero
        | Mnemonic::INVALID = instruction.mnemonic()
        {
            return None;
        }
        for used in factory.info(&instruction).used_memory() {
            if !matches!(used.access(), OpAccess::Read | OpAccess::CondRead) {
                let at = used.virtual_address(0, |name, _, _| register(step, name))?;
                let len = Some(used.memory_size().size()).filter(|len| *len > 0)?;
                ranges.insert((at, len));
            }
        }
    }
    Some(ranges.into_iter().collect())
}

/// Returns the value of a 64-bit register, or the base of a segment.
fn register(state: &State, name: Register) -> Option<u64> {
    #[allow(clippy::enum_glob_use, reason = "it lists most of them")]
    use Register::*;
    const ORDER: [Register; 20] = [
        RIP, RSP, RBP, RAX, RBX, RCX, RDX, RSI, RDI, R8, R9, R10, R11, R12, R13, R14, R15, None,
        FS, GS,
    ];
    let position = ORDER.iter().position(|register| *register == name);
    position.map(|position| state[position]).or([CS, DS, ES, SS].contains(&name).then_some(0))
}

/// Returns the address and length of each run of writable pages that have been used. Programs reserve far more.
fn used_pages(tracee: &Tracee) -> Result<Vec<(u64, usize)>> {
    let page_map = File::open(tracee.proc_path("pagemap"))?;
    let is_present_or_swapped = |entry: &[u8; 8]| entry[7] >> 6 != 0;
    let mut runs = Vec::new();
    for mapping in tracee.mappings()?.into_iter().filter(|it| it.is_writable) {
        let mut at = mapping.range.start;
        while at < mapping.range.end {
            let mut entries = vec![[0; 8]; BATCH.min((mapping.range.end - at) / PAGE) as usize];
            page_map.read_exact_at(entries.as_flattened_mut(), at / PAGE * 8)?;
            for run in entries.chunk_by(|a, b| is_present_or_swapped(a) == is_present_or_swapped(b))
            {
                let len = run.len() * PAGE as usize;
                if is_present_or_swapped(&run[0]) {
                    runs.push((at, len));
                }
                at += len as u64;
            }
        }
    }
    Ok(runs)
}

/// An address, and the bytes there unless they cannot be read.
type Contents = (u64, Option<Vec<u8>>);

fn contents(tracee: &Tracee, (at, len): (u64, usize)) -> Contents {
    let mut bytes = vec![0; len];
    (at, tracee.read(at, &mut bytes).ok().map(|()| bytes))
}

fn is_unchanged(tracee: &Tracee, runs: Vec<(u64, usize)>, before: &[Contents]) -> bool {
    runs.len() == before.len()
        && runs
            .into_iter()
            .zip(before)
            .all(|(run, old)| old.1.is_some() && contents(tracee, run) == *old)
}
