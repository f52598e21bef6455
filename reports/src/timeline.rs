//! What happened when, beside what the clients saw. The page is given all of it as one value.

use serde::Serialize;

/// Faults, leaders and stops over simulated time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Timeline {
    /// Length of the run (ns).
    pub end_ns: u64,
    /// When each fault held. The page is given them with their families.
    #[serde(skip)]
    pub faults: Vec<FaultSpan>,
    /// Each time a member became leader, in order.
    pub leaders: Vec<Leadership>,
    /// Each time a member's role, term or leader changed, in order; none in runs without a report.
    pub roles: Vec<RoleChange>,
    /// How far each member's log had come, in order; none in runs without a report.
    pub progress: Vec<Progress>,
    /// Members' processes that ended on their own: a refusal, a panic.
    pub stops: Vec<Stop>,
    /// The messages of consensus, in the order in which they were sent; none in runs without a
    /// report. The page is given some of them.
    #[serde(skip)]
    pub messages: Vec<Message>,
    /// The members' own log, with the columns of a listing; none in runs without a report.
    pub log: String,
    /// Which writes of unknown outcome made which revisions, as the judge found: (revision, id).
    #[serde(skip)]
    pub placed: Vec<(i64, u64)>,
}

/// One stretch of time in which a fault held.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultSpan {
    /// The fault's id in the plan.
    pub id: u32,
    /// Its kind, such as `partition`.
    pub name: String,
    /// Whom it struck: `m1`, `m1 | m2 m3`, `m1 -> m2`.
    pub target: String,
    /// Begin (ns).
    pub start_ns: u64,
    /// End (ns); `None` when it held to the end of the run, or had no length.
    pub end_ns: Option<u64>,
}

/// A member became leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Leadership {
    /// When (ns).
    pub at_ns: u64,
    /// In which term.
    pub term: u64,
    /// Which member, from 1.
    pub member: u32,
}

/// A member's role, term or leader changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct RoleChange {
    /// When (ns).
    pub at_ns: u64,
    /// Which member, from 1.
    pub member: u32,
    /// `follower`, `pre-candidate`, `candidate` or `leader`.
    pub role: &'static str,
    /// In which term.
    pub term: u64,
    /// Whom it takes for the leader; 0 for nobody.
    pub leader: u32,
    /// How often its process has started; `None` for real processes, whose starts nobody tells.
    pub life: Option<u32>,
}

/// How far a member's log had come. In JSON a list of the four numbers, since there are thousands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(into = "[u64; 4]")]
pub struct Progress {
    /// When (ns).
    pub at_ns: u64,
    /// Which member, from 1.
    pub member: u32,
    /// Last entry known to be committed.
    pub commit: u64,
    /// Last entry that is durable.
    pub durable: u64,
}

impl From<Progress> for [u64; 4] {
    fn from(Progress { at_ns, member, commit, durable }: Progress) -> [u64; 4] {
        [at_ns, member.into(), commit, durable]
    }
}

/// A message of consensus from one member to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// When it was sent (ns).
    pub at_ns: u64,
    /// When it arrived (ns); `None` when it was lost, or still under way at the end.
    pub arrived_ns: Option<u64>,
    /// The member that sent it, from 1.
    pub from: u32,
    /// The member that it was for, from 1.
    pub to: u32,
    /// What it says, with its term: `t7 Append 41@7..+3 commit 40`.
    pub words: String,
}

/// A member's process ended on its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Stop {
    /// Which member, from 1.
    pub member: u32,
    /// When (ns).
    pub at_ns: u64,
    /// When it had opened its files again (ns), if it did.
    pub back_ns: Option<u64>,
    /// What it said.
    pub reason: String,
    /// Whether it stays down from then on.
    pub last: bool,
    /// Whether a fault that was injected explains it.
    pub explained: bool,
}
