//! Network faults: partitions, isolation, slow links and connection resets.

use crate::kinds::ANY_RUNNING;
use serde::{Deserialize, Serialize};

use super::Fault;
use super::FaultImpact;
use super::kind::{Family, Kind, Lasts, Targets};
use crate::number::Number;
use crate::settings::{Keyed, Latency, Random, Value};
use crate::time::{Draw, MILLISECOND, SECOND};

/// A network fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    tag = "kind",
    rename_all = "snake_case",
    deny_unknown_fields,
    bound(serialize = "Latency<T>: Serialize", deserialize = "Latency<T>: Deserialize<'de>")
)]
pub enum NetworkFault<T: Value = u64> {
    /// Blocks both directions between the target and the other members, or between the two ends of a link.
    Partition,
    /// Blocks traffic from the target to the other members, or from `from` to `to`. The other direction still works.
    PartitionOneWay,
    /// Disconnects each target member from all its peers, including the other target members.
    Isolate,
    /// Overrides the latency in both directions between the target and the other members, or only from `from` to `to`.
    SlowLink {
        /// The latency while the fault is active.
        latency: Latency<T>,
    },
    /// Resets all peer and client connections of the target, or the connections between the two ends of a link. The
    /// fault is instantaneous.
    Reset {
        /// Which ends of a connection see the reset.
        #[serde(default, skip_serializing_if = "Reset::is_default")]
        how: Reset,
    },
}

/// Which ends of a connection see a reset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reset {
    /// Both ends see it immediately.
    #[default]
    Both,
    /// The target sees it immediately. The other end sees it when it next sends.
    HalfOpen,
    /// Neither end sees it. All further data is dropped in both directions.
    Silent,
}

impl Reset {
    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    fn is_default(&self) -> bool {
        *self == Reset::Both
    }
}

pub(super) static FAMILY: Family = Family {
    name: "network",
    kinds: &[&PARTITION, &PARTITION_ONE_WAY, &ISOLATE, &SLOW_LINK, &RESET],
    parse: |json| serde_json::from_value(json).map(Fault::Network),
};

/// The default duration of a network fault.
const DEFAULT_DURATION: Lasts = Lasts::Range(Draw::between(2 * SECOND, 10 * SECOND));

/// The valid targets of a partition: a link, or a group that is separated from the other members.
const PARTITIONED: Targets =
    Targets { takes_links: true, needs_peers: true, against_rest: true, ..ANY_RUNNING };

static PARTITION: Kind = Kind {
    word: "partition",
    is_abrupt: true,
    about: "Blocks both directions between the target and the other members, or between the two ends of a link.",
    effect: "traffic was blocked",
    targets: PARTITIONED,
    lasts: DEFAULT_DURATION,
    read: |_| Ok(NetworkFault::Partition.into()),
    hinders: FaultImpact::Across,
    ..Kind::DEFAULTS
};

static PARTITION_ONE_WAY: Kind = Kind {
    word: "partition_one_way",
    is_abrupt: true,
    about: "Blocks traffic from the target to the other members, or along a link. The other direction still works.",
    effect: "traffic was blocked in one direction",
    targets: PARTITIONED,
    lasts: DEFAULT_DURATION,
    read: |_| Ok(NetworkFault::PartitionOneWay.into()),
    hinders: FaultImpact::Across,
    ..Kind::DEFAULTS
};

static ISOLATE: Kind = Kind {
    word: "isolate",
    is_abrupt: true,
    about: "Disconnects each target member from all its peers. Clients can still reach it.",
    effect: "traffic was blocked",
    targets: Targets { needs_peers: true, ..ANY_RUNNING },
    lasts: DEFAULT_DURATION,
    read: |_| Ok(NetworkFault::Isolate.into()),
    hinders: FaultImpact::Links,
    ..Kind::DEFAULTS
};

static SLOW_LINK: Kind = Kind {
    word: "slow_link",
    about: "Overrides the latency between the target and the other members, or along a link.",
    effect: "the round-trip time increased",
    targets: PARTITIONED,
    lasts: DEFAULT_DURATION,
    read: |keys| {
        // The default resembles an intercontinental link.
        let default = Latency {
            base_ns: Draw::between(50 * MILLISECOND, 400 * MILLISECOND),
            jitter_ns: Draw::between(10 * MILLISECOND, 200 * MILLISECOND),
            tail_permille: Number::One(20),
            tail_ns: Draw::between(500 * MILLISECOND, 2 * SECOND),
        };
        Ok(NetworkFault::SlowLink { latency: Latency::read(keys, &default)? }.into())
    },
    hinders: FaultImpact::AcrossSlowed,
    ..Kind::DEFAULTS
};

static RESET: Kind = Kind {
    word: "reset",
    is_abrupt: true,
    about: "Resets all connections of the target, or those of a link. `how` selects which ends see the reset: `both`, \
            only the target (`half_open`), or neither (`silent`).",
    effect: "a connection was reset",
    targets: Targets { takes_links: true, ..ANY_RUNNING },
    lasts: Lasts::Instant,
    read: |keys| {
        let words =
            [("both", Reset::Both), ("half_open", Reset::HalfOpen), ("silent", Reset::Silent)];
        Ok(NetworkFault::Reset { how: keys.word("how", &words, Reset::Both)? }.into())
    },
    hinders: FaultImpact::Connections,
    ..Kind::DEFAULTS
};

impl<T: Value> NetworkFault<T> {
    pub(super) fn kind(&self) -> &'static Kind {
        match self {
            NetworkFault::Partition => &PARTITION,
            NetworkFault::PartitionOneWay => &PARTITION_ONE_WAY,
            NetworkFault::Isolate => &ISOLATE,
            NetworkFault::SlowLink { .. } => &SLOW_LINK,
            NetworkFault::Reset { .. } => &RESET,
        }
    }
}

impl NetworkFault<Draw> {
    pub(super) fn draw(&self, random: &mut impl Random, keyed: &mut impl Keyed) -> NetworkFault {
        match self {
            NetworkFault::Partition => NetworkFault::Partition,
            NetworkFault::PartitionOneWay => NetworkFault::PartitionOneWay,
            NetworkFault::Isolate => NetworkFault::Isolate,
            NetworkFault::SlowLink { latency } => {
                NetworkFault::SlowLink { latency: latency.draw(random, keyed) }
            }
            NetworkFault::Reset { how } => NetworkFault::Reset { how: *how },
        }
    }
}

impl<T: Value> From<NetworkFault<T>> for Fault<T> {
    fn from(fault: NetworkFault<T>) -> Fault<T> {
        Fault::Network(fault)
    }
}
