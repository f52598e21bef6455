//! Special partition patterns: bridge, ring, flapping, swizzle, and isolation from clients.

use crate::kinds::ANY_RUNNING;
use serde::{Deserialize, Serialize};

use super::FaultImpact;
use super::kind::{Family, Kind, Lasts, Targets};
use super::{Fault, Group};
use crate::settings::{Random, Value};
use crate::time::{Draw, MILLISECOND, SECOND};

/// A network partition with a special topology or schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum CutFault<T = u64> {
    /// Blocks traffic between clients and the target members.
    IsolateClient,
    /// Splits the other members into two halves. Only the target members can reach both.
    PartitionBridge,
    /// Every member reaches a majority, but no two members reach the same majority.
    PartitionRing,
    /// A partition that starts and heals repeatedly.
    Flap {
        /// The duration of each partition.
        cut_ns: T,
        /// The time between partitions.
        open_ns: T,
    },
    /// Blocks the target members' links one member at a time, then unblocks them in a different order.
    Swizzle,
}

pub(super) static FAMILY: Family = Family {
    name: "network",
    kinds: &[&ISOLATE_CLIENT, &PARTITION_BRIDGE, &PARTITION_RING, &FLAP, &SWIZZLE],
    parse: |json| serde_json::from_value(json).map(Fault::Cut),
};

const DEFAULTS: Kind = Kind {
    effect: "traffic was blocked",
    targets: Targets { needs_members: 3, ..ANY_RUNNING },
    lasts: Lasts::Range(Draw::between(2 * SECOND, 10 * SECOND)),
    hinders: FaultImpact::Everybody,
    ..Kind::DEFAULTS
};

static ISOLATE_CLIENT: Kind = Kind {
    word: "isolate_client",
    about: "Blocks traffic between clients and the target. Peers can still reach it.",
    effect: "client traffic was blocked",
    targets: ANY_RUNNING,
    read: |_| Ok(CutFault::IsolateClient.into()),
    hinders: FaultImpact::Clients,
    ..DEFAULTS
};

static PARTITION_BRIDGE: Kind = Kind {
    word: "partition_bridge",
    about: "Splits the other members into two halves. Only the target can reach both.",
    targets: Targets { needs_members: 3, against_rest: true, ..ANY_RUNNING },
    read: |_| Ok(CutFault::PartitionBridge.into()),
    ..DEFAULTS
};

static PARTITION_RING: Kind = Kind {
    word: "partition_ring",
    about: "Every member reaches a majority, but no two members reach the same majority.",
    usual_target: Group::All,
    read: |_| Ok(CutFault::PartitionRing.into()),
    ..DEFAULTS
};

static FLAP: Kind = Kind {
    word: "flap",
    about: "Repeatedly partitions the target from the other members for `cut`, then heals the partition for `open`.",
    effect: "traffic was blocked in at least two cycles",
    targets: Targets { needs_peers: true, against_rest: true, ..ANY_RUNNING },
    read: |keys| {
        let cut_ns = keys.draw_above_zero("cut", Draw::between(SECOND / 5, 2 * SECOND))?;
        let default = Draw::between(100 * MILLISECOND, SECOND);
        Ok(CutFault::Flap { cut_ns, open_ns: keys.draw_above_zero("open", default)? }.into())
    },
    hinders: FaultImpact::AcrossSlowed,
    ..DEFAULTS
};

static SWIZZLE: Kind = Kind {
    word: "swizzle",
    about: "Blocks the links of the target members one member at a time, then unblocks them in a different order.",
    usual_target: Group::Majority,
    read: |_| Ok(CutFault::Swizzle.into()),
    ..DEFAULTS
};

impl<T> CutFault<T> {
    pub(super) fn kind(&self) -> &'static Kind {
        match self {
            CutFault::IsolateClient => &ISOLATE_CLIENT,
            CutFault::PartitionBridge => &PARTITION_BRIDGE,
            CutFault::PartitionRing => &PARTITION_RING,
            CutFault::Flap { .. } => &FLAP,
            CutFault::Swizzle => &SWIZZLE,
        }
    }
}

impl CutFault<Draw> {
    pub(super) fn draw(&self, random: &mut impl Random) -> CutFault {
        match self {
            CutFault::IsolateClient => CutFault::IsolateClient,
            CutFault::PartitionBridge => CutFault::PartitionBridge,
            CutFault::PartitionRing => CutFault::PartitionRing,
            CutFault::Flap { cut_ns, open_ns } => {
                CutFault::Flap { cut_ns: cut_ns.draw(random), open_ns: open_ns.draw(random) }
            }
            CutFault::Swizzle => CutFault::Swizzle,
        }
    }
}

impl<T: Value> From<CutFault<T>> for Fault<T> {
    fn from(fault: CutFault<T>) -> Fault<T> {
        Fault::Cut(fault)
    }
}
