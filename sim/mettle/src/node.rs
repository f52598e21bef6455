//! A simulated machine, as the system under test and its clients see it.

use std::fmt;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use mettle_world::host::Host;
use mettle_world::member::Member;

/// Receives what a node reports about itself.
pub(crate) trait Listener: Send + Sync {
    fn set_leader(&self, member: Member, is_leader: bool);
    fn set_applied(&self, member: Member, applied: u64);
}

/// One machine of the cluster. Its host name is `m1`, `m2`, …, and that is also how it is displayed.
#[derive(Clone)]
pub struct Node {
    pub(crate) member: Member,
    pub(crate) members: u32,
    pub(crate) listener: Arc<dyn Listener>,
}

impl Node {
    /// Returns the node's number, counted from 1.
    pub fn id(&self) -> u64 {
        self.member.into()
    }

    /// Returns the address of one of the node's ports.
    pub fn addr(&self, port: u16) -> SocketAddr {
        SocketAddr::new(Host::Member(self.member).ip(), port)
    }

    /// Returns all nodes of the cluster, including this one, by ascending number.
    pub fn cluster(&self) -> Vec<Node> {
        Member::all(self.members).map(|member| Node { member, ..self.clone() }).collect()
    }

    /// Returns the directory on the node's simulated disk. It exists, and is the working directory.
    pub fn data_dir(&self) -> &'static Path {
        Path::new(mettle_libc::DATA_DIR)
    }

    /// Reports whether the node considers itself the leader, so that faults can aim at it. No check comes with this.
    pub fn set_leader(&self, is_leader: bool) {
        self.listener.set_leader(self.member, is_leader);
    }

    /// Reports how far the node has got, such as its applied log index. If any node reports this, then all must reach
    /// the same number after the faults are healed, without the help of further operations.
    pub fn set_applied(&self, applied: u64) {
        self.listener.set_applied(self.member, applied);
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.member.fmt(f)
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Node({self})")
    }
}
