//! Members on spare machines. They are outside the run's cluster, so their events are recorded but not checked.

use madsim::task::NodeId;
use mettle_platform::hook::{Fact, MemberStatus, RaftEvent, TracedMessage};
use mettle_scenarios::probes;
use mettle_world::member::Member;
use mettle_world::trace::Topic;

use super::Observer;
use crate::status::StatusTracker;

impl Observer {
    pub fn add_spare(&self, node: NodeId, member: Member) {
        let mut state = self.state();
        state.spares.insert(node, (member, None));
        state.spare_standings.starts(member);
    }

    pub fn spare_standings(&self) -> StatusTracker {
        self.state().spare_standings.clone()
    }

    /// Returns the member on a spare machine whose task is being polled, if it is alive and the run is traced.
    fn traced_spare(&self) -> Option<Member> {
        let node = self.0.environment.trace.is_watched().then(madsim::plugin::node)?;
        self.spare_on(node).filter(|it| self.0.environment.is_alive(*it))
    }

    pub(super) fn spare_event(&self, event: &RaftEvent<'_>) {
        if let RaftEvent::Tick(own) | RaftEvent::Hears(own, _) = event
            && let Some(member) = self.traced_spare()
        {
            self.state().spare_standings.name(own.id, member);
        }
    }

    pub(super) fn spare_message(&self, said: &TracedMessage<'_>) {
        if self.0.environment.trace.is_listed()
            && let Some(member) = self.traced_spare()
        {
            let line = self.state().spare_standings.message(member, said);
            self.trace(member, Topic::Raft, format_args!("{line}"));
        }
    }

    pub(super) fn spare_status(&self, status: MemberStatus) {
        let Some(member) = self.traced_spare() else { return };
        let lines =
            self.state().spare_standings.stands(self.0.environment.now_ns(), member, status);
        for line in lines {
            self.trace(member, Topic::Raft, format_args!("{line}"));
        }
    }

    pub fn spare_on(&self, node: NodeId) -> Option<Member> {
        Some(self.state().spares.get(&node)?.0)
    }

    /// Returns when the process on a node last logged why it waits (ns).
    pub fn spare_waited(&self, node: NodeId) -> Option<u64> {
        self.state().spares.get(&node)?.1
    }

    pub(super) fn spare_fact(&self, fact: Fact) {
        if let Fact::Other { what: "waits", .. } = fact
            && let Some((_, waited_ns)) = self.state().spares.get_mut(&madsim::plugin::node())
        {
            *waited_ns = Some(self.0.environment.now_ns());
        }
    }

    pub(super) fn spare_probe(&self, name: &'static str) {
        if let Some(member) = self.spare_on(madsim::plugin::node()) {
            let shown = std::fmt::from_fn(|f| f.write_str(probes::name(name)));
            self.trace(member, Topic::Probe, format_args!("{shown}"));
            *self.state().probes.entry(name).or_default() += 1;
        }
    }
}
