//! Members on spare machines. They are outside the run's cluster, so only their probes and waits are recorded.

use madsim::task::NodeId;
use mettle_platform::hook::Fact;
use mettle_world::member::Member;

use super::Observer;

impl Observer {
    pub fn add_spare(&self, node: NodeId, member: Member) {
        self.state().spares.insert(node, (member, None));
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
        if self.spare_on(madsim::plugin::node()).is_some() {
            *self.state().probes.entry(name).or_default() += 1;
        }
    }
}
