//! Tools and data that a test may need. `#[test(needs(…))]` takes these names, or any constant of type [`Need`].

pub use which::which;

/// Something outside the repository that a test cannot run without.
#[derive(Clone, Copy, Debug)]
pub struct Need {
    /// A description for the skip message, which reads "needs {what}".
    pub what: &'static str,
    /// Returns whether the tool or data is present.
    pub is_met: fn() -> bool,
    /// Whether `.ci/run` installs it. If so, its absence fails the test when `CI=true`.
    pub is_installed_by_ci: bool,
}

/// The etcd server.
pub const ETCD: Need =
    Need { what: "etcd on PATH", is_met: || which("etcd").is_ok(), is_installed_by_ci: true };

/// etcd's command-line client.
pub const ETCDCTL: Need =
    Need { what: "etcdctl on PATH", is_met: || which("etcdctl").is_ok(), is_installed_by_ci: true };

/// The `curl` binary.
pub const CURL: Need =
    Need { what: "curl on PATH", is_met: || which("curl").is_ok(), is_installed_by_ci: true };

/// The Redis server, which runs only in the simulator.
pub const REDIS: Need = Need {
    what: "redis-server on PATH",
    is_met: || which("redis-server").is_ok(),
    is_installed_by_ci: true,
};

/// The GNU debugger.
pub const GDB: Need =
    Need { what: "gdb on PATH", is_met: || which("gdb").is_ok(), is_installed_by_ci: true };
