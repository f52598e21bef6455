//! An operation says what a lane of a client asks, when the lane asks it, and how long the client waits.

use mettle_checker::history::Request;
use mettle_scenarios::tape::{Aim, StepName};

use crate::host::ClientNumber;
use crate::member::Member;

/// A lane of a client: one of its sequential processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LaneNumber {
    /// Whose it is.
    pub client: ClientNumber,
    /// From 0.
    pub lane: u16,
}

impl LaneNumber {
    /// Names the random streams of the lane.
    pub fn entity(self) -> u64 {
        u64::from(self.lane) << 32 | u64::from(self.client.get())
    }

    /// The name of an operation, by its ordinal from 1.
    pub fn step(self, ordinal: u64) -> StepName {
        let LaneNumber { client, lane } = self;
        StepName { client: client.get(), lane, ordinal }
    }
}

/// One operation, and how it is called.
#[derive(Clone, Debug)]
pub struct Operation {
    /// Which one it is.
    pub name: StepName,
    /// Whom to ask, when a tape says it.
    pub member: Option<Member>,
    /// When to ask.
    pub when: When,
    /// What to ask.
    pub request: Request,
    /// How long to wait.
    pub patience: Patience,
    /// Why it is asked.
    pub aim: Aim,
}

/// When an operation is called, in a closed loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// After a pause (ns).
    After(u64),
    /// At a time (ns), if the lane is free by then.
    At(u64),
}

/// How long a client waits for an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Patience {
    /// The call's deadline (ns).
    pub deadline_ns: u64,
    /// It is shorter than deadlines are.
    pub hurried: bool,
    /// When the client drops the call, if it does (ns).
    pub abandoned_ns: Option<u64>,
}

impl Patience {
    /// Waits to the deadline.
    pub fn of(deadline_ns: u64) -> Patience {
        Patience { deadline_ns, hurried: false, abandoned_ns: None }
    }
}
