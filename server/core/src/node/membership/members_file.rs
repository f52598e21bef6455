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

    /// Replaces the file atomically.
    pub async fn write(&self, disk: &dyn Disk) -> io::Result<()> {
        atomic_file::write(disk, FILE, record::seal(FILE.as_bytes(), self)).await
    }
}

/// Encodes a file again as the releases did that stored no ids in it, so that the simulator can start from one.
pub fn without_ids(sealed: &[u8]) -> Option<Vec<u8>> {
    let MembersFile { founders, members, .. } = record::open(FILE.as_bytes(), sealed).ok()?;
    Some(record::seal(FILE.as_bytes(), &(founders, members)))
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
    fn a_file_in_the_earlier_format_is_readable() {
        let MembersFile { founders, members, .. } = kept(3, 0, 1);
        let sealed = record::seal(FILE.as_bytes(), &(&founders, &members));
        assert!(record::open::<MembersFile>(FILE.as_bytes(), &sealed).is_err());
        let read: (Vec<MemberRecord>, Vec<MemberRecord>) =
            record::open(FILE.as_bytes(), &sealed).unwrap();
        assert_eq!(read, (founders, members));
    }
}
