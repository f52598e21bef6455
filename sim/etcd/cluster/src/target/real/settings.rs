//! Settings for a run on real servers. The parent process passes them to the child process as JSON.

use std::path::PathBuf;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

/// The settings of a run on real servers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Real {
    /// The servers.
    pub servers: Servers,
    /// Whether Mettle's additional guarantees are checked, besides etcd's documented ones.
    pub promises: bool,
}

/// Where the servers come from.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Servers {
    /// The harness starts the servers and injects the faults.
    Started {
        /// `mettled` or `etcd`.
        program: PathBuf,
        /// Extra flags for each member.
        flags: Vec<String>,
        /// The directory of the members' data and logs.
        data: PathBuf,
    },
    /// An existing cluster, which other clients may be using.
    Running(Endpoints),
}

/// The connection settings for an existing cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Endpoints {
    /// The client addresses.
    pub addresses: Vec<Address>,
    /// The certificate authority of the servers; the system's if absent.
    pub cacert: Option<PathBuf>,
    /// The client's certificate and key.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// Accepts any server certificate.
    pub skip_verify: bool,
    /// Key prefix under which each run creates its own random sub-prefix.
    pub prefix: String,
    /// The cluster-wide maintenance calls that the user allows.
    pub allowed: Vec<Allowed>,
}

/// A client address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Address {
    /// A host name or an IP address.
    pub host: String,
    /// The port.
    pub port: u16,
    /// Whether the endpoint uses TLS.
    pub is_tls: bool,
}

/// A call that affects the whole cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
pub enum Allowed {
    /// Compact the history of all keys
    Compact,
    /// Defragment a member
    Defragment,
    /// Transfer leadership to another member
    MoveLeader,
}

impl std::fmt::Display for Address {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Address { host, port, is_tls } = self;
        let scheme = if *is_tls { "https" } else { "http" };
        if host.contains(':') {
            write!(f, "{scheme}://[{host}]:{port}")
        } else {
            write!(f, "{scheme}://{host}:{port}")
        }
    }
}

impl Real {
    /// Returns the name of the system for reports.
    pub fn system(&self) -> String {
        match &self.servers {
            Servers::Started { program, .. } => format!("real processes of {}", program.display()),
            Servers::Running(cluster) => {
                let addresses: Vec<String> =
                    cluster.addresses.iter().map(Address::to_string).collect();
                format!("the cluster at {}", addresses.join(","))
            }
        }
    }
}
