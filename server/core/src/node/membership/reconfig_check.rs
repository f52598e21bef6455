//! Strict reconfiguration check: a member forwards a membership change only if enough voters have been connected to it
//! for a while.
//!
//! The leader checks the change again, against the voters that respond at that time (`changes`).
//!
//! # Source
//! etcd 3.5.30 `etcdserver/server.go`: `mayAddMember`, `mayRemoveMember`. etcd does not check connections for
//! promotions.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::command::{MemberChange, MemberChangeKind, Rejected};
use crate::consensus::types::NodeId;
use crate::node::handle::Shared;
use crate::probe;

/// How long each voter has been connected; `None` if it is disconnected.
type Voters = BTreeMap<NodeId, Option<Duration>>;

impl Shared {
    /// Rejects the membership changes that etcd rejects before proposing them.
    pub(crate) fn check_connections(&self, change: &MemberChange) -> Result<(), Rejected> {
        // An arbiter that leads takes no proposals while it tries to hand over, so the request would time out.
        if matches!(change.kind, MemberChangeKind::Remove(_)) && self.copies() == Some(0) {
            tracing::warn!(
                "member removal rejected: no reachable data voter has every committed write"
            );
            return Err(Rejected::Unhealthy);
        }
        if !change.is_strict {
            return Ok(());
        }
        self.store().cluster().check_begun(change)?;
        let now = self.platform.clock.now();
        let connected = |id: NodeId| {
            if id == self.identity.member_id {
                return Some(Duration::MAX);
            }
            self.traffic.connected_since(id).map(|since| now.saturating_duration_since(since))
        };
        let members = self.known_members().unwrap_or_default();
        let voters = members.iter().filter(|member| !member.is_learner);
        let voters: Voters = voters.map(|member| (member.id, connected(member.id))).collect();
        let needed = self.config.limits.healthy_after;
        if is_safe(&change.kind, &voters, needed) {
            return Ok(());
        }
        probe!("membership change refused, too few peers connected");
        let missing = voters.iter().filter(|(_, connected)| **connected < Some(needed));
        let missing: Vec<String> = missing.map(|(id, _)| format!("{id:x}")).collect();
        tracing::warn!(
            missing = missing.join(" "),
            ?needed,
            "membership change rejected: the listed voters have not been connected for long enough; retry later"
        );
        Err(Rejected::Unhealthy)
    }
}

/// Returns whether the voters that have been connected for at least `needed` form a quorum after the change.
fn is_safe(kind: &MemberChangeKind, voters: &Voters, needed: Duration) -> bool {
    let steady = voters.values().filter(|connected| **connected >= Some(needed)).count();
    match kind {
        MemberChangeKind::Add(_) => has_quorum_after_add(voters.len(), steady),
        MemberChangeKind::Remove(id) => match voters.get(id) {
            Some(Some(_)) => steady > 1 + (voters.len() - 1) / 2,
            // Removing a disconnected voter or a non-voter cannot break the quorum.
            Some(None) | None => true,
        },
        MemberChangeKind::Promote(_)
        | MemberChangeKind::Update { .. }
        | MemberChangeKind::Alone(_) => true,
    }
}

/// Returns whether `answering` live voters still form a quorum after adding a voter that may be down. This also applies
/// to adding a learner, which is expected to be promoted. A single-member cluster may always grow.
///
/// # Source
/// etcd 3.5.30 `etcdserver/util.go`, `isConnectedToQuorumAfterAddingNewMemberSince`.
pub(crate) fn has_quorum_after_add(voters: usize, answering: usize) -> bool {
    voters == 1 || answering > usize::midpoint(voters, 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::MemberRecord;

    /// Returns whether a member may be added and whether the last may be removed, given each voter's connected seconds.
    fn allowed_changes(connected: &[Option<u64>]) -> [bool; 2] {
        let voters: Voters =
            (1..).zip(connected.iter().map(|time| time.map(Duration::from_secs))).collect();
        let added = MemberRecord {
            id: 9,
            name: String::new(),
            peer_urls: vec![],
            peer_addr: ([127, 0, 0, 1], 1).into(),
            is_learner: true,
        };
        let last = connected.len() as u64;
        [MemberChangeKind::Add(added), MemberChangeKind::Remove(last)]
            .map(|kind| is_safe(&kind, &voters, Duration::from_secs(5)))
    }

    #[test]
    fn a_change_needs_a_quorum_that_has_been_connected_for_a_while() {
        let (own, steady, fresh, down) = (Some(u64::MAX), Some(5), Some(4), None);
        assert_eq!(allowed_changes(&[own, steady, steady]), [true, true]);
        assert_eq!(
            allowed_changes(&[own, fresh, fresh]),
            [false, false],
            "the cluster has just started"
        );
        assert_eq!(allowed_changes(&[own, fresh, steady]), [false, false]);
        assert_eq!(
            allowed_changes(&[own, steady, down]),
            [false, true],
            "a voter that is down is removable"
        );
        assert_eq!(allowed_changes(&[own]), [true, false], "the only voter is not removable");
        assert_eq!(allowed_changes(&[own, steady, steady, steady, down]), [true, true]);
        assert_eq!(allowed_changes(&[own, steady, steady, fresh, down]), [false, true]);
    }
}
