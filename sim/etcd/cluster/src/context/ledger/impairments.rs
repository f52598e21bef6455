//! Records each action's impairments in the cluster model.

use mettle_observe::model::{Impairment, Model};
use mettle_scenarios::fault::{ClockFault, Fault, Way};
use mettle_scenarios::plan::PlannedFault;
use mettle_world::member::Member;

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
    let all = Impairment::of(&planned.fault, group);
    for (member, what) in &all {
        model.impair(*member, *what, now_ns);
    }
    all
}
