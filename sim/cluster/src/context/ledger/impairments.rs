//! Records each action's impairments in the cluster model.

use mettle_observe::model::{Impairment, Model};
use mettle_scenarios::fault::{ClockFault, Fault, Way};
use mettle_spec::PlannedAction;
use mettle_world::member::Member;

/// Records the impairments of an action that begins, and returns them.
pub(super) fn record(
    model: &Model,
    planned: &PlannedAction,
    group: &[Member],
    now_ns: u64,
) -> Vec<(Member, Impairment)> {
    let fault = planned.action.fault();
    if let Some(&Fault::Clock(ClockFault::ClockDrift { ppm, way: Way::Ahead })) = fault {
        model.add_clock_gain(planned.duration_ns.div_ceil(1_000_000) * u64::from(ppm));
    }
    let all = if let Some(fault) = fault {
        Impairment::of(fault, group)
    } else {
        let damaged = planned.action.damages().then_some(Impairment::Damaged);
        let kinds = [Impairment::Targeted].into_iter().chain(damaged);
        kinds.flat_map(|what| group.iter().map(move |member| (*member, what))).collect()
    };
    for (member, what) in &all {
        model.impair(*member, *what, now_ns);
    }
    all
}
