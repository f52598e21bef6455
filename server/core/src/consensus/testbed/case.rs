//! One test of the Raft core: a cluster, its events and an outage, all drawn from a seed.

use std::fmt;
use std::ops::Range;

use super::cluster::Setup;
use super::run::{Event, MEMBERS, Run};
use super::timed::{MemberFault, Outage};

/// The most events of a case.
const EVENTS_MAX: u64 = 400;

type Generator = fn(&mut Random) -> Event;

/// Each kind of event with its weight, which a case multiplies by a factor of its own.
const EVENTS: [(u64, Generator); 23] = [
    (20, |random| Event::Ready(random.member())),
    (10, |random| Event::Persist(random.member())),
    (40, |random| Event::Deliver(random.index())),
    (6, |random| Event::Tick { id: random.member(), ticks: 1 + random.below(11) as u8 }),
    (3, |random| Event::Double(random.index())),
    (3, |random| Event::Drop(random.index())),
    (8, |random| Event::Propose(random.member())),
    (5, |random| Event::Read(random.member())),
    (2, |random| Event::TimeOut(random.member())),
    (1, |random| Event::Crash { id: random.member(), flush: random.below(2) == 0 }),
    (2, |random| Event::Restart(random.member())),
    (1, |random| Event::Compact(random.member())),
    (1, |random| Event::Unreachable { at: random.member(), id: random.member() }),
    (3, |random| Event::Change { id: random.member(), pick: random.index() }),
    (1, |random| Event::Replace(random.index())),
    (1, |random| Event::Cut { from: random.member(), to: random.member() }),
    (1, |random| Event::Isolate(random.member())),
    (2, |_| Event::Heal),
    (2, |_| Event::Stabilize),
    (6, |random| Event::Round { compacts: random.below(8) == 0 }),
    (3, |random| Event::Transfer(random.member())),
    (1, |random| Event::Stall(random.member())),
    (1, |random| Event::Pass { ticks: 1 + random.below(12) as u8 }),
];

/// The first kinds of [`EVENTS`], without which nothing would happen.
const ESSENTIAL: usize = 3;

/// `SplitMix64`.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ mixed >> 31) % bound
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize]
    }

    fn member(&mut self) -> u64 {
        self.below(MEMBERS)
    }

    fn index(&mut self) -> usize {
        self.below(1 << 22) as usize
    }
}

/// One test. It displays as its cluster and its events.
#[derive(Clone, Debug)]
pub struct Case {
    setup: Setup,
    events: Vec<Event>,
    outage: Option<Outage>,
}

impl Case {
    /// Draws a case. As in a swarm, it omits some kinds of event and favours others.
    pub fn draw(seed: u64) -> Case {
        let random = &mut Random(seed.wrapping_mul(0x2545_f491_4f6c_dd1d));
        let setup = Setup {
            voters: random.pick(&[1, 2, 3, 3, 3, 3, 4, 5, 5]),
            learners: 0,
            spares: random.below(3),
            inflight_max: random.pick(&[1, 2, 3, 16]),
            append_bytes_max: random.pick(&[1, 40, 1 << 20]),
            seed: random.below(u64::MAX),
        };
        let mut weights = EVENTS.map(|(weight, _)| weight * random.pick(&[0, 1, 1, 4, 16]));
        weights[..ESSENTIAL].iter_mut().for_each(|weight| *weight += 10);
        let total: u64 = weights.iter().sum();
        let events = (0..random.below(EVENTS_MAX)).map(|_| {
            let mut rest = random.below(total);
            let passed = weights.iter().take_while(|weight| {
                rest.checked_sub(**weight).inspect(|left| rest = *left).is_some()
            });
            EVENTS[passed.count()].1(random)
        });
        let events = events.collect();
        let outage = (random.below(3) == 0).then(|| {
            let kinds = [MemberFault::Crashed, MemberFault::CutOff, MemberFault::DiskStalled];
            // Member 0 is the leader.
            let failures = (0..random.below(4))
                .map(|_| (random.member() * random.below(2), random.pick(&kinds)));
            Outage {
                failures: failures.collect(),
                sync_ticks: random.pick(&[0, 0, 1, 2, 2, 5, 12, 25]),
                heir: (random.below(2) == 0).then(|| random.member()),
            }
        });
        Case { setup, events, outage }
    }

    /// Returns the number of parts that can be removed: the events, and then the outage.
    pub fn parts(&self) -> usize {
        self.events.len() + usize::from(self.outage.is_some())
    }

    /// Returns the case without some of its parts.
    #[must_use]
    pub fn without(&self, parts: Range<usize>) -> Case {
        let mut case = self.clone();
        let events = self.events.len();
        case.outage.take_if(|_| parts.contains(&events));
        case.events.drain(parts.start.min(events)..parts.end.min(events));
        case
    }

    /// Plays the case.
    ///
    /// # Panics
    /// At a violation.
    pub fn play(&self) {
        let mut run = Run::begin(&self.setup);
        run.cluster.is_traced = false;
        for event in &self.events {
            run.happen(event.clone());
        }
        run.end();
        if let Some(outage) = &self.outage {
            outage.check(&mut run.cluster);
        }
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Setup { voters, spares, .. } = self.setup;
        write!(f, "n1 leads {voters} voters, beside {spares} spare members")?;
        for event in &self.events {
            write!(f, "; {}", event.describe(voters + spares))?;
        }
        f.write_str("; all faults are healed")?;
        self.outage.iter().try_for_each(|outage| write!(f, "; {outage:?}"))
    }
}
