//! Tools and data that a test may need. `#[test(needs(…))]` takes these names, or any constant of type [`Need`].

use std::path::PathBuf;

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
    Need { what: "etcd on PATH", is_met: || on_path("etcd").is_some(), is_installed_by_ci: true };

/// etcd's command-line client.
pub const ETCDCTL: Need = Need {
    what: "etcdctl on PATH",
    is_met: || on_path("etcdctl").is_some(),
    is_installed_by_ci: true,
};

/// The `curl` binary.
pub const CURL: Need =
    Need { what: "curl on PATH", is_met: || on_path("curl").is_some(), is_installed_by_ci: true };

/// The Redis server, which runs only in the simulator.
pub const REDIS: Need = Need {
    what: "redis-server on PATH",
    is_met: || on_path("redis-server").is_some(),
    is_installed_by_ci: true,
};

/// The GNU debugger.
pub const GDB: Need =
    Need { what: "gdb on PATH", is_met: || on_path("gdb").is_some(), is_installed_by_ci: true };

/// Returns the path of the binary `name`, if it is on `PATH`.
pub fn on_path(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).map(|dir| dir.join(name)).find(|file| file.is_file())
}
