//! Recognises a loop that waits and counts its turns, and preempts it in a later run.
//!
//! The count depends on the real machine, so the run that finds such a loop cannot go on. A breakpoint in the loop lets
//! the next run stop after a fixed number of turns.

use super::approach::is_repeated;
use super::{Guest, ThreadId};
use crate::error::{Error, Result};
use crate::spin::{self, State};

/// A thread is examined once it has computed for this many ticks.
pub(super) const FIRST_TICK: u32 = 32;
/// A thread is preempted after this many turns.
pub(super) const TURNS: u32 = 16;
/// The most instructions in a turn at that tick. Single steps are slow, so longer turns are sought only later.
const FIRST_PERIOD_MAX: usize = 400;
const COMPARED_TURNS: usize = 5;
/// Positions in a [`State`].
const ADDRESS: usize = 0;
const STACK: usize = 1;
const FLAGS: usize = 17;

#[derive(Clone, Default)]
pub(super) struct CountingLoops {
    /// Whether the supervisor repeats a run that meets a new loop.
    pub(super) are_wanted: bool,
    /// The addresses that have a breakpoint.
    pub(super) known: Vec<u64>,
    /// How often the running thread has passed one since it was resumed.
    pub(super) turns: u32,
}

/// Returns whether an instruction is a conditional jump, move or set.
fn reads_flags(code: &[u8]) -> bool {
    match code {
        [0x2e | 0x3e | 0x40..=0x4f | 0x66 | 0xf2, rest @ ..] => reads_flags(rest),
        [0x70..=0x7f, ..] | [0x0f, 0x40..=0x4f | 0x80..=0x9f, ..] => true,
        _ => false,
    }
}

/// Returns whether each register is the same in the next turn, or one more or less.
fn only_counts(before: &State, after: &State) -> bool {
    let mut pairs = before.iter().zip(after).enumerate().filter(|(index, _)| *index != FLAGS);
    pairs.all(|(_, (old, new))| (-1..=1).contains(&(new.wrapping_sub(*old) as i32)))
}

impl Guest {
    /// Preempts threads in these loops, each an address and its first bytes. Any other one is an error from now on.
    pub fn watch_counting_loops(&mut self, loops: &[[u64; 2]]) -> Result<()> {
        self.loops.are_wanted = true;
        for &[address, code] in loops {
            // The address may belong to another program, or to a library that is not loaded yet.
            if !self.loops.known.contains(&address) && self.tracee.read_words(address) == Ok([code])
            {
                self.set_breakpoint(address)?;
                self.loops.known.push(address);
            }
        }
        Ok(())
    }

    /// Fails if the thread is in a loop whose only progress is a count that decides nothing.
    ///
    /// Comparing a count changes the parity flag at least every third turn. So equal flags at every condition tell such
    /// a loop from one that will end by itself.
    pub(super) fn reject_counting_loop(&mut self, thread: ThreadId, ticks: u32) -> Result<()> {
        let period_max = spin::PERIOD_MAX.min((ticks / FIRST_TICK) as usize * FIRST_PERIOD_MAX);
        let vectors = self.tracee.vectors()?;
        let registers = &mut self.threads.get(thread).registers;
        let Some(states) = spin::walk(&mut self.tracee, registers, COMPARED_TURNS * period_max)?
        else {
            return Ok(());
        };
        let turns_of = |period: usize| states.iter().zip(&states[period..]);
        let is_period = |period: &usize| {
            turns_of(*period).all(|(before, after)| before[..=STACK] == after[..=STACK])
        };
        let Some(period) = (1..=period_max).find(is_period) else { return Ok(()) };
        let is_idle = |(before, after): (&State, &State)| {
            let code = self.code_at(before[ADDRESS]);
            only_counts(before, after)
                && !is_repeated(&code)
                && (before[FLAGS] == after[FLAGS] || !reads_flags(&code))
        };
        if !turns_of(period).take(COMPARED_TURNS * period).all(is_idle)
            || vectors != self.tracee.vectors()?
        {
            return Ok(());
        }
        // The outermost function is the one that waits. Those that it calls have other callers too.
        let outermost = states.iter().max_by_key(|state| (state[STACK], state[ADDRESS]));
        let address = outermost.map_or(0, |state| state[ADDRESS]);
        if !self.is_file_code(address)? {
            return Ok(());
        }
        let [code] = self.tracee.read_words(address)?;
        Err(Error::CountingLoop { address, code })
    }
}
