//! Replicated cluster metadata: membership, published member attributes and alarms.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::Members;
use crate::command::{Attributes, Downgrade, Rejoin, RevisionSkip};
use crate::consensus::types::Membership;
use crate::identity::BootId;

/// Cluster metadata. It is stored atomically with the keys, but changing it does not create a revision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cluster {
    /// The last applied Raft configuration; empty until the first membership change.
    pub membership: Membership,
    /// Published attributes by member id. Reserved ids: 0 for the [`Downgrade`], `u64::MAX` for the lineage, and
    /// the one before it for the latest [`RevisionSkip`].
    pub published: BTreeMap<u64, Attributes>,
    /// Members with a NOSPACE alarm.
    pub alarms: BTreeSet<u64>,
    /// Current and removed members.
    pub members: Members,
    /// Members with a CORRUPT alarm.
    pub corrupt: BTreeSet<u64>,
}

impl Cluster {
    /// Returns the downgrade setting.
    pub fn downgrade(&self) -> Downgrade {
        Downgrade::among(&self.published)
    }

    /// Returns the revisions that the latest restore or force has skipped. A discarded history may have used them.
    pub(crate) fn revision_gap(&self) -> std::ops::Range<i64> {
        RevisionSkip::gap_among(&self.published)
    }

    /// Returns the latest published incarnation of each member.
    pub fn lives(&self) -> impl Iterator<Item = (u64, BootId)> {
        self.published.range(1..RevisionSkip::SLOT).map(|(&member, said)| (member, said.life))
    }

    /// Stores a member's attributes, unless the member was removed or they come from a superseded incarnation or boot.
    pub(super) fn publish(&mut self, said: &Attributes) {
        if self.members.removed.contains(&said.member) {
            return;
        }
        let known = self.life(said.member);
        let is_its_disk = [0, said.life.incarnation].contains(&known.incarnation);
        if is_its_disk && known.boot <= said.life.boot {
            self.published.insert(said.member, said.clone());
        }
    }

    /// Records a member's new incarnation, unless the member was removed or has a later one already.
    pub fn rejoin(&mut self, Rejoin { member, life }: Rejoin) {
        let is_member = !self.members.removed.contains(&member);
        if is_member && self.life(member).disks_lost() < life.disks_lost() {
            let said = self.published.entry(member).or_default();
            (said.member, said.life) = (member, life);
        }
    }

    /// Returns the member's published incarnation, or the default if it has none.
    fn life(&self, member: u64) -> BootId {
        self.published.get(&member).map(|said| said.life).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(incarnation: u64, boot: u64) -> Attributes {
        let life = BootId { incarnation, boot };
        Attributes { member: 3, name: "m3".to_owned(), life, ..Attributes::default() }
    }

    #[test]
    fn a_late_proposal_of_a_downgrade_changes_nothing() {
        let mut cluster = Cluster::default();
        let enabled = cluster.downgrade().switched();
        let cancelled = enabled.switched();
        let proposed = [enabled, enabled, cancelled, enabled, cancelled.switched(), cancelled];
        let after = proposed.map(|downgrade| {
            cluster.publish(&downgrade.attributes());
            cluster.downgrade().is_enabled()
        });
        assert_eq!(after, [true, true, false, false, true, true]);
        assert_eq!(cluster.lives().count(), 0, "the downgrade setting must not count as a member");
    }

    #[test]
    fn a_later_incarnation_wins_and_keeps_the_name() {
        let mut cluster = Cluster::default();
        cluster.publish(&said(7, 4));
        let first = 1 << 32 | 1;
        for (life, known) in [((8, 5), (7, 4)), ((8, first), (8, first)), ((9, first), (8, first))]
        {
            let life = BootId { incarnation: life.0, boot: life.1 };
            cluster.rejoin(Rejoin { member: 3, life });
            assert_eq!(cluster.published[&3], said(known.0, known.1), "after {life}");
        }
        for late in [said(7, 9), said(9, first + 1)] {
            cluster.publish(&late);
            assert_eq!(cluster.published[&3], said(8, first), "other incarnations must be ignored");
        }
        cluster.publish(&said(8, first + 1));
        assert_eq!(cluster.published[&3], said(8, first + 1));
    }
}
