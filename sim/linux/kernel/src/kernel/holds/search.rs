//! Draws the holds of one node.
//!
//! The chance at a place grows with the time since a thread last passed it. So each place in the code gets about as many
//! holds as any other, and one that is seldom passed is held at most visits.

use std::collections::{BTreeMap, BTreeSet};

use mettle_world::member::Member;
use mettle_world::stream::{Stream, Streams, TimeKeyedRng};

use super::{Attempt, Hold, Place, Point};

const MICROSECOND: u64 = 1_000;
const MILLISECOND: u64 = 1_000_000;

/// Each seed takes one of these as its longest hold (ns). The shortest is `OCTAVES` halvings below it.
const LONGEST_NS: [u64; 6] = [
    400 * MICROSECOND,
    3 * MILLISECOND,
    6 * MILLISECOND,
    20 * MILLISECOND,
    50 * MILLISECOND,
    50 * MILLISECOND,
];
const OCTAVES: u64 = 8;
/// The longest hold begins at this (ns), and grows by one part in `GROWTH_PARTS` of the time for which the node has had
/// several threads. So a short program gets many short holds instead of a few long ones.
const FIRST_LONGEST_NS: u64 = 2 * MILLISECOND;
const GROWTH_PARTS: u64 = 32;
/// Each seed holds threads for at most one of these parts of the time, over all nodes.
const TIME_PARTS: [u64; 5] = [1, 2, 2, 4, 16];
/// Each seed takes one of these as its longest series.
const SERIES_MAX: [u64; 3] = [1, 8, 16];
/// After the first holds, each adds this to the mean time between two (ns). So their number grows with the root of a
/// run's length.
const THINNING_NS: u64 = 50 * MICROSECOND;
const UNTHINNED_HOLDS: u64 = 200;
/// A place that was not passed for this long counts as new (ns).
const MEMORY_NS: u64 = 200 * MILLISECOND;
/// Maximum number of places that are remembered.
const PLACES_MAX: usize = 1 << 16;
/// A listed hold waits from this long before its original stop (ns), so that it still happens in a similar run.
const EARLY_NS: u64 = 5 * MILLISECOND;

/// A hold is up to `1 << STEP_OCTAVES` instructions after its stop.
const STEP_OCTAVES: u64 = 11;
/// The instructions after a new place that are searched for atomic ones.
const EXPLORED_STEPS: u32 = 1_500;
/// A thread looks for atomic instructions this many times as often as it is held.
const LOOKS_PER_HOLD: u64 = 4;
/// A single step or a breakpoint costs about as much real time as a stop. A run may make this many, over all nodes,
/// and one more for every few stops.
const FIRST_EFFORT: u64 = 12_000;
const STOPS_PER_EFFORT: u64 = 16;

/// Where a seed holds threads, besides their stops. Steps and breakpoints are dear, so it spends them on one purpose.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Aim {
    OnlyStops,
    Instructions,
    Atomics,
}

const AIMS: [Aim; 4] = [Aim::OnlyStops, Aim::Instructions, Aim::Atomics, Aim::Atomics];

pub(super) struct Search {
    member: Member,
    random: TimeKeyedRng,
    longest_ns: u64,
    /// The time of its first stop beside another thread (ns).
    began_ns: Option<u64>,
    /// Its threads are held for at most one part in this many of the time.
    time_parts: u64,
    aim: Aim,
    /// Whether all callers of a function count as one place. That favours the calls that a program seldom makes.
    is_coarse: bool,
    /// The longest series of holds at one place. Some bugs need one delay to set up the state for the next.
    series_max: u64,
    /// The place of the current series, and how many more of its visits are held.
    series: (u32, u64),
    /// When each place was last passed (ns).
    passed_ns: BTreeMap<u32, u64>,
    explored: BTreeSet<u32>,
    /// The sum of the weights of recent visits, and when that was last updated (ns).
    recent_weight: u64,
    updated_ns: u64,
    holds: u64,
    /// The earlier holds have used up its part of the time until then (ns).
    next_ns: u64,
    /// In stops. It is negative while attempts have cost too much.
    effort_left: i64,
}

/// Draws a number from `most >> octaves` to `most`, so that each octave is as likely as any other.
fn log_uniform(stream: &mut Stream, most: u64, octaves: u64) -> u64 {
    let high = most >> stream.below(octaves);
    stream.between(high / 2, high)
}

impl Search {
    pub(super) fn new(streams: Streams, member: Member, members: u32) -> Search {
        let mut style = streams.open("hold style", 0, 0);
        let mut pick = |values: &[u64]| values[style.below(values.len() as u64) as usize];
        Search {
            member,
            random: streams.dice("holds", member.into(), 0),
            longest_ns: pick(&LONGEST_NS),
            began_ns: None,
            time_parts: pick(&TIME_PARTS) * u64::from(members),
            series_max: pick(&SERIES_MAX),
            series: (0, 0),
            aim: AIMS[style.below(AIMS.len() as u64) as usize],
            is_coarse: style.below(2) == 0,
            passed_ns: BTreeMap::new(),
            explored: BTreeSet::new(),
            recent_weight: 0,
            updated_ns: 0,
            holds: 0,
            next_ns: 0,
            effort_left: (FIRST_EFFORT * STOPS_PER_EFFORT / u64::from(members)) as i64,
        }
    }

