//! Goes back in time for gdb, by replaying the run.
//!
//! One replay finds the position that gdb has asked for, and the next stops there. Each ends its own process, and leaves
//! a note for the next in the session's directory. The parent keeps gdb's connection meanwhile.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use mettle_exec::ProcessView;
use mettle_ptrace::{Snapshot, ThreadId, Trap, Traps, Watchpoint};
use serde::{Deserialize, Serialize};

/// How much of a thread's stack tells two positions apart, in bytes.
const STACK_BYTES: usize = 1024;
/// A thread that has not run in the latest turns is looked for in this many times more.
const TURNS_GROWTH: u64 = 16;

/// The number of times that any thread of the run has been resumed. It is the same in every replay.
pub(super) static TURN: AtomicU64 = AtomicU64::new(0);

/// A point in a process's execution.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Position {
    turn: u64,
    /// The next instruction, and a hash of the registers and the stack. `None` is the start of the turn.
    state: Option<(u64, u64)>,
}

impl Position {
    pub(super) fn start_of(turn: u64) -> Position {
        Position { turn, state: None }
    }

    /// Returns the position of a thread that has just stopped.
    pub(super) fn of(snapshot: &Snapshot, thread: ThreadId) -> Position {
        let (it, mut hasher) = (&snapshot.threads[&thread].registers, DefaultHasher::new());
        let mut stack = [0; STACK_BYTES];
        snapshot.read(it.rsp, &mut stack);
        [it.rsp, it.rbp, it.rax, it.rbx, it.rcx, it.rdx, it.rsi, it.rdi].hash(&mut hasher);
        ([it.r8, it.r9, it.r10, it.r12, it.r13, it.r14, it.r15], stack).hash(&mut hasher);
        Position { turn: TURN.load(Relaxed), state: Some((it.rip, hasher.finish())) }
    }
}

/// A watchpoint's address and length, and whether it traps reads.
type Watched = (u64, u64, bool);

fn watchpoint((address, len, traps_reads): Watched) -> Watchpoint {
    Watchpoint { address, len, traps_reads }
}

fn watched(Watchpoint { address, len, traps_reads }: Watchpoint) -> Watched {
    (address, len, traps_reads)
}

/// Single steps of one thread, which is named by the id that the program sees.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Steps {
    thread: usize,
    from_turn: u64,
}

/// The task of one replay.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum Pass {
    /// Find the last breakpoint or watchpoint that was hit before the goal.
    FindHit,
    /// Find the last instruction of a thread before the goal. It may be the one that has hit a watchpoint.
    FindStep(Steps, Option<Watched>),
    /// Stop at the goal, by single steps or else by a breakpoint.
    Seek(Option<Steps>, Option<Watched>),
}

/// The process that gdb is attached to.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Subject {
    /// Its id in the kernel.
    pub(super) process: usize,
    /// No earlier turn has run its program.
    pub(super) first_turn: u64,
}

/// A reverse command of gdb that is under way.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Travel {
    pub(super) subject: Subject,
    breakpoints: BTreeSet<u64>,
    watchpoints: Vec<Watched>,
    goal: Position,
    pass: Pass,
    /// The latest candidate of this replay, with its thread.
    #[serde(skip)]
    found: Option<(Position, usize, Option<Watched>)>,
}

/// What a replay does after a stop, or at the start of a turn.
pub(super) enum Progress {
    Continue,
    /// The next replay must begin.
    Rewind,
    /// gdb is told of this trap. `None` is the beginning of the process.
    Arrived(Option<Trap>),
}

impl Travel {
    /// Begins `reverse-continue`, or a reverse step of a thread.
    pub(super) fn new(
        subject: Subject,
        traps: &Traps,
        from: Position,
        stepping: Option<usize>,
    ) -> Travel {
        let steps = stepping.map(|thread| Steps { thread, from_turn: from.turn.saturating_sub(1) });
        Travel {
            subject,
            breakpoints: traps.breakpoints.clone(),
            watchpoints: traps.watchpoints.iter().copied().map(watched).collect(),
            goal: from,
            pass: steps.map_or(Pass::FindHit, |steps| Pass::FindStep(steps, None)),
            found: None,
        }
    }

    /// Takes the note that the previous replay has left.
    pub(super) fn take(note: &Path) -> Option<Travel> {
        let travel = serde_json::from_slice(&std::fs::read(note).ok()?).ok();
        std::fs::remove_file(note).ok().and(travel)
    }

