//! Registers the faults that have a variant in the released enums. Their parameters and needs are in
//! `scenarios/src/fault/`.

use mettle_plans::inject::{cut, link, network};
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::fault::{self, Fault};
use mettle_scenarios::plan::PlannedFault;

#[cfg(madsim)]
use super::operator::maintenance;
use super::registry::register_family;
use crate::context::RunContext;

register_family!(Fault::Network => network::run);
register_family!(Fault::Cut => cut::run);
register_family!(Fault::Link => link::run);
register_family!(Fault::Process => super::process::run);
register_family!(Fault::Client => super::client::run);
#[cfg(not(madsim))]
register_family!(Fault::Operator => operator);
#[cfg(madsim)]
register_family!(Fault::Operator => operator, maintenance::SHARED);
#[cfg(madsim)]
register_family!(Fault::Maintenance => maintenance::run, maintenance::EXCLUSIVE);
#[cfg(madsim)]
register_family!(Fault::Disk => super::disk::run);
#[cfg(madsim)]
register_family!(Fault::Image => super::image::run);
#[cfg(madsim)]
register_family!(Fault::Clock => clock);

async fn operator(
    run: &RunContext,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    action: &fault::OperatorAction,
) {
    super::operator::run(run, planned, resolved, *action).await;
}

#[cfg(madsim)]
async fn clock(
    run: &RunContext,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    fault: &fault::ClockFault,
) {
    mettle_plans::inject::clock::run(run, &run.environment.clock, planned, resolved, fault).await;
}
