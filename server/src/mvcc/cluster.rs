//! The cluster as the log describes it: its membership, and the attributes its members published.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::Members;
use crate::command::{Attributes, Downgrade, Lineage, Rejoin};
use crate::consensus::types::Membership;
use crate::identity::Life;

/// Kept beside the keys, in the same transactions; no revision speaks of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cluster {
    /// The membership last applied; empty while it never changed.
    pub membership: Membership,
    /// What members published, by id. The id 0 holds the [`Downgrade`], and the highest id the [`Lineage`].
    pub published: BTreeMap<u64, Attributes>,
    /// Members that have no space.
    pub alarms: BTreeSet<u64>,
    /// Who belongs to the cluster.
    pub members: Members,
    /// Members that are said to have a damaged state.
    pub corrupt: BTreeSet<u64>,
}

impl Cluster {
    /// Whether the members write what the earlier program reads.
    pub fn downgrade(&self) -> Downgrade {
        Downgrade::among(&self.published)
    }

    /// The life that each member published last.
    pub fn lives(&self) -> impl Iterator<Item = (u64, Life)> {
        self.published.range(1..Lineage::SLOT).map(|(&member, said)| (member, said.life))
    }

    /// Notes what a member says of itself, unless it has begun another life since.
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

    /// Notes that a member begins another life, unless it has begun a later one.
    pub(super) fn rejoin(&mut self, Rejoin { member, life }: Rejoin) {
        let is_member = !self.members.removed.contains(&member);
        if is_member && self.life(member).disks_lost() < life.disks_lost() {
            let said = self.published.entry(member).or_default();
            (said.member, said.life) = (member, life);
        }
    }

    /// The life of a member that is known.
    fn life(&self, member: u64) -> Life {
        self.published.get(&member).map(|said| said.life).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(incarnation: u64, boot: u64) -> Attributes {
        let life = Life { incarnation, boot };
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
        assert_eq!(cluster.lives().count(), 0, "the setting is no member");
    }

    #[test]
    fn a_later_life_counts_and_keeps_the_name() {
        let mut cluster = Cluster::default();
        cluster.publish(&said(7, 4));
        let first = 1 << 32 | 1;
        for (life, known) in [((8, 5), (7, 4)), ((8, first), (8, first)), ((9, first), (8, first))]
        {
            let life = Life { incarnation: life.0, boot: life.1 };
            cluster.rejoin(Rejoin { member: 3, life });
            assert_eq!(cluster.published[&3], said(known.0, known.1), "after {life}");
        }
        for late in [said(7, 9), said(9, first + 1)] {
            cluster.publish(&late);
            assert_eq!(cluster.published[&3], said(8, first), "another disk speaks");
        }
        cluster.publish(&said(8, first + 1));
        assert_eq!(cluster.published[&3], said(8, first + 1));
    }
}
