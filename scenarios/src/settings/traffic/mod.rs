//! `[traffic]`: the client workload and its duration.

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

use super::{Drawn, Keyed, Random, settings};
use crate::error::LoadError;
use crate::number::Spread;
use crate::reader::{Keys, Section};
use crate::time::{Draw, MILLISECOND, SECOND};

/// Maximum and default of `longest_ttl_s`, in seconds. Short enough that unrenewed leases expire during the run.
pub const LONGEST_TTL: u64 = 8;

settings! {
    /// The workload of the clients.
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
    pub struct Traffic<T> {
        /// Number of clients.
        clients: T::Number = choice(1..=200, 4, Spread::Wide),
        /// Operations that each client keeps in flight. Each is a separate process in the history.
        depth: T::Number = choice(1..=64, 1, Spread::Wide),
        /// Operations that each client starts per second, however many are in flight (an open loop); 0 for a closed
        /// loop.
        rate: T::Number = choice(0..=1000, 0, Spread::Wide),
        /// Mean pause between a response and the next request, in a closed loop.
        pace_ns as "pace": T = draw(Draw::exactly(80 * MILLISECOND)) => Draw::draw_wide,
        /// Number of keys. Fewer keys mean more contention.
        keys: T::Number = choice(1..=10_000, 8, Spread::Wide),
        /// The shape of keys, and their skew.
        key_space: KeySpace<T> = table("[traffic.key_space]", KeySpace::read_keys),
        /// The size and content of values.
        values: Values<T> = table("[traffic.values]", Values::read),
        /// Deadlines, cancellation, and requests outside the history.
        calls: Calls<T> = table("[traffic.calls]", Calls::read_keys),
        /// The relative frequency of each operation. If this table is written, an operation that it omits has weight
        /// 0.
        weights: OpWeights = table("[traffic.weights]", OpWeights::read),
        /// Deadline of an operation.
        deadline_ns as "deadline": T = draw_above_zero(Draw::exactly(2 * SECOND)),
        /// Mean time between compactions; 0 for none.
        compact_every_ns as "compact_every": T = draw(Draw::between(4 * SECOND, 12 * SECOND)),
        /// Whether compactions may pass what the `evidence` watchers have received.
        compact_ahead: bool = flag(false),
        /// Number of short-lived watchers. They start at the compact revision, in the past or in the future, and
        /// resume.
        watchers: T::Number = choice(0..=100, 2, Spread::Even),
        /// How short-lived watchers use their streams.
        watch: WatchSettings<T> = table("[traffic.watch]", WatchSettings::read_keys),
        /// Mean time between a watcher's progress requests; 0 for none.
        progress_every_ns as "progress_every": T = draw(Draw::exactly(2 * SECOND)),
        /// Whether each member has a permanent watcher of all keys, with previous values.
        evidence: bool = flag(true),
        /// Whether authentication is on, and the [workloads](../scenarios.md#workloads) for permissions and locks run
        /// beside the others.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        access: bool = flag(false),
        /// In a closed loop, clients start their requests at multiples of this time; 0 for no alignment.
        together_ns as "together": T = draw(Draw::exactly(0)) => Draw::draw_wide,
        /// Number of further clients that use `mettle-client`, each with its own watch cache.
        cache_clients: T::Number = choice(0..=8, 0, Spread::Even),
        /// Maximum TTL, in seconds, of the leases that clients request.
        longest_ttl_s: T::Number = choice(1..=LONGEST_TTL, LONGEST_TTL, Spread::Even),
        /// The stream of a short-lived watcher stays open for 200 ms, and for up to this much more.
        watch_for_ns as "watch_for": T = draw_above_zero(Draw::exactly(4 * SECOND)),
    }
}

/// All settings of the `[traffic]` table.
pub(crate) struct TrafficTable {
    /// The duration of the traffic and the faults.
    pub(crate) duration_ns: u64,
    /// Whether operations and watches are generated, unless the file lists its own. With neither, clients stay idle.
    pub(crate) drawn: bool,
    pub(crate) traffic: Traffic<Draw>,
}

impl Traffic<Draw> {
    /// Reads the `[traffic]` table.
    pub(crate) fn read(keys: &mut Keys<'_>) -> Result<TrafficTable, LoadError> {
        let duration_ns = keys.time_above_zero("duration", 30 * SECOND)?;
        let drawn = keys.flag("drawn", true)?;
        keys.describe(
            "duration",
            "How long the traffic and the faults last. A swarm adds a quiet period.",
        );
        keys.describe(
            "drawn",
            "Whether the seed draws operations and watches. A file that lists any has only those.",
        );
        let traffic = Traffic::read_keys(keys)?;
        if let Some(section) = keys.written() {
            traffic.check(section)?;
        }
        Ok(TrafficTable { duration_ns, drawn, traffic })
    }

    /// Rejects combinations of keys that contradict each other.
    fn check(&self, section: &Section<'_>) -> Result<(), LoadError> {
        let closed = ["depth", "pace", "together"].into_iter().find(|key| section.sets(key));
        if let Some(key) = closed
            && self.rate.least() > 0
        {
            return Err(section
                .complain(
                    key,
                    format!(
                        "`{key}` applies only to a closed loop, but `rate` selects an open loop"
                    ),
                )
                .remedy(format!("remove `{key}` or `rate`"))
                .into());
        }
        let (hot, all) = (self.key_space.hot_keys.least(), self.keys.most());
        if hot > all {
            return Err(section
                .complain("key_space", format!("`hot_keys` is {hot}, but `keys` is only {all}"))
                .remedy("lower `hot_keys` or raise `keys`")
                .into());
        }
        Ok(())
    }

    /// Picks a concrete value for each setting that is a range or a list.
    pub fn draw(&self, random: &mut impl Random, keyed: &mut impl Keyed) -> Traffic {
        self.drawn("", random, keyed)
    }
}
