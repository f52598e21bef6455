//! What an action needs from the cluster at the moment it is due. If a need is unmet, the action is skipped with that
//! reason. No other combination of features, faults and checks is excluded at run time.

use crate::fault::{Kind, Maintenance};

/// A precondition of an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Need {
    /// An epoch is open.
    OneHistory,
    /// No member has unrepaired damage.
    IntactDisks,
    /// Most of the targets have no unrepaired damage.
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
                "no maintenance action, move or downgrade in progress, since those rely on the disks"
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

/// Returns the needs of a kind of action.
pub fn of(kind: &Kind) -> Vec<Need> {
    use Need::{
        DataTarget, FirstDowngrade, IdleOperator, IntactDisks, IntactTargets, NoArbiter,
        OneHistory, StartedMembers, ThreeVoters, Witness,
    };
    let own: &[Need] = match kind.word {
        "alarm_nospace" | "alarm_corrupt" | "move_leader" | "snapshot_save"
        | "snapshot_restore" | "request_burst" => &[OneHistory],
        "replace_member" | "retire_member" => &[ThreeVoters],
        "move_member" => &[OneHistory, IntactDisks, StartedMembers],
        "downgrade" => &[OneHistory, IntactDisks, NoArbiter, FirstDowngrade],
        "rollback" => &[Witness],
        "alter_state" => &[NoArbiter, ThreeVoters, Witness],
        "restore_backup" | "force_new_cluster" => &[DataTarget, IntactTargets],
        "copy_data" | "save_backup" => &[IntactTargets],
        "found" | "add_member" | "recovery_drill" => &[],
        word if Maintenance::has_word(word) => &[IntactDisks],
        _ => &[],
    };
    let of_damage: &[Need] = if kind.damages { &[OneHistory, IdleOperator] } else { &[] };
    [own, of_damage].concat()
}
