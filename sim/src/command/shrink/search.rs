//! Takes elements away from a plan, and makes its numbers smaller, as long as the run still fails.
//!
//! Whether a plan still fails is asked of [`Trials`]. These take the first success in the order of
//! the candidates: how many run at a time changes nothing.

use std::fmt;
use std::ops::{Range, RangeInclusive};

use mettle_scenarios::Plan;

use super::found::Found;

/// Into so many pieces elements are divided at most where few runs have to do.
const ROUGH_PIECES: usize = 8;

/// The smallest plan so far, and how it failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Smallest {
    pub(super) plan: Plan,
    pub(super) found: Found,
}

impl Smallest {
    /// Its faults, and the operations on its tape.
    fn size(&self) -> usize {
        self.plan.faults.len() + self.plan.tape.as_ref().map_or(0, |tape| tape.steps.len())
    }
}

/// Why a search ends before everything is tried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// Somebody asked for it.
    Asked,
    /// As many candidates were tried as were allowed.
    Runs,
    /// The time is up.
    Time,
}

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Stop::Asked => "stopped",
            Stop::Runs => "stopped after --max-runs",
            Stop::Time => "stopped after --max-seconds",
        })
    }
}

/// Makes the candidate of each place; nothing where a change has no meaning.
pub(super) type Candidate<'a> = &'a (dyn Fn(usize) -> Option<Plan> + Sync);

/// The first candidate that still fails.
#[derive(Debug)]
pub(super) struct Hit {
    pub(super) place: usize,
    pub(super) smallest: Smallest,
}

/// Runs candidates.
pub(super) trait Trials {
    /// The first of so many candidates that still fails, if one does. With `beyond_ns` each run is cut short so long
    /// after the end of its traffic.
    fn first(
        &mut self,
        candidates: usize,
        plan: Candidate<'_>,
        beyond_ns: Option<u64>,
    ) -> Result<Option<Hit>, Stop>;
}

/// Something of which a plan has several, and that can be taken away one by one.
pub(super) trait Part: Sync {
    /// How many there are.
    fn count(&self, from: &Smallest) -> usize;
    /// The plan without those at these places; nothing when it would mean nothing.
    fn without(&self, from: &Smallest, places: Range<usize>) -> Option<Plan>;
}

/// A number of a plan that is better small.
#[derive(Clone, Copy)]
pub(super) struct Number {
    pub(super) least: u64,
    pub(super) get: fn(&Plan) -> u64,
    pub(super) set: fn(&Plan, u64) -> Option<Plan>,
    /// A number that is likely to do.
    pub(super) hint: fn(&Smallest) -> Option<u64>,
}

/// A search on its way.
pub(super) struct Search<'t> {
    pub(super) smallest: Smallest,
    trials: &'t mut dyn Trials,
    /// Runs are cut short so long after the failure is due (ns); without this they are whole.
    grace_ns: Option<u64>,
    /// Plans to go back to while runs are cut short. The first one fails as a whole run. Each further one is less than
    /// half as large as the one before it.
    earlier: Vec<Smallest>,
    /// With so many seeds each change is tried, the plan's own first.
    seeds: usize,
}

