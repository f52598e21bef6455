//! `[traffic.calls]`: deadlines, cancellation, and requests outside the history.

use serde::{Deserialize, Serialize};

use crate::number::Spread;
use crate::settings::settings;

settings! {
    /// Deadlines, cancellation, and requests that are not part of the history.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(
        default,
        deny_unknown_fields,
        bound(
            serialize = "T::Number: Serialize",
            deserialize = "T::Number: Deserialize<'de>, Calls<T>: Default"
        )
    )]
    pub struct Calls<T> {
        /// Chance in 1000 that a call has a short deadline, from 5 ms up to the normal one.
        hurried_permille: T::Number = chance(0),
        /// Chance in 1000 that a client cancels a call in flight.
        abandoned_permille: T::Number = chance(0),
        /// Requests per second outside the history: `MemberList`, `Status`, `HashKV`, health, reflection, and reads
        /// as JSON and with gzip.
        questions: T::Number = choice(0..=1000, 0, Spread::Even),
        /// Invalid requests per second, each of which must get its specific error: an undefined sort order, a
        /// malformed peer URL, a login, broken gzip or JSON.
        wrong_questions: T::Number = choice(0..=1000, 0, Spread::Even),
        /// Chance in 1000 that a client only reads. A client that writes soon blocks at a member without a quorum,
        /// and never sees that member's reads.
        readers_permille: T::Number = chance(0),
        /// Chance in 1000 that a client or watcher uses the JSON gateway. Real processes are always called by gRPC.
        json_permille: T::Number = chance(0),
        /// Chance in 1000 that any other client or watcher compresses its calls with gzip.
        gzip_permille: T::Number = chance(0),
        /// Chance in 1000 that a client or watcher goes through `mettled proxy`, which runs if this is not 0.
        proxy_permille: T::Number = chance(0),
        /// Chance in 1000 that a watch, or a request in a closed loop, first waits for up to `pace`, to start right
        /// after an acknowledged write, the start or end of a fault, or a probe that the run has seldom reached.
        racing_permille: T::Number = chance(0),
        /// Chance in 1000 that a client only keeps a lease alive, as an etcd session does, and now and then lets it
        /// expire. Needs a weight for `lease`.
        holders_permille: T::Number = chance(0),
    }
}
