//! `[traffic.watch]`: how short-lived watchers use their streams.

use serde::{Deserialize, Serialize};

use crate::number::Spread;
use crate::settings::settings;

settings! {
    /// How short-lived watchers use their streams.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(
        default,
        deny_unknown_fields,
        bound(
            serialize = "T::Number: Serialize",
            deserialize = "T::Number: Deserialize<'de>, WatchSettings<T>: Default"
        )
    )]
    pub struct WatchSettings<T> {
        /// Maximum number of watchers on one stream.
        on_a_stream: T::Number = choice(1..=16, 1, Spread::Even),
        /// Chance in 1000 that a watcher chooses its id.
        chosen_id_permille: T::Number = chance(0),
        /// Chance in 1000 that a watcher accepts fragmented responses.
        fragment_permille: T::Number = chance(0),
        /// Chance in 1000 that a watcher starts at a compacted or negative revision.
        stale_permille: T::Number = chance(0),
        /// Chance in 1000 that a client stops reading a stream for up to 5 s.
        slow_permille: T::Number = chance(0),
        /// Chance in 1000 that a stream requires a leader (`hasleader`), as those of Kubernetes do.
        leader_permille: T::Number = chance(0),
    }
}
