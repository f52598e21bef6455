//! Maps each action to the impairments that it records in the cluster model.

use mettle_scenarios::fault::{
    ClockFault, DiskFault, Fault, ImageFault, Maintenance, OperatorAction, ProcessFault, Task, Way,
};
use mettle_scenarios::plan::PlannedFault;

use crate::member::Member;
use crate::model::{Impairment, Model};

/// Records the impairments of an action that begins, and returns them.
pub(super) fn record(
    model: &Model,
    planned: &PlannedFault,
    group: &[Member],
    now_ns: u64,
) -> Vec<(Member, Impairment)> {
    if let Fault::Clock(ClockFault::ClockDrift { ppm, way: Way::Ahead }) = planned.fault {
        model.add_clock_gain(planned.duration_ns.div_ceil(1_000_000) * u64::from(ppm));
    }
    // A member that the operator replaces gets a new disk.
    let damages = planned.fault.damages() && !matches!(planned.fault, Fault::Operator(_));
    let kinds = of(&planned.fault).iter().chain(&[Impairment::Targeted]);
    let kinds = kinds.chain(damages.then_some(&Impairment::Damaged));
    let all: Vec<_> = kinds.flat_map(|what| group.iter().map(|member| (*member, *what))).collect();
    for (member, what) in &all {
        model.impair(*member, *what, now_ns);
    }
    all
}

fn of(fault: &Fault) -> &'static [Impairment] {
    use Impairment as I;
    match fault {
        Fault::Process(ProcessFault::StallTask {
            task: Task::Compactor | Task::WatchHub | Task::Lessor,
            ..
        }) => &[],
        Fault::Process(
            ProcessFault::Pause
            | ProcessFault::Suspend
            | ProcessFault::SlowCpu { .. }
            | ProcessFault::StallTask { .. },
        ) => &[I::Stalled],
        Fault::Clock(ClockFault::ClockDrift { .. }) => &[I::ClockDrift],
        Fault::Disk(DiskFault::SlowDisk { .. } | DiskFault::SlowSync { .. }) => {
            &[I::FaultyDisk, I::SlowDisk]
        }
        Fault::Disk(_) if fault.fills_disk() => &[I::FaultyDisk, I::NoSpace],
        Fault::Disk(_) => &[I::FaultyDisk],
        Fault::Image(ImageFault::Swap) => &[I::ForeignDisk],
        Fault::Operator(OperatorAction::AlarmNospace) => &[I::NoSpace],
        Fault::Operator(OperatorAction::AlarmCorrupt) => &[I::CorruptAlarm],
        Fault::Operator(OperatorAction::MoveMember) => &[I::Moving],
        Fault::Operator(action) if action.changes_members() => &[I::ChangingMembership],
        Fault::Maintenance(Maintenance::AddMember { .. } | Maintenance::RemoveMember { .. }) => {
            &[I::Maintained, I::ChangingMembership]
        }
        Fault::Maintenance(Maintenance::ChangeUrl) => &[I::Maintained, I::Moving],
        Fault::Maintenance(_) => &[I::Maintained],
        _ => &[],
    }
}
