//! Workload operations: the request, when to send it, and how long to wait for the response.

use mettle_checker::history::Request;
use mettle_scenarios::tape::{StepName, StepPurpose};
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;
use serde::{Deserialize, Serialize};

/// Identifies a lane: one of a client's concurrent sequential processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LaneNumber {
    /// The client that owns the lane.
    pub client: ClientNumber,
    /// The lane's index within the client, from 0.
    pub lane: u16,
}

impl LaneNumber {
    /// Returns the key for this lane's random streams.
    pub fn entity(self) -> u64 {
        u64::from(self.lane) << 32 | u64::from(self.client.get())
    }

    /// Returns the name of this lane's operation number `ordinal`, counted from 1.
    pub fn step(self, ordinal: u64) -> StepName {
        let LaneNumber { client, lane } = self;
        StepName { client: client.get(), lane, ordinal }
    }
}

/// A workload operation and its call parameters.
#[derive(Clone, Debug)]
pub struct Operation {
    /// The operation's unique name.
    pub name: StepName,
    /// The member to call, if a recorded workload specifies one.
    pub member: Option<Member>,
    /// When to send the request.
    pub when: When,
    /// The request to send.
    pub request: Request,
    /// How long to wait for the response.
    pub patience: CallTimeout,
    /// The request's purpose, such as fetching a page or provoking a rejection.
    pub aim: StepPurpose,
}

/// The RPCs that read a range. A recorded range names one under the key [`RangeRpc::KEY`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RangeRpc {
    /// One response.
    Range,
    /// A stream of chunks.
    RangeStream,
}

impl RangeRpc {
    pub(crate) const KEY: &str = "rpc";
}

/// When a closed-loop client sends an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// After a pause (ns).
    After(u64),
    /// At this time (ns), or as soon as the previous operation has finished.
    At(u64),
}

/// How long a client waits for a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallTimeout {
    /// The call's deadline (ns).
    pub deadline_ns: u64,
    /// Whether the deadline was deliberately shortened.
    pub hurried: bool,
    /// Time after which the client abandons the call, if it does (ns).
    pub abandoned_ns: Option<u64>,
}

impl CallTimeout {
    /// Returns a timeout that waits for the full deadline and never abandons the call.
    pub fn of(deadline_ns: u64) -> CallTimeout {
        CallTimeout { deadline_ns, hurried: false, abandoned_ns: None }
    }
}
