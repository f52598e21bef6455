//! Link faults, which affect bytes, messages and new connections in transit.
//!
//! If the target is a group of members, the fault affects all their links in both directions.

use crate::kinds::{ANY_RUNNING, Requirement};
use serde::{Deserialize, Serialize};

use super::Fault;
use super::FaultImpact;
use super::kind::{Family, Kind, Lasts, Targets};
use crate::error::LoadError;
use crate::number::{Number, Spread};
use crate::reader::Keys;
use crate::settings::{Keyed, Value};
use crate::time::{Draw, SECOND};

/// A link fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    tag = "kind",
    rename_all = "snake_case",
    deny_unknown_fields,
    bound(
        serialize = "T::Number: Serialize, T::Count: Serialize",
        deserialize = "T::Number: Deserialize<'de>, T::Count: Deserialize<'de>"
    )
)]
pub enum LinkFault<T: Value = u64> {
    /// Holds all data until the fault ends, then delivers it at once.
    Clog {
        /// The affected links: peer, client or both.
        #[serde(default, skip_serializing_if = "Between::is_default")]
        between: Between,
    },
    /// Limits the bandwidth.
    Bandwidth {
        /// The bandwidth limit, in bytes per second.
        bytes_per_s: T::Number,
        /// The affected links: peer, client or both.
        #[serde(default, skip_serializing_if = "Between::is_default")]
        between: Between,
    },
    /// Drops TCP segments, which are resent after the retransmission timeout.
    Loss {
        /// Chance in 1000 that a segment is dropped.
        permille: T::Count,
        /// The affected links: peer, client or both.
        #[serde(default, skip_serializing_if = "Between::is_default")]
        between: Between,
    },
    /// Flips bits in TCP segments, undetected by the TCP checksum.
    CorruptBytes {
        /// Chance in 1000 that a segment is corrupted.
        permille: T::Count,
        /// The affected links: peer, client or both.
        #[serde(default, skip_serializing_if = "Between::is_default")]
        between: Between,
    },
    /// Delivers peer messages twice.
    Duplicate {
        /// Chance in 1000 that a message is duplicated.
        permille: T::Count,
    },
    /// Delivers a peer message after the one that follows it.
    Reorder {
        /// Chance in 1000 that a message is reordered.
        permille: T::Count,
    },
    /// New connections are refused.
    ConnectRefused {
        /// The affected links: peer, client or both.
        #[serde(default, skip_serializing_if = "Between::is_default")]
        between: Between,
    },
    /// Connection attempts hang.
    ConnectHang {
        /// The affected links: peer, client or both.
        #[serde(default, skip_serializing_if = "Between::is_default")]
        between: Between,
    },
}

/// The class of links that a fault affects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Between {
    /// Links between members.
    #[default]
    Peers,
    /// Links between clients and members.
    Clients,
    /// Both peer and client links.
    All,
}

impl Between {
    fn read(keys: &mut Keys<'_>) -> Result<Between, LoadError> {
        let words =
            [("peers", Between::Peers), ("clients", Between::Clients), ("all", Between::All)];
        keys.word("between", &words, Between::Peers)
    }

    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    fn is_default(&self) -> bool {
        *self == Between::Peers
    }
}

pub(super) static FAMILY: Family = Family {
    name: "network",
    kinds: &[
        &CLOG,
        &BANDWIDTH,
        &LOSS,
        &CORRUPT_BYTES,
        &DUPLICATE,
        &REORDER,
        &CONNECT_REFUSED,
        &CONNECT_HANG,
    ],
    parse: |json| serde_json::from_value(json).map(Fault::Link),
};

/// Defaults for link faults. They also apply to a single-member cluster, which has client links.
const DEFAULTS: Kind = Kind {
    targets: Targets { takes_links: true, ..ANY_RUNNING },
    lasts: Lasts::Range(Draw::between(2 * SECOND, 10 * SECOND)),
    hinders: FaultImpact::LinksSlowed,
    ..Kind::DEFAULTS
};

/// Reads the chance in 1000 that a segment or message is affected. It must not be zero.
fn permille(keys: &mut Keys<'_>, default: u64) -> Result<Number, LoadError> {
    keys.choice("permille", 1..=1000, default, Spread::Even)
}

static CLOG: Kind = Kind {
    word: "clog",
    about: "Holds all data until the fault ends, then delivers it at once.",
    effect: "traffic was blocked",
    read: |keys| Ok(LinkFault::Clog { between: Between::read(keys)? }.into()),
    hinders: FaultImpact::Links,
    ..DEFAULTS
};

static BANDWIDTH: Kind = Kind {
    word: "bandwidth",
    about: "Limits the bandwidth to `bytes_per_s`.",
    effect: "data was queued",
    read: |keys| {
        let bytes_per_s = keys.choice("bytes_per_s", 1..=1 << 40, 32 << 10, Spread::Wide)?;
        Ok(LinkFault::Bandwidth { bytes_per_s, between: Between::read(keys)? }.into())
    },
    ..DEFAULTS
};

