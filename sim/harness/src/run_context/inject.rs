//! Lets the faults of [`mettle_plans::inject`] act on a run through its public context.

use mettle_cluster::context::ledger::Span;
use mettle_observe::wait::RunEvent;
use mettle_plans::inject::Run;
use mettle_plans::inject::process::Processes;
use mettle_plans::inject::start::Events;
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::fault::Trigger;
use mettle_scenarios::plan::{Plan, PlannedFault};
use mettle_world::member::Member;
use mettle_world::stream::{FaultId, Streams};

use super::RunContext;

impl Run for RunContext {
    type Span = Span;
    #[cfg(madsim)]
    type Net = mettle_world::net::NetHandle;
    #[cfg(not(madsim))]
    type Net = mettle_cluster::target::real::Links;

    fn plan(&self) -> &Plan {
        &self.plan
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
        self.inner().had_effect(planned);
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

impl Events for RunContext {
    fn began(&self, id: u32, until_ns: u64) -> impl Future<Output = Option<()>> {
        self.inner().event(RunEvent::Began(id), until_ns)
    }

    fn ended(&self, id: u32, until_ns: u64) -> impl Future<Output = Option<()>> {
        self.inner().event(RunEvent::Ended(id), until_ns)
    }

    fn triggered(
        &self,
        id: u32,
        trigger: Trigger,
        skip: u64,
        until_ns: u64,
    ) -> impl Future<Output = Option<()>> {
        self.inner().trigger(id, trigger, skip, until_ns)
    }

    fn elected(&self, until_ns: u64) -> impl Future<Output = Option<()>> {
        self.inner().event(RunEvent::Trigger(Trigger::LeaderElected), until_ns)
    }

    fn has_leader(&self) -> bool {
        self.inner().has_leader()
    }

    fn raised_by(&self, id: u32) -> Option<Member> {
        self.inner().raised_by(id)
    }

    fn affected_by(&self, id: u32) -> Vec<Member> {
        self.inner().affected_by(id)
    }
}
