//! What an action needs from the cluster when it is due, and what it requires of the server under test.

/// A precondition of an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// An epoch is open.
    OneHistory,
    /// No member has unrepaired damage. No action needs this.
    IntactDisks,
    /// Most of the targets have no unrepaired damage. No action needs this.
    IntactTargets,
    /// Every listed member should run, and has a log.
    StartedMembers,
    /// The cluster has three voters or more.
    ThreeVoters,
    /// No maintenance action, move or downgrade is in progress.
    IdleOperator,
    /// The run has had no downgrade.
    FirstDowngrade,
    /// The cluster has no arbiter.
    NoArbiter,
    /// A target votes and stores keys.
    DataTarget,
    /// No other fault is active.
    Witness,
}

impl Need {
    /// Describes the need and its reason, to follow "it needs".
    pub fn description(self) -> &'static str {
        match self {
            Need::OneHistory => "a cluster with one history, so that its result can be predicted",
            Need::IntactDisks => {
                "members without unrepaired damage, so that a quorum keeps its data"
            }
            Need::IntactTargets => "targets of which most have undamaged disks",
            Need::StartedMembers => "members that have all joined the cluster",
            Need::ThreeVoters => "three voters, so that the others are a quorum",
            Need::IdleOperator => {
                "no maintenance action, move or downgrade in progress, since those rely on the members"
            }
            Need::FirstDowngrade => "no earlier downgrade, whose late calls could cancel this one",
            Need::NoArbiter => {
                "a cluster without an arbiter, which has no keys to compare and no earlier format"
            }
            Need::DataTarget => "a target that votes and stores keys",
            Need::Witness => {
                "no other fault at that time, because only an undisturbed peer can detect it"
            }
        }
    }
}

/// The reason why an executable does not get a procedure that only Mettle documents.
pub const UNDOCUMENTED: &str = "etcd's manual has no such procedure";

/// What an action requires of the server under test. Otherwise it is skipped, and a swarm does not draw it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Requirement {
    /// Any server will do.
    Nothing,
    /// The built-in server. The text says why an executable will not do.
    BuiltInServer(&'static str),
    /// An executable (`--server`).
    Executable,
    /// An executable, and a second one (`--swap-server`).
    SecondExecutable,
    /// A tool that restores snapshots.
    RestoreTool,
    /// A server that promises to survive damaged data, unless the run is unrestricted. An action that counts against
    /// the fault budget requires this implicitly.
    DamageTolerance,
}

impl Requirement {
    /// The built-in server, with no further explanation.
    pub(crate) const BUILT_IN_SERVER: Requirement =
        Requirement::BuiltInServer("it needs the built-in server");

    /// Returns whether the built-in server cannot meet the requirement.
    pub fn is_executable(self) -> bool {
        matches!(self, Requirement::Executable | Requirement::SecondExecutable)
    }
}
