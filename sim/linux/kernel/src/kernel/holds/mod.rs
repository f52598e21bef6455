//! Holds a thread back while the others of its node run, as any scheduler may.
//!
//! A preempted thread loses no time, so another would have to wake within a microsecond to get between two of its
//! calls. A hold opens that window. A run either draws its holds, or repeats listed ones. Drawing changes nothing but
//! the holds themselves, so the list of a run's holds repeats that run.

mod names;
mod search;

use std::collections::BTreeMap;
use std::ops::Range;

use mettle_world::member::Member;
use mettle_world::stream::Streams;
use mettle_world::trace::Kind;

use crate::Sys;
use crate::scheduler::{Deadline, Wait};
pub use names::Names;
use search::Search;

/// A listed hold is dropped if no thread passes its place within this time (ns).
const PATIENCE_NS: u64 = 25_000_000;

/// Identifies a stop in the code.
#[derive(Clone, Copy, Debug)]
pub struct Place {
    /// This differs between the callers of one function.
    pub exact: u32,
    /// This does not.
    pub coarse: u32,
}

/// Where a thread is held, counted from one of its stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Point {
    Stop,
    /// This many instructions later.
    Steps(u32),
    /// At the atomic instruction at `address`, once the thread has passed that `passes` times.
    Atomic {
        address: u64,
        passes: u32,
    },
}

/// Holds the first thread of `member` that stops at `place`, from `from_ns` on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hold {
    /// Its id in the plan, or 0 if it was drawn.
    pub id: u32,
    pub member: Member,
    pub from_ns: u64,
    pub place: u32,
    pub point: Point,
    pub length_ns: u64,
}

/// What a thread does after a stop.
#[derive(Clone, Copy, Debug)]
pub enum Attempt {
    /// It runs to the hold's point.
    Hold(Hold),
    /// It [offers](Sys::chooses_atomic) each atomic instruction as the hold's point. It finds new ones in its first
    /// `steps` instructions.
    Atomics { hold: Hold, steps: u32 },
}

/// The code in which a thread was held.
#[derive(Clone, Debug)]
pub enum Site {
    /// The name of its system call.
    Call(&'static str),
    /// The real file and the offset of its instruction, and then of its probable callers.
    Code(Vec<(String, u64)>),
}

/// A hold that has begun.
#[derive(Clone, Debug)]
pub struct Held {
    pub hold: Hold,
    pub start_ns: u64,
    pub thread_id: usize,
    pub thread_name: String,
    pub site: Site,
}

impl Held {
    pub fn time(&self) -> Range<u64> {
        self.start_ns..self.start_ns + self.hold.length_ns
    }
}

/// The holds of a run. By default it has none.
#[derive(Default)]
pub struct Holds {
    searches: BTreeMap<Member, Search>,
    listed: Vec<Hold>,
    /// No hold begins from this time on (ns).
    pub until_ns: Option<u64>,
    /// In the order of their start.
    pub begun: Vec<Held>,
}

impl Holds {
    /// Lets the seed draw holds on these nodes.
    pub fn draw(&mut self, streams: Streams, members: &[Member]) {
        let search =
            |member: &Member| (*member, Search::new(streams, *member, members.len() as u32));
        self.searches.extend(members.iter().map(search));
    }

    pub fn stop_drawing(&mut self, members: &[Member]) {
        self.searches.retain(|member, _| !members.contains(member));
    }

    pub fn list(&mut self, holds: impl IntoIterator<Item = Hold>) {
        self.listed.extend(holds);
        self.listed.sort_by_key(|hold| hold.from_ns);
    }

    /// Returns for how much of `time` any thread was held (ns).
    pub fn held_ns(&self, time: Range<u64>) -> u64 {
        let mut counted_to_ns = time.start;
        let mut total_ns = 0;
        for held in &self.begun {
            let end_ns = held.time().end.min(time.end);
            total_ns += end_ns.saturating_sub(counted_to_ns.max(held.start_ns));
            counted_to_ns = counted_to_ns.max(end_ns);
        }
        total_ns
    }

    fn listed_at(&self, member: Member, place: u32, now_ns: u64) -> Option<Hold> {
        let due = &self.listed[..self.listed.partition_point(|hold| hold.from_ns <= now_ns)];
        let waiting = &due[due.partition_point(|hold| hold.from_ns + PATIENCE_NS < now_ns)..];
        waiting.iter().find(|hold| hold.member == member && hold.place == place).copied()
    }
}

impl Sys<'_> {
    /// Returns whether any thread of the caller's node may still be held.
    pub fn may_hold(&self) -> bool {
        let Holds { searches, listed, until_ns, .. } = &self.holds;
        !(searches.is_empty() && listed.is_empty())
            && self.host().member().is_some()
            && until_ns.is_none_or(|until_ns| self.clocks.now_ns() < until_ns)
    }

    /// Decides whether the caller is held at a stop. Unless it `can_step`, the point is that stop. Call it only if the
    /// caller [may be held](Sys::may_hold).
    pub fn attempt_hold(&mut self, place: Place, can_step: bool) -> Option<Attempt> {
        let member = self.host().member().filter(|_| self.has_neighbour_thread())?;
        let now_ns = self.clocks.now_ns();
        if let Some(hold) = self.holds.listed_at(member, place.exact, now_ns) {
            return (can_step || hold.point == Point::Stop).then_some(Attempt::Hold(hold));
        }
        self.holds.searches.get_mut(&member)?.at_stop(place, now_ns, can_step)
    }

    /// Decides whether the caller is held at an atomic instruction, during [`Attempt::Atomics`].
    pub fn chooses_atomic(&mut self, place: u32) -> bool {
        let now_ns = self.clocks.now_ns();
        self.search().is_some_and(|search| search.at_atomic(place, now_ns))
    }

    /// Counts the single steps and breakpoints that an attempt has taken.
    pub fn charge_attempt(&mut self, effort: u64) {
        if let Some(search) = self.search() {
            search.spend(effort);
        }
    }

    /// Lets the other threads run for the hold's length. A signal does not end that.
    pub fn hold_thread(&mut self, hold: Hold, site: Site) {
        let start_ns = self.clocks.now_ns();
        let Hold { member, length_ns, .. } = hold;
        if let Some(search) = self.search() {
            search.count_hold(start_ns, length_ns);
        }
        self.holds.listed.retain(|listed| *listed != hold);
        let thread_id = self.thread().tid;
        let event = format_args!("hold thread {thread_id} for {length_ns} ns");
        self.trace.record(start_ns, Some(member), Kind::Fault, event);
        let thread_name = self.thread().name.clone();
        self.holds.begun.push(Held { hold, start_ns, thread_id, thread_name, site });
        while self.clocks.now_ns() < start_ns + length_ns {
            self.wait(Wait::Time, Deadline::At(start_ns + length_ns));
        }
    }

    fn search(&mut self) -> Option<&mut Search> {
        let member = self.host().member()?;
        self.holds.searches.get_mut(&member)
    }

    /// Holding a node's only thread would just be a short pause.
    fn has_neighbour_thread(&self) -> bool {
        let leader = self.process().leader;
        let younger = self.threads.range(self.processes[leader].main_thread..);
        let mut others = younger.filter(|(id, _)| **id != self.me);
        others.any(|(_, thread)| self.processes[thread.process].leader == leader)
    }
}