static LOSS: Kind = Kind {
    word: "loss",
    about: "Drops some TCP segments, which are resent after the retransmission timeout.",
    effect: "a segment was lost",
    read: |keys| {
        let permille = permille(keys, 100)?;
        Ok(LinkFault::Loss { permille, between: Between::read(keys)? }.into())
    },
    ..DEFAULTS
};

static CORRUPT_BYTES: Kind = Kind {
    word: "corrupt_bytes",
    about: "Flips a bit in some TCP segments, undetected by the TCP checksum.",
    effect: "a bit was flipped",
    requires: Requirement::DamageTolerance,
    read: |keys| {
        let permille = permille(keys, 10)?;
        Ok(LinkFault::CorruptBytes { permille, between: Between::read(keys)? }.into())
    },
    only_simulated: Some("the kernel's checksums would reject the corrupt segments"),
    ..DEFAULTS
};

const NEEDS_FRAMING: Requirement =
    Requirement::BuiltInServer("it needs the framing of Mettle's peer messages");

static DUPLICATE: Kind = Kind {
    word: "duplicate",
    about: "Delivers some peer messages twice.",
    effect: "a message was delivered twice",
    targets: Targets { takes_links: true, needs_peers: true, ..ANY_RUNNING },
    requires: NEEDS_FRAMING,
    read: |keys| Ok(LinkFault::Duplicate { permille: permille(keys, 100)? }.into()),
    only_simulated: Some("a proxy sees bytes, not messages"),
    ..DEFAULTS
};

static REORDER: Kind = Kind {
    word: "reorder",
    about: "Delivers some peer messages after the message that follows them.",
    effect: "a message was reordered",
    targets: Targets { takes_links: true, needs_peers: true, ..ANY_RUNNING },
    requires: NEEDS_FRAMING,
    read: |keys| Ok(LinkFault::Reorder { permille: permille(keys, 100)? }.into()),
    only_simulated: Some("a proxy sees bytes, not messages"),
    ..DEFAULTS
};

static CONNECT_REFUSED: Kind = Kind {
    word: "connect_refused",
    about: "New connections are refused.",
    effect: "a connection attempt was refused",
    read: |keys| Ok(LinkFault::ConnectRefused { between: Between::read(keys)? }.into()),
    ..DEFAULTS
};

static CONNECT_HANG: Kind = Kind {
    word: "connect_hang",
    about: "Connection attempts hang.",
    effect: "a connection attempt hung",
    read: |keys| Ok(LinkFault::ConnectHang { between: Between::read(keys)? }.into()),
    ..DEFAULTS
};

impl<T: Value> LinkFault<T> {
    pub(super) fn kind(&self) -> &'static Kind {
        match self {
            LinkFault::Clog { .. } => &CLOG,
            LinkFault::Bandwidth { .. } => &BANDWIDTH,
            LinkFault::Loss { .. } => &LOSS,
            LinkFault::CorruptBytes { .. } => &CORRUPT_BYTES,
            LinkFault::Duplicate { .. } => &DUPLICATE,
            LinkFault::Reorder { .. } => &REORDER,
            LinkFault::ConnectRefused { .. } => &CONNECT_REFUSED,
            LinkFault::ConnectHang { .. } => &CONNECT_HANG,
        }
    }

    /// Returns the class of links that the fault affects.
    pub fn between(&self) -> Between {
        match self {
            LinkFault::Clog { between }
            | LinkFault::Bandwidth { between, .. }
            | LinkFault::Loss { between, .. }
            | LinkFault::CorruptBytes { between, .. }
            | LinkFault::ConnectRefused { between }
            | LinkFault::ConnectHang { between } => *between,
            LinkFault::Duplicate { .. } | LinkFault::Reorder { .. } => Between::Peers,
        }
    }
}

impl LinkFault<Draw> {
    pub(super) fn draw(&self, keyed: &mut impl Keyed) -> LinkFault {
        match *self {
            LinkFault::Clog { between } => LinkFault::Clog { between },
            LinkFault::Bandwidth { ref bytes_per_s, between } => LinkFault::Bandwidth {
                bytes_per_s: bytes_per_s.draw("bytes_per_s", keyed),
                between,
            },
            LinkFault::Loss { ref permille, between } => {
                LinkFault::Loss { permille: permille.draw_count("permille", keyed), between }
            }
            LinkFault::CorruptBytes { ref permille, between } => LinkFault::CorruptBytes {
                permille: permille.draw_count("permille", keyed),
                between,
            },
            LinkFault::Duplicate { ref permille } => {
                LinkFault::Duplicate { permille: permille.draw_count("permille", keyed) }
            }
            LinkFault::Reorder { ref permille } => {
                LinkFault::Reorder { permille: permille.draw_count("permille", keyed) }
            }
            LinkFault::ConnectRefused { between } => LinkFault::ConnectRefused { between },
            LinkFault::ConnectHang { between } => LinkFault::ConnectHang { between },
        }
    }
}

impl<T: Value> From<LinkFault<T>> for Fault<T> {
    fn from(fault: LinkFault<T>) -> Fault<T> {
        Fault::Link(fault)
    }
}
