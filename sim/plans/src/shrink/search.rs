//! The shrinking primitives: remove elements from a plan and lower its numbers while the run still fails.
//!
//! [`Evaluator`] decides whether a candidate still fails. It returns the first failing candidate in order, so
//! parallelism does not affect the result.

use std::fmt;
use std::ops::{Range, RangeInclusive};

use mettle_scenarios::Plan;
use mettle_scenarios::tape::Step;

use super::Found;

/// Maximum number of chunks that a coarse pass splits the elements into.
const ROUGH_PIECES: usize = 8;

/// The smallest failing plan so far, with the details of its failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Smallest {
    /// The plan.
    pub plan: Plan,
    /// The details of its failure.
    pub found: Found,
}

impl Smallest {
    /// Returns the number of faults plus recorded operations.
    fn size(&self) -> usize {
        self.plan.faults.len() + self.plan.tape.as_ref().map_or(0, |tape| tape.steps.len())
    }
}

/// Puts back the first step of the cache clients or the users if a change removed all, because they would draw new ones.
fn keep_scripts(before: &Plan, mut plan: Plan) -> Plan {
    let Some((old, tape)) = before.tape.as_ref().zip(plan.tape.as_mut()) else { return plan };
    let workloads = [
        (plan.traffic.cache_clients > 0, Step::is_cache as fn(&Step) -> bool),
        (plan.traffic.access, Step::is_access),
    ];
    let mut missing: Vec<usize> = workloads
        .into_iter()
        .filter(|(is_on, is_own)| *is_on && !tape.steps.iter().any(is_own))
        .filter_map(|(_, is_own)| old.steps.iter().position(is_own))
        .collect();
    // In their old places, so that an unchanged plan is recognised.
    missing.sort_unstable();
    for index in missing {
        tape.steps.insert(index.min(tape.steps.len()), old.steps[index].clone());
    }
    plan
}

/// The reason why a search stopped early.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// Ctrl-C or SIGTERM was received.
    Asked,
    /// The candidate limit was reached.
    Runs,
    /// The time limit was reached.
    Time,
}

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Stop::Asked => "interrupted",
            Stop::Runs => "stopped by --max-runs",
            Stop::Time => "stopped by --max-seconds",
        })
    }
}

/// Builds the candidate with a given index, or returns `None` if that change does not apply.
pub type Candidate<'a> = &'a (dyn Fn(usize) -> Option<Plan> + Sync);

/// The first candidate that still fails, with its index.
#[derive(Debug)]
pub struct Hit {
    /// The candidate's index.
    pub place: usize,
    /// The candidate and its failure.
    pub smallest: Smallest,
}

/// Evaluates candidates. Unit tests implement it without running a simulation.
pub trait Evaluator {
    /// Returns the first of the candidates that still fails. With `beyond_ns`, each run is cut short that long after
    /// its traffic ends.
    fn first(
        &mut self,
        candidates: usize,
        plan: Candidate<'_>,
        beyond_ns: Option<u64>,
    ) -> Result<Option<Hit>, Stop>;
}

/// A list of plan elements that can be removed or reduced individually.
pub(super) trait Part: Sync {
    /// Returns the number of elements.
    fn count(&self, from: &Smallest) -> usize;
    /// Returns the plan without the elements at these indices, or `None` if that does not apply.
    fn without(&self, from: &Smallest, places: Range<usize>) -> Option<Plan>;
}

/// A numeric setting of a plan that the search tries to lower.
#[derive(Clone, Copy)]
pub(super) struct Number {
    pub(super) least: u64,
    pub(super) get: fn(&Plan) -> u64,
    pub(super) set: fn(&Plan, u64) -> Option<Plan>,
    /// Suggests a value that is likely to preserve the failure.
    pub(super) hint: fn(&Smallest) -> Option<u64>,
}

/// The state of a running search.
pub struct Search<'t> {
    /// The smallest failing plan so far.
    pub smallest: Smallest,
    evaluator: &'t mut dyn Evaluator,
    /// Time after the expected failure at which runs are cut short (ns); `None` for full runs.
    grace_ns: Option<u64>,
    /// Fallback plans, collected while runs are cut short. The first is known to fail as a full run. Each later one is
    /// less than half the size of its predecessor.
    earlier: Vec<Smallest>,
    /// Number of seeds with which each change is tried, starting with the plan's own.
    seeds: usize,
}

