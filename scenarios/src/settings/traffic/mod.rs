//! `[traffic]`: what clients do, and for how long.

mod calls;
mod keys;
mod mix;
mod values;
mod watch;

pub use calls::Calls;
pub use keys::{KeyShape, KeySpace};
pub use mix::OpWeights;
pub use values::{LONGEST_VALUE, Values};
pub use watch::WatchSettings;

use serde::{Deserialize, Serialize};

use super::value::Least;
use super::{Keyed, Random, Value};
use crate::error::LoadError;
use crate::number::Spread;
use crate::reader::{Keys, Section};
use crate::time::{Draw, MILLISECOND, SECOND};

/// What clients do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    default,
    deny_unknown_fields,
    bound(
        serialize = "T: Serialize, T::Number: Serialize, KeySpace<T>: Serialize, \
                     Values<T>: Serialize, Calls<T>: Serialize, WatchSettings<T>: Serialize",
        deserialize = "T: Deserialize<'de>, T::Number: Deserialize<'de>, \
                       KeySpace<T>: Deserialize<'de>, Values<T>: Deserialize<'de>, \
                       Calls<T>: Deserialize<'de>, WatchSettings<T>: Deserialize<'de>, \
                       Traffic<T>: Default"
    )
)]
pub struct Traffic<T: Value = u64> {
    /// Number of clients.
    pub clients: T::Number,
    /// Operations that each client keeps in flight; each of them is a process of its own.
    pub depth: T::Number,
    /// Operations that each client starts in a second, whatever is in flight; 0 for a closed loop.
    pub rate: T::Number,
    /// Mean pause between an answer and the next operation, in a closed loop.
    pub pace_ns: T,
    /// All clients start at multiples of this time, in a closed loop; 0 for each when it likes.
    pub together_ns: T,
    /// Keys in use; fewer keys, more contention.
    pub keys: T::Number,
    /// What keys look like, and which are asked for most.
    pub key_space: KeySpace<T>,
    /// How long values are, and what they hold.
    pub values: Values<T>,
    /// How long clients wait, when they give up, what they ask besides.
    pub calls: Calls<T>,
    /// How often which operation.
    pub weights: OpWeights,
    /// Deadline of an operation.
    pub deadline_ns: T,
    /// Mean time between two compactions; 0 for none.
    pub compact_every_ns: T,
    /// Compacts beyond what the evidence watchers have delivered as well.
    pub compact_ahead: bool,
    /// Watchers that come and go: from the compact revision, the past, the future; resumed.
    pub watchers: T::Number,
    /// What they ask of a stream.
    pub watch: WatchSettings<T>,
    /// Mean time between two manual progress requests of a watcher; 0 for none.
    pub progress_every_ns: T,
    /// One full-range watcher with previous values at each member, all the time.
    pub evidence: bool,
}

/// The whole of `[traffic]`.
pub(crate) struct TrafficTable {
    /// How long traffic and faults go on.
    pub(crate) duration_ns: u64,
    /// Whether operations and watches are drawn. They are not where the file lists any; false without a list leaves clients idle.
    pub(crate) drawn: bool,
    pub(crate) traffic: Traffic<Draw>,
}

impl Traffic<Draw> {
    /// Reads how long the traffic lasts, and what clients do.
    pub(crate) fn read(keys: &mut Keys<'_>) -> Result<TrafficTable, LoadError> {
        let duration_ns = keys.time_above_zero("duration", 30 * SECOND)?;
        let drawn = keys.flag("drawn", true)?;
        let traffic = Traffic {
            clients: keys.choice("clients", 1..=200, 4, Spread::Wide)?,
            depth: keys.choice("depth", 1..=64, 1, Spread::Wide)?,
            rate: keys.choice("rate", 0..=1000, 0, Spread::Wide)?,
            pace_ns: keys.draw("pace", Draw::exactly(80 * MILLISECOND))?,
            together_ns: keys.draw("together", Draw::exactly(0))?,
            keys: keys.choice("keys", 1..=10_000, 8, Spread::Wide)?,
            key_space: keys.table("key_space", "[traffic.key_space]", KeySpace::read)?,
            values: keys.table("values", "[traffic.values]", Values::read)?,
            calls: keys.table("calls", "[traffic.calls]", Calls::read)?,
            weights: keys.table("weights", "[traffic.weights]", OpWeights::read)?,
            deadline_ns: keys.draw_above_zero("deadline", Draw::exactly(2 * SECOND))?,
            compact_every_ns: keys.draw("compact_every", Draw::between(4 * SECOND, 12 * SECOND))?,
            compact_ahead: keys.flag("compact_ahead", false)?,
            watchers: keys.choice("watchers", 0..=100, 2, Spread::Even)?,
            watch: keys.table("watch", "[traffic.watch]", WatchSettings::read)?,
            progress_every_ns: keys.draw("progress_every", Draw::exactly(2 * SECOND))?,
            evidence: keys.flag("evidence", true)?,
        };
        if let Some(section) = keys.written() {
            traffic.check(section)?;
        }
        Ok(TrafficTable { duration_ns, drawn, traffic })
    }

    /// Refuses keys that would mean nothing beside each other.
    fn check(&self, section: &Section<'_>) -> Result<(), LoadError> {
        let closed = ["depth", "pace", "together"].into_iter().find(|key| section.has(key));
        if let Some(key) = closed
            && self.rate.least() > 0
        {
            return Err(section
                .complain(key, format!("`{key}` is of a closed loop, and `rate` opens it"))
                .remedy(format!("remove `{key}` or `rate`"))
                .into());
        }
        let (hot, all) = (self.key_space.hot_keys.least(), self.keys.most());
        if hot > all {
            return Err(section
                .complain("key_space", format!("{hot} keys are to be hot, and there are {all}"))
                .remedy("lower `hot_keys` or raise `keys`")
                .into());
        }
        Ok(())
    }

    /// Draws the times, and the numbers that are left open.
    pub fn draw(&self, random: &mut impl Random, keyed: &mut impl Keyed) -> Traffic {
        Traffic {
            clients: self.clients.draw("clients", keyed),
            depth: self.depth.draw("depth", keyed),
            rate: self.rate.draw("rate", keyed),
            pace_ns: self.pace_ns.draw_wide(random),
            keys: self.keys.draw("keys", keyed),
            key_space: self.key_space.draw(keyed),
            values: self.values.draw(keyed),
            calls: self.calls.draw(keyed),
            weights: self.weights.clone(),
            deadline_ns: self.deadline_ns.draw(random),
            compact_every_ns: self.compact_every_ns.draw(random),
            compact_ahead: self.compact_ahead,
            watchers: self.watchers.draw("watchers", keyed),
            watch: self.watch.draw(keyed),
            progress_every_ns: self.progress_every_ns.draw(random),
            evidence: self.evidence,
            // Last: what is drawn before stays what it was before there was this key.
            together_ns: self.together_ns.draw_wide(random),
        }
    }
}

impl Default for Traffic<Draw> {
    fn default() -> Traffic<Draw> {
        Keys::usual(Traffic::read).traffic
    }
}

impl Default for Traffic {
    fn default() -> Traffic {
        Traffic::<Draw>::default().draw(&mut Least, &mut Least)
    }
}
