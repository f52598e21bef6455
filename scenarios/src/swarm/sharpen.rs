//! Moves most drawn faults away from a setting or a moment at which they would do nothing.

use super::Setup;
use crate::fault::{DiskFault, Fault, FaultRule, Group, ProcessFault, Target, Task, Trigger};
use crate::number::{Number, Spread};
use crate::settings::{Keep, Random};

/// The faults that have an effect only on unsynced data, and the probe at which a member has some.
const LOSING: [&str; 4] = ["power_loss", "power_loss_many", "lost_unsynced", "torn_write"];
const UNSYNCED: &str = "wal written, not yet synced";

/// Changes the parameters of three faults in four.
pub(super) fn parameters(rule: &mut FaultRule, setup: Setup<'_>, random: &mut impl Random) {
    if random.between(0, 3) == 0 {
        return;
    }
    let mut pick = |count: usize| random.between(0, count as u64 - 1) as usize;
    match &mut rule.fault {
        // A run writes too little to use up much room.
        Fault::Disk(DiskFault::DiskFull { room_bytes }) => *room_bytes = Number::One(0),
        Fault::Process(
            ProcessFault::PowerLoss { unsynced } | ProcessFault::PowerLossMany { unsynced },
        ) => unsynced.keep = Some([Keep::None, Keep::None, Keep::Prefix, Keep::Subset][pick(4)]),
        Fault::Process(ProcessFault::CrashPoint { operation, .. }) => {
            *operation = Number::Between { low: 1, high: 16, spread: Spread::Even };
        }
        Fault::Process(ProcessFault::StallTask { task, .. }) if !runs_often(*task, setup) => {
            *task = [Task::Applier, Task::WalWriter][pick(2)];
        }
        _ => {}
    }
    for step in &mut rule.then {
        parameters(step, setup, random);
    }
}

fn runs_often(task: Task, setup: Setup<'_>) -> bool {
    match task {
        Task::SnapshotSender | Task::SnapshotReceiver => false,
        Task::Compactor => setup.cluster.retention_s > 0,
        Task::PeerLink => setup.members > 1,
        Task::WalWriter | Task::Applier | Task::WatchHub | Task::Lessor => true,
    }
}

/// Makes three power losses in four wait for unsynced data.
pub(super) fn moment(rule: &mut FaultRule, probes: &[&str], random: &mut impl Random) {
    let loses = LOSING.contains(&rule.fault.word()) && probes.contains(&UNSYNCED);
    if loses && rule.after.is_none() && random.between(0, 3) > 0 {
        rule.after = Some(Trigger::Probe(UNSYNCED.into()));
        if rule.target == Target::Group(Group::Any) {
            rule.target = Target::Group(Group::Struck);
        }
    }
}
