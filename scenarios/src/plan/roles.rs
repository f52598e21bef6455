//! The roles of a plan's members. The voters with data come first, then the arbiter, then the read replicas.

use super::Plan;
use crate::fault::Group;

impl Plan {
    /// Returns the number of the arbiter, if there is one.
    pub fn arbiter(&self) -> Option<u32> {
        (self.cluster.arbiter == 1 && self.voters() > 1).then_some(self.voters())
    }

    /// Returns the number of members that vote: all but the read replicas.
    pub fn voters(&self) -> u32 {
        self.members.saturating_sub(self.cluster.replicas as u32).max(1)
    }

    /// Returns whether member `number` is a read replica.
    pub fn is_replica(&self, number: u32) -> bool {
        (self.voters() + 1..=self.members).contains(&number)
    }

    /// Returns whether the member, the proxy or the cache client that `group` names exists in this plan.
    pub fn has_target(&self, group: Group) -> bool {
        match group {
            Group::PROXY => self.traffic.calls.proxy_permille > 0,
            Group::CACHE => self.traffic.cache_clients > 0,
            Group::Member(number) => number <= self.members,
            _ => true,
        }
    }

    /// Returns whether the cluster has an arbiter or a read replica.
    pub fn has_roles(&self) -> bool {
        self.arbiter().is_some() || self.voters() < self.members
    }
}
