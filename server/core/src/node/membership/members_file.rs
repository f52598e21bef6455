//! The `members` file: this member's identity, the initial members, and the current members.
//!
//! The flags supply this at the first start and are ignored afterwards. The file also lets a member that has lost its
//! WAL or its store identify itself and find its peers.
//!
//! # Source
//! etcd `server/etcdserver/bootstrap.go`: the `--initial-…` flags are ignored once a WAL exists.

use std::io;

use serde::{Deserialize, Serialize};

use crate::command::MemberRecord;
use crate::identity::Identity;
use crate::mvcc::record;
use crate::node::storage::atomic_file;
use crate::platform::Disk;

pub const FILE: &str = "members";

/// The contents of the `members` file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembersFile {
    /// The initial members; empty if this member joined a running cluster.
    pub founders: Vec<MemberRecord>,
    /// The current members.
    pub members: Vec<MemberRecord>,
    /// The member that owns the file; `None` in files written by earlier releases.
    pub identity: Option<Identity>,
}

impl MembersFile {
    /// Returns the contents for a cluster that still has its initial members.
    pub fn of_founders(identity: Identity, founders: Vec<MemberRecord>) -> MembersFile {
        MembersFile { members: founders.clone(), founders, identity: Some(identity) }
    }

    /// Reads the file. Returns `None` if it is missing or unreadable.
    pub async fn read(disk: &dyn Disk) -> Option<MembersFile> {
        let sealed = atomic_file::read(disk, FILE).await.ok()?;
        record::open(FILE.as_bytes(), &sealed).ok().or_else(|| {
            let (founders, members) = record::open(FILE.as_bytes(), &sealed).ok()?;
            Some(MembersFile { founders, members, identity: None })
        })
    }

    /// Returns whether the other voters form a quorum without this member. If the file was missing, the membership is
    /// taken to be unchanged, with `declared` voters.
    pub fn others_decide(&self, declared: usize) -> bool {
        let voters = self.members.iter().filter(|member| !member.is_learner);
        let is_own = |member: &&MemberRecord| {
            self.identity.is_none_or(|identity| identity.member_id == member.id)
        };
        let own = voters.clone().filter(is_own).count().min(1);
        let (voters, own) =
            if self.members.is_empty() { (declared, 1) } else { (voters.count(), own) };
        voters - own > voters / 2
    }

    /// Replaces the file atomically.
    pub async fn write(&self, disk: &dyn Disk) -> io::Result<()> {
        atomic_file::write(disk, FILE, record::seal(FILE.as_bytes(), self)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kept(voters: u64, learners: u64, own: u64) -> MembersFile {
        let record = |id| MemberRecord {
            id,
            name: String::new(),
            peer_urls: Vec::new(),
            peer_addr: ([127, 0, 0, 1], 2380).into(),
            is_learner: id > voters,
        };
        let members = (1..=voters + learners).map(record).collect();
        let identity = Some(Identity { cluster_id: 1, member_id: own });
        MembersFile { founders: Vec::new(), members, identity }
    }

    #[test]
    fn the_quorum_of_others_depends_on_whether_this_member_votes() {
        assert!(kept(3, 0, 1).others_decide(9));
        assert!(!kept(2, 0, 1).others_decide(9), "a quorum of two voters needs both");
        assert!(kept(1, 1, 2).others_decide(9) && kept(2, 1, 3).others_decide(9));
        assert!(
            MembersFile::default().others_decide(3) && !MembersFile::default().others_decide(2)
        );
        let before = MembersFile { identity: None, ..kept(2, 1, 3) };
        assert!(
            !before.others_decide(9),
            "a member without a stored identity assumes it is a voter"
        );
    }

    #[test]
    fn a_file_in_the_earlier_format_is_readable() {
        let MembersFile { founders, members, .. } = kept(3, 0, 1);
        let sealed = record::seal(FILE.as_bytes(), &(&founders, &members));
        assert!(record::open::<MembersFile>(FILE.as_bytes(), &sealed).is_err());
        let read: (Vec<MemberRecord>, Vec<MemberRecord>) =
            record::open(FILE.as_bytes(), &sealed).unwrap();
        assert_eq!(read, (founders, members));
    }
}
