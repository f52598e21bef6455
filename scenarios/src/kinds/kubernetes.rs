//! The action that starts the traffic of Kubernetes' API servers.

use crate::kinds::{ANY_RUNNING, Declaration, Family, FaultImpact, Parameter, Targets};

const MILLISECOND: u64 = 1_000_000;

/// The most API servers.
pub(crate) const SERVERS_MAX: u64 = 4;

/// The key `servers`.
pub const SERVERS: Parameter = Parameter::number("servers", 1..=SERVERS_MAX, 2);
/// The key `objects`.
pub const OBJECTS: Parameter = Parameter::number("objects", 1..=200, 12);
/// The key `page`.
pub const PAGE: Parameter = Parameter::number("page", 1..=500, 5);
/// The key `pace`.
pub const PACE: Parameter = Parameter::time("pace", 80 * MILLISECOND..=300 * MILLISECOND);
/// The key `compact_every`.
pub const COMPACT_EVERY: Parameter =
    Parameter::time("compact_every", 1000 * MILLISECOND..=4000 * MILLISECOND);

/// `kubernetes`.
pub static KUBERNETES: Declaration = Declaration {
    name: "kubernetes",
    family: Family::Client,
    about: "Starts the traffic of Kubernetes, for the rest of the run. Each of its API `servers` lists `page` keys at \
            a time and then watches, serves consistent reads from that cache, writes one of `objects` or an event \
            once per `pace`, and runs a compactor. The target has no effect.",
    effect: "a cache was compared with the store",
    parameters: &[SERVERS, OBJECTS, PAGE, PACE, COMPACT_EVERY],
    targets: Targets { strikes_stopped: true, ..ANY_RUNNING },
    impact: FaultImpact::Nothing,
    concurrent_calls: 4 * SERVERS_MAX as u16,
    ..Declaration::DEFAULTS
};
