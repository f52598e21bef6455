//! The events of a run other than client operations, as input for the HTML report.

use mettle_scenarios::fault::is_switch;
use serde::Serialize;

/// The faults, leader changes and member exits of a run, in simulated time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Timeline {
    /// Length of the run (ns).
    pub end_ns: u64,
    /// When each fault was active. Not serialized, because `html::data` adds the faults to the page in more detail.
    #[serde(skip)]
    pub faults: Vec<FaultSpan>,
    /// Whether the terms of its leaders only count them, because the system has none.
    #[serde(skip)]
    pub lacks_terms: bool,
    /// Each time a member became leader, in order.
    pub leaders: Vec<Leadership>,
    /// Every change of a member's role, term or leader, in order. Empty if the run writes no report.
    pub roles: Vec<RoleChange>,
    /// Samples of each member's commit index and durable index, in order. Empty if the run writes no report.
    pub progress: Vec<Progress>,
    /// The times that a member's process exited by itself, such as on a fatal error or a panic.
    pub stops: Vec<Stop>,
    /// The Raft messages in send order. Empty if the run writes no report. The page includes only a selection.
    #[serde(skip)]
    pub messages: Vec<Message>,
    /// The members' log output, formatted as an event listing. Empty if the run writes no report.
    pub log: String,
    /// The revisions that the checker attributed to writes of unknown outcome, as (revision, record id).
    #[serde(skip)]
    pub placed: Vec<(i64, u64)>,
}

impl Timeline {
    /// Returns when the routine of a start was over (ns): at the first fault, but not before the first success.
    pub fn routine_until_ns(&self, first_success_ns: Option<u64>) -> Option<u64> {
        self.faults_without_switches().map(|span| span.start_ns).min().max(first_success_ns)
    }

    /// Returns the faults and directed tests, without the harness's own switches.
    pub(crate) fn faults_without_switches(&self) -> impl Iterator<Item = &FaultSpan> {
        self.faults.iter().filter(|span| !is_switch(&span.name))
    }
}

/// An interval during which a fault was active.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultSpan {
    /// The fault's id in the plan.
    pub id: u32,
    /// The kind of fault, such as `partition`.
    pub name: String,
    /// The target members or link, such as `m1 m2` or `m1 -> m2`.
    pub target: String,
    /// The numbers of those members.
    pub members: Vec<u32>,
    /// The sides of a partition, such as `m1 | m2 m3`.
    pub sides: Option<String>,
    /// Start time (ns).
    pub start_ns: u64,
    /// End time (ns), or `None` if the fault was instantaneous or lasted until the end of the run.
    pub end_ns: Option<u64>,
}

impl FaultSpan {
    /// Returns what the fault affects, as verdicts and pages name it.
    pub fn shown_target(&self) -> &str {
        self.sides.as_ref().unwrap_or(&self.target)
    }
}

/// A member became leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Leadership {
    /// Time of the election (ns).
    pub at_ns: u64,
    /// The leader's term.
    pub term: u64,
    /// The leader's member number, starting at 1.
    pub member: u32,
}

/// A member's role, term or leader changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct RoleChange {
    /// Time of the change (ns).
    pub at_ns: u64,
    /// The member's number, starting at 1.
    pub member: u32,
    /// `follower`, `pre-candidate`, `candidate` or `leader`.
    pub role: &'static str,
    /// The member's current term.
    pub term: u64,
    /// The number of the leader that this member knows of, or 0 if none.
    pub leader: u32,
    /// The member's boot count, or `None` for real processes, which do not report it.
    pub life: Option<u32>,
}

/// A sample of a member's log positions. Serialized as an array of four numbers, because there are thousands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(into = "[u64; 4]")]
pub struct Progress {
    /// Time of the sample (ns).
    pub at_ns: u64,
    /// The member's number, starting at 1.
    pub member: u32,
    /// The member's commit index.
    pub commit: u64,
    /// The index of the last log entry that is durable on the member's disk.
    pub durable: u64,
}

impl From<Progress> for [u64; 4] {
    fn from(Progress { at_ns, member, commit, durable }: Progress) -> [u64; 4] {
        [at_ns, member.into(), commit, durable]
    }
}

/// A Raft message from one member to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// Send time (ns).
    pub at_ns: u64,
    /// Arrival time (ns), or `None` if the message was lost or still in flight when the run ended.
    pub arrived_ns: Option<u64>,
    /// The sender's member number, starting at 1.
    pub from: u32,
    /// The receiver's member number, starting at 1.
    pub to: u32,
    /// A summary of the message, starting with its term, such as `t7 Append 41@7..+3 commit 40`.
    pub words: String,
}

/// A member's process exited by itself, without being killed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Stop {
    /// The member's number, starting at 1.
    pub member: u32,
    /// Time of the exit (ns).
    pub at_ns: u64,
    /// When the restarted member had reopened its data files (ns), if it did.
    pub back_ns: Option<u64>,
    /// The error or panic message.
    pub reason: String,
    /// Whether the member stayed down for the rest of the run.
    pub last: bool,
    /// Whether an injected fault explains the exit.
    pub explained: bool,
}

/// An event or a period that the history does not show, for the report's page.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Annotation {
    /// What it describes.
    pub topic: Topic,
    /// The member that it concerns, if any.
    pub member: Option<u32>,
    /// Start time (ns).
    pub from_ns: u64,
    /// End time (ns). `u64::MAX` if it lasted until the end of the run.
    pub to_ns: u64,
    /// A one-line description.
    pub text: String,
}

impl Annotation {
    /// Creates an annotation.
    pub fn new(
        topic: Topic,
        member: Option<u32>,
        time: std::ops::Range<u64>,
        text: String,
    ) -> Self {
        Annotation { topic, member, from_ns: time.start, to_ns: time.end, text }
    }
}

/// What an [`Annotation`] describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Topic {
    /// A login.
    Login,
    /// A change of users, roles or permissions.
    Policy,
    /// A user's request that was allowed or denied.
    Request,
    /// A client held a lock or led an election.
    Lock,
    /// The state of the proxy or of a cache client's process.
    Proxy,
    /// An epoch, or the time between two.
    Epoch,
    /// The operator had stopped the member, or its machine was unused.
    Stopped,
    /// The member was exempt from the timed availability checks.
    Exempt,
    /// What a power loss took.
    Disk,
    /// A step of a recovery drill or of the epilogue.
    Step,
    /// A request or a response after the end of the history.
    Call,
    /// The stack that a member printed as it exited. Its text has several lines.
    Stack,
    /// A thread was held while the others ran.
    Hold,
}
