//! The roles of a plan's members. An arbiter or the read replicas are the members with the highest numbers.

use super::Plan;

impl Plan {
    /// Returns the number of the arbiter, if there is one.
    pub fn arbiter(&self) -> Option<u32> {
        (self.cluster.arbiter == 1 && self.members > 1).then_some(self.members)
    }

    /// Returns the number of members that serve clients: all but the arbiter.
    pub fn serving_members(&self) -> u32 {
        self.members - u32::from(self.arbiter().is_some())
    }

    /// Returns the number of members that vote: all but the read replicas.
    pub fn voters(&self) -> u32 {
        let replicas = if self.arbiter().is_some() { 0 } else { self.cluster.replicas as u32 };
        self.members.saturating_sub(replicas).max(1)
    }

    /// Returns whether member `number` is a read replica.
    pub fn is_replica(&self, number: u32) -> bool {
        (self.voters() + 1..=self.members).contains(&number)
    }

    /// Returns whether the cluster has an arbiter or a read replica.
    pub fn has_roles(&self) -> bool {
        self.arbiter().is_some() || self.voters() < self.members
    }
}
