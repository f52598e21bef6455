//! Faults of clients: those that do not read, hang up in the middle of a call, move on, or ask for
//! too much.
//!
//! They strike the clients that speak with the members of the group.

use serde::{Deserialize, Serialize};

use super::Hinders;
use super::kind::{Family, Kind, Lasts};
use super::{Fault, Group};
use crate::settings::{Random, Value};
use crate::time::{Draw, SECOND};

/// A fault of clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum ClientFault<T = u64> {
    /// Watching clients read nothing of what the group sends; their sockets fill.
    SlowWatcher,
    /// Calling clients hang up, whatever they wait for, and again in every period.
    Abandon {
        /// From one time to the next.
        period_ns: T,
    },
    /// Watching clients leave the group in the middle of a watch, and go on at another member.
    ReconnectElsewhere,
    /// More writes arrive than the cluster was built for, on top of the traffic.
    Overload {
        /// So many in a second, whatever is in flight.
        rate: u32,
        /// Bytes of each value.
        bytes: u32,
    },
}

/// The family.
pub(super) static FAMILY: Family = Family {
    name: "client",
    kinds: &[&SLOW_WATCHER, &ABANDON, &RECONNECT_ELSEWHERE, &OVERLOAD],
    parse: |json| serde_json::from_value(json).map(Fault::Client),
};

static SLOW_WATCHER: Kind = Kind {
    word: "slow_watcher",
    about: "Watching clients read nothing of what the members send; their sockets fill.",
    effect: "bytes stayed unread",
    lasts: Lasts::Usually(Draw::between(2 * SECOND, 10 * SECOND)),
    read: |_| Ok(ClientFault::SlowWatcher.into()),
    hinders: Hinders::Streams,
    ..Kind::USUAL
};

static ABANDON: Kind = Kind {
    word: "abandon",
    about: "Calling clients hang up in the middle of a call, again and again.",
    effect: "a call had no answer",
    usual_target: Group::All,
    lasts: Lasts::Usually(Draw::between(2 * SECOND, 8 * SECOND)),
    read: |keys| {
        let period_ns = keys.draw_above_zero("period", Draw::between(SECOND / 20, SECOND / 2))?;
        Ok(ClientFault::Abandon { period_ns }.into())
    },
    hinders: Hinders::Calls,
    ..Kind::USUAL
};

static RECONNECT_ELSEWHERE: Kind = Kind {
    word: "reconnect_elsewhere",
    about: "Watching clients leave in the middle of a watch, and go on at another member.",
    effect: "a watching client left",
    lasts: Lasts::Instant,
    read: |_| Ok(ClientFault::ReconnectElsewhere.into()),
    hinders: Hinders::Streams,
    ..Kind::USUAL
};

static OVERLOAD: Kind = Kind {
    word: "overload",
    about: "Clients write more than the cluster was built for, whatever is in flight.",
    effect: "a call took longer than usual, or had no answer",
    usual_target: Group::All,
    lasts: Lasts::Usually(Draw::between(2 * SECOND, 5 * SECOND)),
    read: |keys| {
        let rate = keys.count("rate", 1..=10_000, 500)?;
        Ok(ClientFault::Overload { rate, bytes: keys.count("bytes", 1..=1 << 20, 4096)? }.into())
    },
    hinders: Hinders::EverybodySlowed,
    ..Kind::USUAL
};

impl<T> ClientFault<T> {
    pub(super) fn kind(&self) -> &'static Kind {
        match self {
            ClientFault::SlowWatcher => &SLOW_WATCHER,
            ClientFault::Abandon { .. } => &ABANDON,
            ClientFault::ReconnectElsewhere => &RECONNECT_ELSEWHERE,
            ClientFault::Overload { .. } => &OVERLOAD,
        }
    }
}

impl ClientFault<Draw> {
    pub(super) fn draw(&self, random: &mut impl Random) -> ClientFault {
        match self {
            ClientFault::SlowWatcher => ClientFault::SlowWatcher,
            ClientFault::Abandon { period_ns } => {
                ClientFault::Abandon { period_ns: period_ns.draw(random) }
            }
            ClientFault::ReconnectElsewhere => ClientFault::ReconnectElsewhere,
            ClientFault::Overload { rate, bytes } => {
                ClientFault::Overload { rate: *rate, bytes: *bytes }
            }
        }
    }
}

impl<T: Value> From<ClientFault<T>> for Fault<T> {
    fn from(fault: ClientFault<T>) -> Fault<T> {
        Fault::Client(fault)
    }
}
