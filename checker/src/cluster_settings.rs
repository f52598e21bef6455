//! The settings of the cluster under test that determine which responses are legal.

/// The limits and features of the cluster under test, and how complete the history is. The default request
/// limits match etcd's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterSettings {
    /// The maximum number of operations in a transaction (`--max-txn-ops`).
    pub max_txn_ops: usize,
    /// The maximum size of a write request, in bytes (`--max-request-bytes`).
    pub max_request_bytes: u64,
    /// Whether auth may be enabled, which makes auth errors legal.
    pub auth: bool,
    /// Whether the store may exceed its quota, which makes "database space exceeded" errors legal.
    pub quota: bool,
    /// Whether a member may have detected corruption, which makes "corrupt cluster" errors legal.
    pub corrupt: bool,
    /// Whether members may be replaced, so that one address serves under a new member id.
    pub replaced: bool,
    /// Whether every lease grant is recorded, so that a lease without a recorded grant cannot exist.
    pub every_grant: bool,
    /// Whether a restarted member catches up before it serves, so that its revision never decreases. etcd's may.
    pub catches_up_first: bool,
    /// The election timeout in ms (`--election-timeout`). A new leader extends every lease by this much.
    pub election_timeout_ms: u64,
}

impl Default for ClusterSettings {
    fn default() -> Self {
        ClusterSettings {
            max_txn_ops: 128,
            max_request_bytes: 1_572_864,
            auth: false,
            quota: false,
            corrupt: false,
            replaced: false,
            every_grant: false,
            catches_up_first: false,
            // The largest election timeout that etcd accepts.
            election_timeout_ms: 50_000,
        }
    }
}
