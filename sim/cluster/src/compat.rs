//! The released functions that take a [`PlannedFault`]. Each converts it to a [`PlannedAction`].

use std::collections::BTreeMap;

use mettle_plans::target::ResolvedTarget;
use mettle_reports::verdict::FaultCount;
use mettle_scenarios::plan::PlannedFault;
use mettle_spec::PlannedAction;
use mettle_world::disk::DiskHandle;
use mettle_world::member::Member;
use mettle_world::net::NetEffect;
use mettle_world::stream::FaultId;

use crate::client::recorder::Recorder;
use crate::context::ledger::{FaultLedger, Span};
use crate::context::{RunContext, fault_counters};

impl RunContext {
    /// Records that a fault starts, and fires the triggers that wait for it.
    pub fn fault_begins(&self, planned: &PlannedFault, resolved: &ResolvedTarget) -> Span {
        self.action_begins(&planned.into(), resolved)
    }

    /// Records that a fault is healed, and fires the triggers that wait for that.
    pub fn fault_ends(&self, planned: &PlannedFault, span: Span) {
        self.action_ends(&planned.into(), span);
    }
}

impl FaultLedger {
    /// Records that a fault fires, and opens its exemptions.
    pub fn fired(&self, planned: &PlannedFault, resolved: &ResolvedTarget, now_ns: u64) -> Span {
        self.begin(&planned.into(), resolved, None, now_ns)
    }

    /// Returns the counters of each planned fault. `started` returns whether a member has read its disk since a time.
    pub fn counts(
        &self,
        faults: &[PlannedFault],
        history: &Recorder,
        disks: &DiskHandle,
        started: &dyn Fn(Member, u64) -> bool,
    ) -> Vec<FaultCount> {
        self.action_counts(&actions(faults), history, disks, started)
    }
}

/// Returns the non-zero counters, keyed by the kind of fault and the counter's name.
pub fn consequences(
    faults: &[PlannedFault],
    net: &dyn Fn(FaultId) -> NetEffect,
    disks: &DiskHandle,
) -> BTreeMap<String, u64> {
    fault_counters::of(&actions(faults), net, disks)
}

/// Returns an error with the reason if a fault cannot be injected into real processes.
pub fn can_do(planned: &PlannedFault) -> Result<(), &'static str> {
    crate::target::real::can_inject(&planned.into())
}

fn actions(faults: &[PlannedFault]) -> Vec<PlannedAction> {
    faults.iter().map(PlannedAction::from).collect()
}
