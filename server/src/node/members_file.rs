//! What a member keeps of its cluster, in a file of its own: who it is, with whom it began, and who belongs to it now.
//!
//! The flags say all that at the first start, and count no more after it. And a member that has lost its log or its
//! state knows itself and finds the others by this file.
//!
//! # Source
//! etcd `server/etcdserver/bootstrap.go`: the flags `--initial-…` are passed over where there is a log.

use std::io;

use serde::{Deserialize, Serialize};

use super::whole_file;
use crate::command::MemberRecord;
use crate::identity::Identity;
use crate::mvcc::record;
use crate::platform::Disk;

pub(crate) const FILE: &str = "members";

/// See the head of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Kept {
    /// With whom the cluster was declared; nobody for a member that joined a running one.
    pub(crate) founders: Vec<MemberRecord>,
    /// Who belongs to it.
    pub(crate) members: Vec<MemberRecord>,
    /// Whose file it is; files of before 2026-12-22 do not say it.
    pub(crate) identity: Option<Identity>,
}

impl Kept {
    /// Of a cluster in which nobody came or went yet.
    pub(crate) fn of_founders(identity: Identity, founders: Vec<MemberRecord>) -> Kept {
        Kept { members: founders.clone(), founders, identity: Some(identity) }
    }

    /// What was written last; none when the file is missing, or cannot be read.
    pub(crate) async fn read(disk: &dyn Disk) -> Option<Kept> {
        let sealed = whole_file::read(disk, FILE).await.ok()?;
        record::open(FILE.as_bytes(), &sealed).ok().or_else(|| {
            let (founders, members) = record::open(FILE.as_bytes(), &sealed).ok()?;
            Some(Kept { founders, members, identity: None })
        })
    }

    /// Whether the other members are a quorum without this one. Nobody came or went where the file is missing: then
    /// there are as many voters as were `declared`.
    pub(crate) fn others_decide(&self, declared: usize) -> bool {
        let voters = self.members.iter().filter(|member| !member.is_learner);
        let is_own = |member: &&MemberRecord| {
            self.identity.is_none_or(|identity| identity.member_id == member.id)
        };
        let own = voters.clone().filter(is_own).count().min(1);
        let (voters, own) =
            if self.members.is_empty() { (declared, 1) } else { (voters.count(), own) };
        voters - own > voters / 2
    }

    /// Writes it, whole or not at all.
    pub(crate) async fn write(&self, disk: &dyn Disk) -> io::Result<()> {
        whole_file::write(disk, FILE, record::seal(FILE.as_bytes(), self)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kept(voters: u64, learners: u64, own: u64) -> Kept {
        let record = |id| MemberRecord {
            id,
            name: String::new(),
            peer_urls: Vec::new(),
            peer_addr: ([127, 0, 0, 1], 2380).into(),
            is_learner: id > voters,
        };
        let members = (1..=voters + learners).map(record).collect();
        let identity = Some(Identity { cluster_id: 1, member_id: own });
        Kept { founders: Vec::new(), members, identity }
    }

    #[test]
    fn a_learner_needs_all_voters_less_than_a_voter_does() {
        assert!(kept(3, 0, 1).others_decide(9));
        assert!(!kept(2, 0, 1).others_decide(9), "two cannot commit without one of them");
        assert!(kept(1, 1, 2).others_decide(9) && kept(2, 1, 3).others_decide(9));
        assert!(Kept::default().others_decide(3) && !Kept::default().others_decide(2));
        let before = Kept { identity: None, ..kept(2, 1, 3) };
        assert!(!before.others_decide(9), "who does not know itself takes itself for a voter");
    }

    #[test]
    fn a_file_of_before_is_read() {
        let Kept { founders, members, .. } = kept(3, 0, 1);
        let sealed = record::seal(FILE.as_bytes(), &(&founders, &members));
        assert!(record::open::<Kept>(FILE.as_bytes(), &sealed).is_err());
        let read: (Vec<MemberRecord>, Vec<MemberRecord>) =
            record::open(FILE.as_bytes(), &sealed).unwrap();
        assert_eq!(read, (founders, members));
    }
}