impl<'t> Search<'t> {
    /// Begins with a plan whose whole run fails.
    pub(super) fn new(smallest: Smallest, trials: &'t mut dyn Trials) -> Search<'t> {
        Search { smallest, trials, grace_ns: None, earlier: Vec::new(), seeds: 1 }
    }

    /// From now on a run is cut short so long after its failure is due. The converge phase is most of a small run.
    pub(super) fn cut_runs_short(&mut self, grace_ns: u64) {
        self.grace_ns = Some(grace_ns);
    }

    /// The smallest plan, and then ever larger ones. The last one is known to fail as a whole run. The others may be
    /// known only from runs that were cut short, and the judge may read a whole history in another way.
    pub(super) fn way_back(&self) -> Vec<Smallest> {
        std::iter::once(&self.smallest).chain(self.earlier.iter().rev()).cloned().collect()
    }

    /// From now on runs are whole. The search goes back to a plan whose whole run fails.
    pub(super) fn make_runs_whole(&mut self) -> Result<(), Stop> {
        let mut doubtful = self.way_back();
        let known = doubtful.pop().expect("the way back has the smallest plan");
        let plan = |place: usize| Some(doubtful[place].plan.clone());
        let hit = self.trials.first(doubtful.len(), &plan, None)?;
        self.smallest = hit.map_or(known, |hit| hit.smallest);
        self.grace_ns = None;
        self.earlier.clear();
        Ok(())
    }

    /// Searches while each change is tried with so many seeds. A failure that needs a race is lost by almost any
    /// change. The same story with other latencies may win the race again.
    pub(super) fn with_seeds<T>(&mut self, seeds: usize, search: impl FnOnce(&mut Self) -> T) -> T {
        self.seeds = seeds;
        let result = search(self);
        self.seeds = 1;
        result
    }

    /// Takes the first change after which the run still fails; answers its place.
    pub(super) fn take(
        &mut self,
        changes: usize,
        change: impl Fn(&Smallest, usize) -> Option<Plan> + Sync,
    ) -> Result<Option<usize>, Stop> {
        let from = &self.smallest;
        let changed = |place: usize| {
            let plan = change(from, place % changes).filter(|plan| *plan != from.plan)?;
            Some(Plan { seed: plan.seed.wrapping_add((place / changes) as u64), ..plan })
        };
        let late_ns = from.found.at_ns.map(|at_ns| at_ns.saturating_sub(from.plan.duration_ns));
        let beyond_ns = late_ns.zip(self.grace_ns).map(|(late_ns, grace_ns)| late_ns + grace_ns);
        let hit = self.trials.first(changes * self.seeds, &changed, beyond_ns)?;
        let Some(hit) = hit else { return Ok(None) };
        let before = std::mem::replace(&mut self.smallest, hit.smallest);
        let is_far = self.earlier.last().is_none_or(|last| 2 * before.size() < last.size());
        if self.grace_ns.is_some() && is_far {
            self.earlier.push(before);
        }
        Ok(Some(hit.place % changes))
    }

    /// Takes away all elements at once, if they can be missed.
    pub(super) fn clear(&mut self, part: &dyn Part) -> Result<(), Stop> {
        self.take(1, |from, _| part.without(from, 0..part.count(from))).map(drop)
    }

    /// Takes away as many elements as can be missed: up to `most` at a time, then half as many, and
    /// at last single ones, until each that is left is needed.
    pub(super) fn thin(&mut self, part: &dyn Part, most: usize) -> Result<(), Stop> {
        self.thin_by(part, 1..=most)
    }

    /// Takes away elements in big pieces only: what is left may still hold many that can be missed.
    pub(super) fn thin_roughly(&mut self, part: &dyn Part) -> Result<(), Stop> {
        let least = part.count(&self.smallest).div_ceil(ROUGH_PIECES).max(1);
        self.thin_by(part, least..=usize::MAX)
    }

    /// Pieces of these sizes, the biggest first.
    fn thin_by(&mut self, part: &dyn Part, sizes: RangeInclusive<usize>) -> Result<(), Stop> {
        let mut size = part.count(&self.smallest).min(*sizes.end());
        while size >= *sizes.start() {
            let before = self.smallest.plan.clone();
            let mut from = 0;
            loop {
                let count = part.count(&self.smallest);
                let chunks = count.saturating_sub(from).div_ceil(size);
                let chunk = |place: usize| {
                    let begin = from + place * size;
                    begin..(begin + size).min(count)
                };
                match self.take(chunks, |from, place| part.without(from, chunk(place)))? {
                    // What stood behind the chunk stands in its place now.
                    Some(place) => from += place * size,
                    None => break,
                }
            }
            let again = size == 1 && self.smallest.plan != before;
            size = if size == 1 { usize::from(again) } else { size.div_ceil(2) };
        }
        Ok(())
    }

    /// Makes a number as small as can be found by halving and by its hint.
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
