//! The anomalies, and the isolation levels that forbid them.

use std::fmt;
use std::str::FromStr;

/// A kind of anomaly. Those that are easiest to understand come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AnomalyKind {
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

impl AnomalyKind {
    pub(crate) const CYCLES: [AnomalyKind; 5] = [
        AnomalyKind::G0,
        AnomalyKind::G1c,
        AnomalyKind::GSingle,
        AnomalyKind::GNonadjacent,
        AnomalyKind::G2Item,
    ];

    /// Returns Elle's name, and a description in plain words.
    pub(crate) fn names(self) -> (&'static str, &'static str) {
        match self {
            AnomalyKind::GarbageRead => ("garbage-read", "a value that was never written"),
            AnomalyKind::DuplicateElements => ("duplicate-elements", "a duplicated append"),
            AnomalyKind::LostWrite => ("lost-write", "an acknowledged write is gone"),
            AnomalyKind::G1a => ("G1a", "aborted read"),
            AnomalyKind::DirtyUpdate => ("dirty-update", "an append on top of an aborted one"),
            AnomalyKind::G1b => ("G1b", "intermediate read"),
            AnomalyKind::FutureRead => ("future-read", "a read of its own later write"),
            AnomalyKind::LostUpdate => ("lost-update", "two updates of one version"),
            AnomalyKind::IncompatibleOrder => ("incompatible-order", "reads that disagree"),
            AnomalyKind::CyclicVersions => ("cyclic-versions", "versions without an order"),
            AnomalyKind::Internal => ("internal", "a transaction contradicts itself"),
            AnomalyKind::G0 => ("G0", "write cycle"),
            AnomalyKind::G1c => ("G1c", "cyclic information flow"),
            AnomalyKind::GSingle => ("G-single-item", "read skew"),
            AnomalyKind::GNonadjacent => ("G-nonadjacent-item", "long fork"),
            AnomalyKind::G2Item => ("G2-item", "write skew"),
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

    fn forbids(self, kind: AnomalyKind) -> bool {
        self.implies(match kind {
            AnomalyKind::GarbageRead
            | AnomalyKind::DuplicateElements
            | AnomalyKind::LostWrite
            | AnomalyKind::CyclicVersions
            | AnomalyKind::G0 => Base::ReadUncommitted,
            AnomalyKind::G1a
            | AnomalyKind::DirtyUpdate
            | AnomalyKind::G1b
            | AnomalyKind::FutureRead
            | AnomalyKind::IncompatibleOrder
            | AnomalyKind::G1c => Base::ReadCommitted,
            AnomalyKind::LostUpdate => Base::CursorStability,
            AnomalyKind::GSingle => Base::ConsistentView,
            AnomalyKind::GNonadjacent if self == Base::RepeatableRead => Base::RepeatableRead,
            AnomalyKind::GNonadjacent | AnomalyKind::Internal => Base::SnapshotIsolation,
            AnomalyKind::G2Item => Base::RepeatableRead,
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
        !self.forbids(AnomalyKind::GSingle, Order::Realtime)
    }

    pub(crate) fn forbids(self, kind: AnomalyKind, order: Order) -> bool {
        order <= self.order && self.base.forbids(kind)
    }

    /// Returns the weakest of the levels in common use that forbid an anomaly.
    pub(crate) fn weakest_against(kind: AnomalyKind, order: Order) -> Vec<Level> {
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