impl<'t> Search<'t> {
    /// Starts a search from a plan whose full run fails.
    pub fn new(smallest: Smallest, evaluator: &'t mut dyn Evaluator) -> Search<'t> {
        Search { smallest, evaluator, grace_ns: None, earlier: Vec::new(), seeds: 1 }
    }

    /// Cuts later runs short `grace_ns` after the expected failure. This skips the converge phase, most of a small run.
    pub(super) fn cut_runs_short(&mut self, grace_ns: u64) {
        self.grace_ns = Some(grace_ns);
    }

    /// Returns how long after its traffic a candidate is cut short (ns).
    fn beyond_ns(&self) -> Option<u64> {
        let Smallest { plan, found } = &self.smallest;
        Some(found.at_ns?.saturating_sub(plan.duration_ns) + self.grace_ns?)
    }

    /// Returns whether the smallest plan fails when it is run like a candidate.
    pub(super) fn still_fails(&mut self) -> Result<bool, Stop> {
        let plan = |_| Some(self.smallest.plan.clone());
        Ok(self.evaluator.first(1, &plan, self.beyond_ns())?.is_some())
    }

    /// Returns the smallest plan, followed by ever larger fallbacks. Only the last is known to fail as a full run: the
    /// others may have been cut short, and the checker can reach another verdict on the full history.
    pub fn fallbacks(&self) -> Vec<Smallest> {
        std::iter::once(&self.smallest).chain(self.earlier.iter().rev()).cloned().collect()
    }

    /// Stops cutting runs short, and falls back to the smallest plan whose full run fails.
    pub(super) fn make_runs_whole(&mut self) -> Result<(), Stop> {
        let mut doubtful = self.fallbacks();
        let known = doubtful.pop().expect("the list includes the smallest plan");
        let plan = |place: usize| Some(doubtful[place].plan.clone());
        let hit = self.evaluator.first(doubtful.len(), &plan, None)?;
        self.smallest = hit.map_or(known, |hit| hit.smallest);
        self.grace_ns = None;
        self.earlier.clear();
        Ok(())
    }

    /// Runs `search` with each change tried on `seeds` seeds. Almost any change breaks a failure that depends on a
    /// race, but the same plan with other latencies may hit the race again.
    pub(super) fn with_seeds<T>(&mut self, seeds: usize, search: impl FnOnce(&mut Self) -> T) -> T {
        self.seeds = seeds;
        let result = search(self);
        self.seeds = 1;
        result
    }

    /// Applies the first change after which the run still fails, and returns its index.
    pub(super) fn take(
        &mut self,
        changes: usize,
        change: impl Fn(&Smallest, usize) -> Option<Plan> + Sync,
    ) -> Result<Option<usize>, Stop> {
        let from = &self.smallest;
        let changed = |place: usize| {
            let plan = change(from, place % changes)
                .map(|plan| keep_scripts(&from.plan, plan))
                .filter(|plan| *plan != from.plan)?;
            Some(Plan { seed: plan.seed.wrapping_add((place / changes) as u64), ..plan })
        };
        let hit = self.evaluator.first(changes * self.seeds, &changed, self.beyond_ns())?;
        let Some(hit) = hit else { return Ok(None) };
        let before = std::mem::replace(&mut self.smallest, hit.smallest);
        let is_far = self.earlier.last().is_none_or(|last| 2 * before.size() < last.size());
        if self.grace_ns.is_some() && is_far {
            self.earlier.push(before);
        }
        Ok(Some(hit.place % changes))
    }

    /// Removes all elements at once, if the run still fails without them.
    pub(super) fn clear(&mut self, part: &dyn Part) -> Result<(), Stop> {
        self.take(1, |from, _| part.without(from, 0..part.count(from))).map(drop)
    }

    /// Removes elements in chunks of up to `most`, halving the chunk size down to one, until every remaining element is
    /// needed.
    pub(super) fn thin(&mut self, part: &dyn Part, most: usize) -> Result<(), Stop> {
        self.thin_by(part, 1..=most)
    }

    /// Removes elements in large chunks only. This takes few runs, but may leave many that are not needed.
    pub(super) fn thin_roughly(&mut self, part: &dyn Part) -> Result<(), Stop> {
        let least = part.count(&self.smallest).div_ceil(ROUGH_PIECES).max(1);
        self.thin_by(part, least..=usize::MAX)
    }

    /// Removes halves and then single elements, in one pass each.
    pub(super) fn thin_once(&mut self, part: &dyn Part) -> Result<(), Stop> {
        let half = part.count(&self.smallest).div_ceil(2);
        if half > 2 {
            self.remove_chunks(part, half)?;
        }
        self.remove_chunks(part, 1)
    }

    /// Tries to remove each chunk of `size` elements, in one pass.
    fn remove_chunks(&mut self, part: &dyn Part, size: usize) -> Result<(), Stop> {
        let mut from = 0;
        loop {
            let count = part.count(&self.smallest);
            let chunks = count.saturating_sub(from).div_ceil(size);
            let chunk = |place: usize| {
                let begin = from + place * size;
                begin..(begin + size).min(count)
            };
            match self.take(chunks, |from, place| part.without(from, chunk(place)))? {
                // The following elements have moved into the removed chunk's position.
                Some(place) => from += place * size,
                None => return Ok(()),
            }
        }
    }

    /// Removes chunks whose sizes are in `sizes`, largest first.
    fn thin_by(&mut self, part: &dyn Part, sizes: RangeInclusive<usize>) -> Result<(), Stop> {
        let mut size = part.count(&self.smallest).min(*sizes.end());
        while size >= *sizes.start() {
            let before = self.smallest.plan.clone();
            self.remove_chunks(part, size)?;
            let again = size == 1 && self.smallest.plan != before;
            size = if size == 1 { usize::from(again) } else { size.div_ceil(2) };
        }
        Ok(())
    }

    /// Lowers a number as far as possible, trying its hint and fractions of its current value.
    pub(super) fn lower(&mut self, number: Number) -> Result<(), Stop> {
        let Number { least, get, set, hint } = number;
        loop {
            let now = get(&self.smallest.plan);
            let shares = [0, now / 8, now / 4, now / 2, now - now / 4, now - now / 8];
            let mut smaller: Vec<u64> = shares.into_iter().chain(hint(&self.smallest)).collect();
            for number in &mut smaller {
                *number = (*number).max(least);
            }
            smaller.retain(|number| *number < now);
            smaller.sort_unstable();
            smaller.dedup();
            if self.take(smaller.len(), |from, at| set(&from.plan, smaller[at]))?.is_none() {
                return Ok(());
            }
        }
    }
}
