//! Keeps clients away from the members outside the epoch, as an operator would take those out of a load balancer.
//!
//! To a workload such a member is down, so every response that it gets can be checked.

use mettle_world::host::{ClientNumber, Host};
use mettle_world::member::Member;
use mettle_world::net::{LinkFault, Reset};
use mettle_world::stream::FaultId;

use super::RunContext;

/// The only client that reaches those members. It writes and reads the markers.
pub(crate) const INSPECTOR: ClientNumber = ClientNumber::auxiliary(90);

/// Returns the reserved fault id of the rules for a member.
fn rules_of(member: Member) -> FaultId {
    FaultId(u32::MAX - 64 - u32::from(member))
}

impl RunContext {
    /// Closes the clients' connections to a member and refuses new ones, or accepts them again.
    pub(crate) fn block_clients(&self, member: Member, is_blocked: bool) {
        let net = &self.environment.net;
        net.heal(rules_of(member));
        for client in net.clients().into_iter().filter(|_| is_blocked) {
            self.block(client, member);
        }
        self.recorder.set_outside(member, is_blocked);
    }

    /// Applies the current rules to a client that has just started.
    pub(super) fn block_outsiders(&self, client: ClientNumber) {
        for member in self.model().outsiders() {
            self.block(Host::Client(client), member);
        }
    }

    fn block(&self, client: Host, member: Member) {
        let (net, id, to) = (&self.environment.net, rules_of(member), Host::Member(member));
        if client != Host::Client(INSPECTOR) {
            net.inject(id, client, to, LinkFault::RefuseConnect);
            net.reset(id, client, to, Reset::Both);
        }
    }
}
