//! A simulated machine, as the system under test and its clients see it.

use std::fmt;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use mettle_world::host::Host;
use mettle_world::member::Member;
use serde::Serialize;

/// The interval at which a node that waits for a stop looks for one.
const STOP_POLL: Duration = Duration::from_millis(50);

/// The run, as a node uses it.
pub(crate) trait Harness: Send + Sync {
    fn role(&self, member: Member) -> &'static str;
    fn joins_later(&self, member: Member) -> bool;
    fn has_joined(&self, member: Member) -> bool;
    fn is_stopping(&self, member: Member) -> bool;
    fn last_restart(&self, member: Member) -> Option<&'static str>;
    fn publish(&self, member: Member, key: &'static str, json: String);
    /// Ends the test without a verdict, because it uses the API wrongly.
    fn misuse(&self, problem: String) -> !;
    fn set_leader(&self, member: Member, is_leader: bool);
    fn set_applied(&self, member: Member, applied: u64);
}

/// One machine of the cluster. Its host name is `m1`, `m2`, …, and that is also how it is displayed.
#[derive(Clone)]
pub struct Node {
    pub(crate) member: Member,
    pub(crate) members: u32,
    pub(crate) harness: Arc<dyn Harness>,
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

    /// Returns all nodes of the cluster, by ascending number. They include this one, and those that join later.
    pub fn cluster(&self) -> Vec<Node> {
        Member::all(self.members).map(|member| Node { member, ..self.clone() }).collect()
    }

    /// Returns the name of the node's [`Role`](crate::Role), or `node` in a test without roles.
    pub fn role(&self) -> &'static str {
        self.harness.role(self.member)
    }

    /// Returns those nodes of the cluster that have a role. An unknown name ends the test with an error.
    pub fn with_role(&self, name: &str) -> Vec<Node> {
        let (nodes, others): (Vec<_>, Vec<_>) =
            self.cluster().into_iter().partition(|it| it.role() == name);
        if nodes.is_empty() {
            let mut roles: Vec<_> = others.iter().map(Node::role).collect();
            roles.dedup();
            self.harness
                .misuse(format!("unknown role `{name}`; the roles are: {}", roles.join(", ")));
        }
        nodes
    }

    /// Returns whether the node is not among the initial ones. This never changes.
    pub fn joins_later(&self) -> bool {
        self.harness.joins_later(self.member)
    }

    /// Returns false until a node that joins later has first started.
    pub fn has_joined(&self) -> bool {
        self.harness.has_joined(self.member)
    }

    /// Returns the name of the latest [restart](crate::Action::restart) that has affected the node.
    pub fn last_restart(&self) -> Option<&'static str> {
        self.harness.last_restart(self.member)
    }

    /// Returns the directory on the node's simulated disk. It exists, and is the working directory.
    pub fn data_dir(&self) -> &'static Path {
        Path::new(mettle_libc::DATA_DIR)
    }

    /// Reports whether the node considers itself the leader, so that faults can aim at it. No check comes with this.
    pub fn set_leader(&self, is_leader: bool) {
        self.harness.set_leader(self.member, is_leader);
    }

    /// Reports how far the node has got, such as its applied log index. If any node reports this, then all must reach
    /// the same number after the faults are healed, without the help of further operations. A role in which no
    /// node reports it is exempt.
    pub fn set_applied(&self, applied: u64) {
        self.harness.set_applied(self.member, applied);
    }

    /// Shows a part of the node's state to [invariants](crate::Sim::invariant) and scripts, until it publishes `key`
    /// again or its process ends. The state must serialize as JSON.
    pub fn publish(&self, key: &'static str, state: impl Serialize) {
        match serde_json::to_string(&state) {
            Ok(json) => self.harness.publish(self.member, key, json),
            Err(error) => {
                self.harness.misuse(format!("{self} cannot publish {key:?} as JSON: {error}"))
            }
        }
    }

    /// Returns whether a `stop` fault asks the process to end. Its main function should then return `Ok`.
    ///
    /// A process that has called this gets no SIGTERM.
    pub fn is_stopping(&self) -> bool {
        self.harness.is_stopping(self.member)
    }

    /// Waits until [`Node::is_stopping`], on a tokio runtime. Use it in place of the system's shutdown signal.
    pub fn stopping(&self) -> impl Future<Output = ()> + Send + use<> {
        let node = self.clone();
        async move {
            while !node.is_stopping() {
                tokio::time::sleep(STOP_POLL).await;
            }
        }
    }

    /// Blocks until [`Node::is_stopping`].
    pub fn wait_for_stop(&self) {
        while !self.is_stopping() {
            std::thread::sleep(STOP_POLL);
        }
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
