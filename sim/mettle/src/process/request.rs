//! What an isolated process sends to the run, as JSON. Each request is a method of a harness, and gets its result.

use serde::{Deserialize, Serialize};

/// The argument that makes a test an isolated node. The numbers of earlier runs and of the node follow it.
pub(crate) const NODE: &str = "node";

/// A `u32` is a node's number, and a `usize` the index of a script or of a macro's site.
#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    /// Names the code of the process's simulation, and asks for the number of nodes.
    Join(String),
    /// Does nothing, so that a fault can start before the thread continues.
    Wait,
    Misuse(String),

    HasJoined(u32),
    IsStopping(u32),
    LastRestart(u32),
    Publish(u32, String, String),
    SetLeader(u32, bool),
    SetApplied(u32, u64),

    Reached(usize),
    Violated(usize, String),
    /// Has the bits of the probability, because JSON lacks NaN.
    Buggify(usize, u64),

    BeginScript(usize),
    EndScript(usize, Option<String>),
    TimeIsUp,
    Published(String),
    Remember(String, String),
    Recall(String),
    EnterEngine(usize),
    LeaveEngine(usize),

    MainReturned,
    BeginOpen,
    EndOpen(Option<String>),
    Duties,
    BeginRead,
    BeginCall(u16),
    /// These three end a lane's call.
    Replied {
        lane: u16,
        json: String,
        text: String,
    },
    Refused(u16),
    Failed(u16, String),
}