    /// Leaves the note for the next replay, and ends this one.
    pub(super) fn rewind(&self, note: &Path) -> ! {
        // Without the note, the parent reports that the run has ended without a verdict.
        let _ = serde_json::to_vec(self).map(|bytes| std::fs::write(note, bytes));
        mettle_ptrace::end_supervisor()
    }

    /// Returns the traps that gdb has set.
    pub(super) fn traps_of_gdb(&self) -> Traps {
        let watchpoints = self.watchpoints.iter().copied().map(watchpoint).collect();
        Traps { breakpoints: self.breakpoints.clone(), watchpoints, stepping: None }
    }

    /// Returns the traps of this replay for the current turn. From turn to turn, they only grow.
    pub(super) fn traps(&self, view: &ProcessView) -> Traps {
        let turn = TURN.load(Relaxed);
        let (mut traps, steps) = match self.pass {
            Pass::FindHit => (self.traps_of_gdb(), None),
            Pass::FindStep(steps, _) if steps.from_turn <= turn => {
                (Traps { breakpoints: BTreeSet::new(), ..self.traps_of_gdb() }, Some(steps))
            }
            Pass::FindStep(..) => (Traps::default(), None),
            Pass::Seek(steps, _) => (Traps::default(), steps.filter(|it| it.from_turn <= turn)),
        };
        match steps {
            Some(steps) => {
                traps.stepping =
                    view.threads.iter().find(|it| it.tid == steps.thread).map(|it| it.id);
            }
            None if self.goal.turn == turn => {
                traps.breakpoints.extend(self.goal.state.map(|(rip, _)| rip));
            }
            None => {}
        }
        traps
    }

    /// Is called at the start of each turn of the process's node.
    pub(super) fn begin_turn(&mut self) -> Progress {
        let turn = TURN.load(Relaxed);
        match (self.pass, self.goal.state) {
            (Pass::Seek(..), None) => Progress::Arrived(None),
            (Pass::Seek(..), Some(_)) => Progress::Continue,
            (_, state) if self.goal.turn + u64::from(state.is_some()) <= turn => self.conclude(),
            _ => Progress::Continue,
        }
    }

    pub(super) fn stop(&mut self, here: Position, thread: usize, trap: Trap) -> Progress {
        let (is_goal, rip) = (here == self.goal, here.state.map_or(0, |(rip, _)| rip));
        match (self.pass, trap) {
            (Pass::Seek(steps, hit), _) if is_goal => {
                let own = if steps.is_some() { Trap::Step } else { Trap::Breakpoint };
                return Progress::Arrived(Some(
                    hit.map_or(own, |it| Trap::Watchpoint(watchpoint(it))),
                ));
            }
            // A watchpoint stops after its instruction, which therefore lies before the goal.
            (Pass::FindHit, Trap::Watchpoint(hit)) => {
                self.found = Some((here, thread, Some(watched(hit))));
            }
            (Pass::FindHit, _) if !is_goal && self.breakpoints.contains(&rip) => {
                self.found = Some((here, thread, None));
            }
            (Pass::FindStep(steps, _), _) if !is_goal && steps.thread == thread => {
                self.found = Some((here, thread, None));
            }
            _ => {}
        }
        if is_goal { self.conclude() } else { Progress::Continue }
    }

    /// Plans the next replay, once this one has reached its goal or the end of the process.
    pub(super) fn conclude(&mut self) -> Progress {
        (self.goal, self.pass) = match (self.pass, self.found) {
            (Pass::Seek(..), _) => return Progress::Continue,
            // gdb expects to see the value from before the write.
            (Pass::FindHit, Some((hit, thread, watched @ Some(_)))) => {
                (hit, Pass::FindStep(Steps { thread, from_turn: hit.turn }, watched))
            }
            (Pass::FindHit, Some((hit, ..))) => (hit, Pass::Seek(None, None)),
            (Pass::FindStep(steps, watched), Some((step, ..))) => {
                (step, Pass::Seek(Some(steps), watched))
            }
            (Pass::FindStep(steps, watched), None) if self.subject.first_turn < steps.from_turn => {
                let turns = TURNS_GROWTH * (self.goal.turn - steps.from_turn + 1);
                let from_turn = self.goal.turn.saturating_sub(turns);
                (self.goal, Pass::FindStep(Steps { from_turn, ..steps }, watched))
            }
            (_, None) => (Position::start_of(0), Pass::Seek(None, None)),
        };
        Progress::Rewind
    }
}
