//! Lets the faults that both harnesses share act on a run.

use mettle_plans::inject::Run;
use mettle_plans::inject::process::Processes;
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::Plan;
use mettle_scenarios::plan::PlannedFault;
use mettle_world::member::Member;
use mettle_world::stream::{FaultId, Streams};

use crate::context::RunContext;
use crate::context::ledger::{Effect, Span};

impl Run for RunContext {
    type Span = Span;
    #[cfg(madsim)]
    type Net = mettle_world::net::NetHandle;
    #[cfg(not(madsim))]
    type Net = crate::target::real::Links;

    fn plan(&self) -> &Plan {
        self.spec.plan()
    }

    fn streams(&self) -> Streams {
        self.environment.streams
    }

    fn net(&self) -> &Self::Net {
        &self.environment.net
    }

    fn running(&self) -> Vec<Member> {
        self.cluster.running()
    }

    fn now_ns(&self) -> u64 {
        self.environment.now_ns()
    }

    fn sleep_until(&self, at_ns: u64) -> impl Future<Output = ()> {
        RunContext::sleep_until(self, at_ns)
    }

    fn fault_begins(&self, planned: &PlannedFault, resolved: &ResolvedTarget) -> Span {
        RunContext::fault_begins(self, planned, resolved)
    }

    fn fault_ends(&self, planned: &PlannedFault, span: Span) {
        RunContext::fault_ends(self, planned, span);
    }

    fn had_effect(&self, planned: &PlannedFault) {
        self.ledger.effect(planned.id, Effect::Seen);
    }
}

impl Processes for RunContext {
    fn kill(&self, member: Member, id: FaultId) -> bool {
        self.cluster.kill(member, id)
    }

    fn release(&self, member: Member, id: FaultId) {
        self.cluster.release(member, id);
    }

    fn pause(&self, member: Member, id: FaultId) {
        self.cluster.pause(member, id);
    }

    fn resume(&self, member: Member, id: FaultId) {
        self.cluster.resume(member, id);
    }
}
