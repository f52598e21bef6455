//! Checks that each lease id has a *timeline*: one order of its grants, renewals, uses and ends that agrees with real
//! time and with the order of writes. An id may be granted any number of times, also with unknown outcomes.
//!
//! Some [events](event) come from responses, and others from the replayed store. Each event only removes orders. So if
//! a timeline fails, the events that it needs to fail show which choices of the replay to revise.
//!
//! In follow mode, events that precede everything still to come are replaced by the states that they can end in.

mod conflict;
mod event;
mod message;
mod search;
mod state;

use std::collections::BTreeMap;

use crate::history::{Outcome, Record};
use crate::model::Store;
use crate::skipped::{Skip, Skipped};
use conflict::Conflict;
use event::Event;
pub(crate) use event::{Clock, EXISTS, Filled, named, promised};
use search::{NARROW, Search, Stuck, WIDE};
use state::{Lease, Optional, State};

/// What is known about one lease id.
#[derive(Debug, Default)]
struct Timeline {
    /// The possible states before `events`. Empty if nothing is known to precede them.
    starts: Vec<State>,
    /// Whether `starts` leaves states out.
    is_partial: bool,
    events: Vec<Event>,
    optional: Optional,
}

/// The timelines of all lease ids.
#[derive(Debug, Default)]
pub(crate) struct Timelines {
    all: BTreeMap<i64, Timeline>,
    /// In follow mode: the earliest time of the first unchecked revision.
    pub(crate) floor_ns: u64,
}

/// The circumstances under which timelines are checked.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scope<'a> {
    pub(crate) timelines: &'a Timelines,
    /// Every record called before this time is known.
    pub(crate) watermark_ns: u64,
    /// Whether a lease may exist without a recorded grant.
    pub(crate) may_inherit: bool,
}

impl Timelines {
    /// Starts with the leases that have keys in `store`.
    pub(crate) fn new(store: &Store) -> Self {
        let inherited = || Timeline { starts: vec![State::inherited(true)], ..Timeline::default() };
        Timelines { all: store.leases().map(|id| (id, inherited())).collect(), floor_ns: 0 }
    }

    /// Adds the events of `record`.
    pub(crate) fn add(&mut self, record: &Record, tolerance_ns: u64) {
        event::of_record(record, tolerance_ns, |id, event| match record.outcome {
            _ if id == 0 => {}
            Outcome::Unknown => self.all.entry(id).or_default().optional.add(event),
            _ => self.all.entry(id).or_default().events.push(event),
        });
    }

    /// Adopts the revisions of `store` as final, and drops the events that nothing can be concurrent with any more.
    pub(crate) fn advance(
        &mut self,
        store: &Store,
        clock: &Clock,
        filled: &BTreeMap<i64, Filled>,
        may_inherit: bool,
    ) {
        for (id, events) in event::of_order(store, clock.base, filled) {
            self.all.entry(id).or_default().events.extend(events);
        }
        self.floor_ns = clock.earliest(store.revision() + 1);
        for timeline in self.all.values_mut().filter(|it| !it.events.is_empty()) {
            sort(&mut timeline.events, clock);
            timeline.summarize(self.floor_ns, may_inherit);
        }
        self.all.retain(|_, it| may_inherit || !it.is_blank());
    }
}

impl Timeline {
    /// Replaces the events that precede both `floor_ns` and all other events by the states that they can end in.
    fn summarize(&mut self, floor_ns: u64, may_inherit: bool) {
        let (mut count, mut latest_ns) = (0, 0);
        for (index, event) in self.events.iter().enumerate() {
            latest_ns = event.by_ns.max(latest_ns);
            let next_ns = self.events.get(index + 1).map_or(u64::MAX, |next| next.from_ns);
            if latest_ns < next_ns.min(floor_ns) {
                count = index + 1;
            }
        }
        if count == 0 {
            return;
        }
        if self.starts.is_empty() {
            self.starts.push(State::default());
            self.starts.extend(may_inherit.then(|| State::inherited(false)));
        }
        let mut search = Search::new(&self.events[..count], &self.optional);
        let ends = search.run(&self.starts, WIDE);
        self.is_partial |= search.is_partial;
        self.starts = match ends {
            Ok(states) => states,
            Err(_) if self.is_partial => vec![State::inherited(false)],
            Err(_) => return, // The next window reports this.
        };
        self.starts.shrink_to_fit();
        self.events = self.events.split_off(count);
    }

    /// Returns whether the id is as good as never used.
    fn is_blank(&self) -> bool {
        let lists = [&self.events, &self.optional.grants, &self.optional.revocations];
        !self.is_partial
            && lists.iter().all(|list| list.is_empty())
            && self.starts.iter().all(|state| state.lease == Lease::Absent)
    }
}

impl Scope<'_> {
    /// Checks every timeline against the order of writes that produced `store`. Adds the work to `steps`.
    pub(crate) fn check(
        &self,
        store: &Store,
        clock: &Clock,
        filled: &BTreeMap<i64, Filled>,
        steps: &mut u64,
    ) -> Result<Skipped, Conflict> {
        let mut replayed = event::of_order(store, clock.base, filled);
        for (id, _) in self.timelines.all.iter().filter(|(_, it)| !it.events.is_empty()) {
            replayed.entry(*id).or_default();
        }
        let mut skipped = Skipped::default();
        for (id, events) in replayed {
            match self.order(id, &events, clock, steps) {
                Ok(None) => {}
                Ok(Some(skip)) => skipped.add(skip, 1),
                Err(stuck) => {
                    let fails = |events: &[Event]| self.order(id, events, clock, steps).is_err();
                    return Err(Conflict::new(id, stuck, &events, clock.base, fails));
                }
            }
        }
        Ok(skipped)
    }

    /// Orders the recorded and the `replayed` events of lease `id`. Returns the allowance that this needed, if any.
    fn order(
        &self,
        id: i64,
        replayed: &[Event],
        clock: &Clock,
        steps: &mut u64,
    ) -> Result<Option<Skip>, Box<Stuck>> {
        let blank = Timeline::default();
        let timeline = self.timelines.all.get(&id).unwrap_or(&blank);
        let (mut events, mut optional) = (replayed.to_vec(), timeline.optional.clone());
        events.push(clock.unseen());
        for mut event in timeline.events.iter().copied() {
            clock.narrow(&mut event);
            // A request that is still unread may explain a later event.
            if event.by_ns < self.watermark_ns || event.record.is_none() {
                events.push(event);
            } else {
                optional.add(event);
            }
        }
        sort(&mut events, clock);
        let mut search = Search::new(&events, &optional);
        let mut run = |starts: &[State], skip| match search
            .run(starts, NARROW)
            .or_else(|_| search.run(starts, WIDE))
        {
            Ok(_) => Ok(skip),
            Err(_) if search.is_partial || timeline.is_partial => Ok(Some(Skip::LeaseSearch)),
            Err(stuck) => Err(stuck),
        };
        let result = match &timeline.starts[..] {
            [] if self.may_inherit => run(&[State::default()], None)
                .or_else(|_| run(&[State::inherited(false)], Some(Skip::UnrecordedGrant))),
            [] => run(&[State::default()], None),
            starts => run(starts, None),
        };
        *steps += search.steps;
        result
    }
}

fn sort(events: &mut [Event], clock: &Clock) {
    for event in &mut *events {
        clock.narrow(event);
    }
    events.sort_by_key(|event| (event.from_ns, event.low));
}
