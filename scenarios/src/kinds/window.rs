//! The server's windows, and the requests that conflict with each.

use crate::kinds::{Declaration, Family, FaultImpact, Need, Parameter, Requirement};

/// The start of the probe of every window.
pub const PROBE_PREFIX: &str = "window ";

/// The window between the check of a membership change and its proposal. The operator holds it, not `hold_window`.
pub const MEMBERSHIP_PROBE: &str = "window after membership check";

/// The interval at which the leader looks for expired leases (ns).
pub const LEASE_SCAN_NS: u64 = 500_000_000;

/// A place where the server acts on what it read before a wait, or gives up on a call that may yet succeed.
#[derive(Debug, PartialEq, Eq)]
pub struct Window {
    /// The value of the key `window`.
    pub name: &'static str,
    /// The probe at which it is held.
    pub probe: &'static str,
    /// What the server has just done.
    pub about: &'static str,
    /// The values of the key `conflict` whose requests reach it.
    pub conflicts: &'static [&'static str],
}

impl Window {
    /// Returns whether the server gives up on a call here, instead of going on.
    pub fn times_out(&self) -> bool {
        self.name.starts_with("during_")
    }
}

/// The conflicts of the windows around every job of a storage thread.
pub const STORAGE_CONFLICTS: [&str; 3] = ["compaction", "cancellation", "snapshot"];

macro_rules! windows {
    ($($name:literal, $probe:literal, $conflicts:expr, $about:literal;)*) => {
        /// All windows.
        pub const WINDOWS: &[Window] =
            &[$(Window { name: $name, probe: $probe, about: $about, conflicts: &$conflicts }),*];
        /// The key `window`.
        pub const WINDOW: Parameter = Parameter::choice("window", &[$($name),*]);
    };
}

windows! {
    "after_read_index", "window after read index", ["keys", "policy", "lock"],
        "A quorum has confirmed a read, a renewal or a permission.";
    "after_authorization", "window after authorization", ["keys", "policy"],
        "The member's policy has allowed a request.";
    "after_password_check", "window after password check", ["policy"],
        "A password has matched the stored hash.";
    "after_store_read", "window after store read", ["keys", "lock"],
        "A reader thread has read a range's size, a lease's keys, or the queue of a lock.";
    "after_lease_lookup", "window after lease lookup", ["keys"],
        "The leader has reported or renewed a lease's TTL.";
    "before_proposal", "window before proposal", ["keys", "policy"],
        "The member has decided to propose a write, a compaction or a membership change.";
    "during_proposal", "window during proposal", ["keys", "policy", "lock", "proxy"],
        "A proposal is on its way to the log.";
    "after_proposal", "window after proposal", ["keys", "lock"],
        "A proposal was applied, and its caller has the result.";
    "before_lease_change", "window before lease change", ["expiry"],
        "The leader has decided to expire or to checkpoint a lease.";
    "during_lease_change", "window during lease change", ["expiry"],
        "The leader's expiry or checkpoint of a lease is on its way to the log.";
    "after_proxy_check", "window after proxy check", ["proxy"],
        "A member has allowed a read from the proxy's cache.";
    "before_read_job", "window before read job", STORAGE_CONFLICTS,
        "Any task is about to hand a read to a storage thread.";
    "after_read_job", "window after read job", STORAGE_CONFLICTS,
        "A storage thread has finished a read.";
    "before_write_job", "window before write job", STORAGE_CONFLICTS,
        "Any task is about to hand other work to a storage thread: to apply, flush, compact or install.";
    "after_write_job", "window after write job", STORAGE_CONFLICTS,
        "A storage thread has finished such work.";
}

/// The key `conflict`.
pub const CONFLICT: Parameter = Parameter::choice(
    "conflict",
    &["keys", "expiry", "policy", "lock", "proxy", "compaction", "cancellation", "snapshot"],
);

/// `hold_window`.
pub static HOLD_WINDOW: Declaration = Declaration {
    name: "hold_window",
    family: Family::Client,
    about: "Sends requests into a [`window`](#windows) of the server, and holds them there until a conflicting request \
            has completed. `conflict` is `keys` (a write, or a lease's revocation), `expiry` (a renewal), `policy` (a \
            revocation of access), `lock` (the end of a turn), `proxy` (`policy` through the proxy), `compaction` (of the \
            history that is being read), `cancellation` (the clients give up) or `snapshot` (the member installs one, \
            which other faults must bring about).",
    effect: "a task was in the window during the conflicting request",
    parameters: &[WINDOW, CONFLICT],
    duration_ns: Some(1_000_000_000..=3_000_000_000),
    // The lessor and the log writers serve all members.
    impact: FaultImpact::Everybody,
    concurrent_calls: 24,
    needs: &[Need::OneHistory],
    requires: Requirement::BUILT_IN_SERVER,
    only_simulated: Some("a real process cannot be changed from within"),
    ..Declaration::DEFAULTS
};