    pub(super) fn at_stop(&mut self, place: Place, now_ns: u64, can_step: bool) -> Option<Attempt> {
        self.effort_left += 1;
        self.began_ns.get_or_insert(now_ns);
        let (weight, passed_ns) =
            self.visit(if self.is_coarse { place.coarse } else { place.exact }, now_ns);
        let place = place.exact;
        let aim = if can_step && self.effort_left > 0 { self.aim } else { Aim::OnlyStops };
        let continues = matches!(self.series, (series_place, 1..) if series_place == place);
        // Most places are passed only once, at the start. They would use up the steps.
        let looks = aim == Aim::Atomics && passed_ns.is_some();
        if continues {
            self.series.1 -= 1;
        } else if !self.draws(if looks { weight * LOOKS_PER_HOLD } else { weight }, now_ns) {
            return None;
        } else if !looks && (self.is_coarse || self.aim != Aim::Atomics) {
            self.series = (place, self.random.at(now_ns).below(self.series_max));
        }
        let longest_ns = self.longest_at(now_ns);
        let stream = self.random.at(now_ns);
        let length_ns = log_uniform(stream, longest_ns, if looks { OCTAVES / 2 } else { OCTAVES });
        let point = if aim == Aim::Instructions && stream.below(2) == 0 {
            Point::Steps(log_uniform(stream, 1 << STEP_OCTAVES, STEP_OCTAVES) as u32)
        } else {
            Point::Stop
        };
        let from_ns = now_ns.saturating_sub(EARLY_NS).max(passed_ns.map_or(0, |ns| ns + 1));
        let hold = Hold { id: 0, member: self.member, from_ns, place, point, length_ns };
        Some(if looks {
            let steps = if self.explored.insert(place) { EXPLORED_STEPS } else { 0 };
            Attempt::Atomics { hold, steps }
        } else {
            Attempt::Hold(hold)
        })
    }

    pub(super) fn at_atomic(&mut self, place: u32, now_ns: u64) -> bool {
        let (weight, _) = self.visit(place, now_ns);
        self.draws(weight, now_ns)
    }

    pub(super) fn spend(&mut self, effort: u64) {
        self.effort_left -= (effort * STOPS_PER_EFFORT) as i64;
    }

    pub(super) fn count_hold(&mut self, now_ns: u64, length_ns: u64) {
        let unused_from_ns = self.next_ns.max(now_ns.saturating_sub(self.longest_at(now_ns)));
        self.next_ns = unused_from_ns + length_ns * self.time_parts;
        self.holds += 1;
    }

    fn longest_at(&self, now_ns: u64) -> u64 {
        let elapsed_ns = self.began_ns.map_or(0, |began_ns| now_ns - began_ns);
        self.longest_ns.min(FIRST_LONGEST_NS + elapsed_ns / GROWTH_PARTS)
    }

    /// Returns the weight of a visit, and the time of the one before (ns).
    fn visit(&mut self, place: u32, now_ns: u64) -> (u64, Option<u64>) {
        if self.passed_ns.len() == PLACES_MAX {
            self.passed_ns.retain(|_, passed_ns| now_ns < *passed_ns + EARLY_NS);
            self.explored.clear();
        }
        let passed_ns = self.passed_ns.insert(place, now_ns);
        let weight = passed_ns.map_or(MEMORY_NS, |ns| (now_ns - ns).min(MEMORY_NS));
        let elapsed_ns = now_ns - std::mem::replace(&mut self.updated_ns, now_ns);
        let forgotten = self.recent_weight / MEMORY_NS * elapsed_ns.min(MEMORY_NS);
        self.recent_weight += weight;
        self.recent_weight -= forgotten;
        (weight, passed_ns)
    }

    /// Gives a visit its share of the holds that are due within `MEMORY_NS`, but at most even odds.
    fn draws(&mut self, weight: u64, now_ns: u64) -> bool {
        if now_ns < self.next_ns {
            return false;
        }
        let mean_ns = self.longest_at(now_ns) * 3 / 2 / OCTAVES;
        let thinned_ns = self.holds.saturating_sub(UNTHINNED_HOLDS) * THINNING_NS;
        let spacing_ns = (mean_ns * self.time_parts).max(thinned_ns);
        let total = (self.recent_weight / MEMORY_NS).max(1) * spacing_ns;
        self.random.at(now_ns).below(total.max(2 * weight)) < weight
    }
}
