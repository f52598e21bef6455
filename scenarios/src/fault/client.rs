//! Client faults: slow readers, cancelled calls, reconnects and overload.
//!
//! They affect the clients that are connected to the target members.

use crate::kinds::{shipped, window};
use serde::{Deserialize, Serialize};

use super::FaultImpact;
use super::kind::{Family, Kind, Lasts};
use super::{Fault, Group};
use crate::settings::{Random, Value};
use crate::time::{Draw, SECOND};

/// A client fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum ClientFault<T = u64> {
    /// Watch clients stop reading from the target members, so their socket buffers fill up.
    SlowWatcher,
    /// Clients cancel their in-flight calls, once per period.
    Abandon {
        /// The interval between cancellations.
        period_ns: T,
    },
    /// Watch clients disconnect from the target members and resume their watches on another member.
    ReconnectElsewhere,
    /// Extra writes exceed the cluster's capacity, on top of the normal workload.
    Overload {
        /// Writes per second, regardless of how many are in flight.
        rate: u32,
        /// The size of each value, in bytes.
        bytes: u32,
    },
}

pub(super) static FAMILY: Family = Family {
    name: "client",
    kinds: &[
        &SLOW_WATCHER,
        &ABANDON,
        &RECONNECT_ELSEWHERE,
        &OVERLOAD,
        &Kind::of(&shipped::WRITE_BURST),
        &Kind::of(&window::HOLD_WINDOW),
        &Kind::of(&crate::kinds::kubernetes::KUBERNETES),
    ],
    parse: |json| serde_json::from_value(json).map(Fault::Client),
};

static SLOW_WATCHER: Kind = Kind {
    word: "slow_watcher",
    about: "Watch clients stop reading, so their socket buffers fill up.",
    effect: "data was left unread",
    lasts: Lasts::Range(Draw::between(2 * SECOND, 10 * SECOND)),
    read: |_| Ok(ClientFault::SlowWatcher.into()),
    hinders: FaultImpact::Streams,
    ..Kind::DEFAULTS
};

static ABANDON: Kind = Kind {
    word: "abandon",
    about: "Clients cancel their in-flight calls, once per `period`.",
    effect: "a call got no response",
    usual_target: Group::All,
    lasts: Lasts::Range(Draw::between(2 * SECOND, 8 * SECOND)),
    read: |keys| {
        let period_ns = keys.draw_above_zero("period", Draw::between(SECOND / 20, SECOND / 2))?;
        Ok(ClientFault::Abandon { period_ns }.into())
    },
    hinders: FaultImpact::Calls,
    ..Kind::DEFAULTS
};

static RECONNECT_ELSEWHERE: Kind = Kind {
    word: "reconnect_elsewhere",
    about: "Watch clients disconnect and resume their watches on another member.",
    effect: "a watch client disconnected",
    lasts: Lasts::Instant,
    read: |_| Ok(ClientFault::ReconnectElsewhere.into()),
    hinders: FaultImpact::Streams,
    ..Kind::DEFAULTS
};

static OVERLOAD: Kind = Kind {
    word: "overload",
    about: "Clients send `rate` extra writes per second, of `bytes` each, regardless of how many are in flight.",
    effect: "a call was slow or got no response",
    usual_target: Group::All,
    lasts: Lasts::Range(Draw::between(2 * SECOND, 5 * SECOND)),
    read: |keys| {
        let rate = keys.count("rate", 1..=10_000, 500)?;
        Ok(ClientFault::Overload { rate, bytes: keys.count("bytes", 1..=1 << 20, 4096)? }.into())
    },
    hinders: FaultImpact::EverybodySlowed,
    ..Kind::DEFAULTS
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
