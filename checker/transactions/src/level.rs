//! The anomalies, and the isolation levels that forbid them.

use std::fmt;
use std::str::FromStr;

/// A kind of anomaly. Those that are easiest to understand come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    GarbageRead,
    DuplicateElements,
    LostWrite,
    G1a,
    DirtyUpdate,
    G1b,
    FutureRead,
    LostUpdate,
    IncompatibleOrder,
    CyclicVersions,
    Internal,
    G0,
    G1c,
    GSingle,
    GNonadjacent,
    G2Item,
}

impl Kind {
    pub(crate) const CYCLES: [Kind; 5] =
        [Kind::G0, Kind::G1c, Kind::GSingle, Kind::GNonadjacent, Kind::G2Item];

    /// Returns Elle's name, and a description in plain words.
    pub(crate) fn names(self) -> (&'static str, &'static str) {
        match self {
            Kind::GarbageRead => ("garbage-read", "a value that was never written"),
            Kind::DuplicateElements => ("duplicate-elements", "a duplicated append"),
            Kind::LostWrite => ("lost-write", "an acknowledged write is gone"),
            Kind::G1a => ("G1a", "aborted read"),
            Kind::DirtyUpdate => ("dirty-update", "an append on top of an aborted one"),
            Kind::G1b => ("G1b", "intermediate read"),
            Kind::FutureRead => ("future-read", "a read of its own later write"),
            Kind::LostUpdate => ("lost-update", "two updates of one version"),
            Kind::IncompatibleOrder => ("incompatible-order", "reads that disagree"),
            Kind::CyclicVersions => ("cyclic-versions", "versions without an order"),
            Kind::Internal => ("internal", "a transaction contradicts itself"),
            Kind::G0 => ("G0", "write cycle"),
            Kind::G1c => ("G1c", "cyclic information flow"),
            Kind::GSingle => ("G-single-item", "read skew"),
            Kind::GNonadjacent => ("G-nonadjacent-item", "long fork"),
            Kind::G2Item => ("G2-item", "write skew"),
        }
    }
}

/// The order of transactions that counts as a dependency. Each includes the ones before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Order {
    None,
    Process,
    #[default]
    Realtime,
}

impl Order {
    pub(crate) const ALL: [Order; 3] = [Order::None, Order::Process, Order::Realtime];

    pub(crate) fn suffix(self) -> &'static str {
        ["", "-process", "-realtime"][self as usize]
    }

    fn prefix(self) -> &'static str {
        ["", "strong-session-", "strong-"][self as usize]
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Base {
    ReadUncommitted,
    ReadCommitted,
    CursorStability,
    ConsistentView,
    SnapshotIsolation,
    RepeatableRead,
    #[default]
    Serializable,
}

const BASES: [(Base, &str); 7] = [
    (Base::ReadUncommitted, "read-uncommitted"),
    (Base::ReadCommitted, "read-committed"),
    (Base::CursorStability, "cursor-stability"),
    (Base::ConsistentView, "consistent-view"),
    (Base::SnapshotIsolation, "snapshot-isolation"),
    (Base::RepeatableRead, "repeatable-read"),
    (Base::Serializable, "serializable"),
];

const STRICT_SERIALIZABLE: &str = "strict-serializable";

impl Base {
    /// Returns whether this forbids all that `weaker` does.
    fn implies(self, weaker: Base) -> bool {
        self as u8 >= weaker as u8
            && (self, weaker) != (Base::RepeatableRead, Base::SnapshotIsolation)
    }

    fn forbids(self, kind: Kind) -> bool {
        self.implies(match kind {
            Kind::GarbageRead
            | Kind::DuplicateElements
            | Kind::LostWrite
            | Kind::CyclicVersions
            | Kind::G0 => Base::ReadUncommitted,
            Kind::G1a
            | Kind::DirtyUpdate
            | Kind::G1b
            | Kind::FutureRead
            | Kind::IncompatibleOrder
            | Kind::G1c => Base::ReadCommitted,
            Kind::LostUpdate => Base::CursorStability,
            Kind::GSingle => Base::ConsistentView,
            Kind::GNonadjacent if self == Base::RepeatableRead => Base::RepeatableRead,
            Kind::GNonadjacent | Kind::Internal => Base::SnapshotIsolation,
            Kind::G2Item => Base::RepeatableRead,
        })
    }
}

/// An isolation level. It parses from Elle's name, such as `snapshot-isolation`.
///
/// The prefix `strong-session-` adds the order of each client's transactions, and `strong-` that of real time. The
/// default is `strict-serializable`, which is also called `strong-serializable`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Level {
    base: Base,
    pub(crate) order: Order,
}

impl Level {
    /// Returns every level.
    pub fn all() -> impl Iterator<Item = Level> + Clone {
        Order::ALL.into_iter().flat_map(|order| BASES.map(|(base, _)| Level { base, order }))
    }

    /// Returns whether a read may miss a transaction that had committed before it began.
    pub fn allows_stale_reads(self) -> bool {
        !self.forbids(Kind::GSingle, Order::Realtime)
    }

    pub(crate) fn forbids(self, kind: Kind, order: Order) -> bool {
        order <= self.order && self.base.forbids(kind)
    }

    /// Returns the weakest of the levels in common use that forbid an anomaly.
    pub(crate) fn weakest_against(kind: Kind, order: Order) -> Vec<Level> {
        let rare = [Base::CursorStability, Base::ConsistentView, Base::RepeatableRead];
        let against = Level::all()
            .filter(|level| level.order == order && level.base.forbids(kind))
            .filter(|level| order == Order::None || !rare.contains(&level.base));
        let is_weakest = |level: &Level| {
            against.clone().all(|other| other == *level || !level.base.implies(other.base))
        };
        against.clone().filter(is_weakest).collect()
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Level::default() {
            return f.write_str(STRICT_SERIALIZABLE);
        }
        write!(f, "{}{}", self.order.prefix(), BASES[self.base as usize].1)
    }
}

impl FromStr for Level {
    type Err = String;

    fn from_str(name: &str) -> Result<Level, String> {
        let name = if name == "strong-serializable" { STRICT_SERIALIZABLE } else { name };
        Level::all().find(|level| level.to_string() == name).ok_or_else(|| {
            format!(
                "unknown isolation level {name:?}; the levels are {}, each also after `strong-session-` or `strong-`, and \
                 {STRICT_SERIALIZABLE}",
                BASES.map(|(_, name)| name).join(", ")
            )
        })
    }
}
