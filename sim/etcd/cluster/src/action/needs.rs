//! Decides from the cluster model whether an action's [needs](mettle_scenarios::needs) are met.

use mettle_observe::model::Impairment::{Displaced, Downgrading, Maintained, Moving, Stopped};
use mettle_observe::model::Role;
use mettle_scenarios::needs::{self, Need};
use mettle_scenarios::plan::PlannedFault;
use mettle_world::member::Member;

use super::witness;
use crate::context::RunContext;

/// Returns the reason to skip an action on `group` now, if there is one.
pub(super) fn check(
    run: &RunContext,
    planned: &PlannedFault,
    group: &[Member],
) -> Result<(), String> {
    let (model, now_ns) = (run.model(), run.environment.now_ns());
    let is_met = |need: &Need| match need {
        Need::OneHistory => model.open_epoch().is_some() && model.outsiders().is_empty(),
        Need::StartedMembers => without_data(run).is_empty(),
        Need::ThreeVoters => model.listed_voters().len() >= 3,
        Need::IdleOperator => !model.is_any_impaired(&[Maintained, Moving, Downgrading], now_ns),
        Need::FirstDowngrade => !model.is_any_impaired(&[Downgrading], 0),
        Need::NoArbiter => model.machines(|it| it.role == Role::Arbiter).is_empty(),
        Need::DataTarget => group.iter().any(|it| model.machine(*it).role == Role::Data),
        Need::Witness => !witness::is_missing(run, planned),
        _ => unreachable!("no action needs {need:?}"),
    };
    let unmet = needs::of(planned.fault.kind()).into_iter().find(|need| !is_met(need));
    unmet.map_or(Ok(()), |need| Err(format!("it needs {}", need.description())))
}

/// Returns the listed members that cannot be relied on for a copy of the log.
pub(super) fn without_data(run: &RunContext) -> Vec<Member> {
    let (model, now_ns) = (run.model(), run.environment.now_ns());
    let mut listed = model.machines(|it| it.listed.is_some());
    listed.retain(|it| {
        !run.observer.holds_a_log(*it) || model.is_impaired(*it, &[Displaced, Stopped], now_ns)
    });
    listed
}
