//! Selects the checks that decide the verdict for a given system. Findings of other checks become notes.

use mettle_checker::{CHECKERS, access, epochs};
use mettle_reports::checks::anomaly;
use mettle_scenarios::checks::{self, Anomaly};

/// History checks that are stricter than etcd's documented guarantees.
const BEYOND_ETCD: [&str; 2] = ["session", "watch.live"];

/// The checks during a run that etcd must pass too.
const EXECUTABLE: [&str; 26] = [
    "alarm.corrupt",
    "alarm.disarm_one",
    "alarm.nospace",
    "database.equal",
    "database.follows_log",
    "database.index",
    "kubernetes.cache",
    "kubernetes.progress",
    "member.added",
    "member.admin_result",
    "member.change_listed",
    "member.change_once",
    "member.invalid_change",
    "member.promoted",
    "member.promotion_ready",
    "member.responses",
    "member.started_quorum",
    "raft.commit_durable",
    "raft.committed_equal",
    "raft.log_matching",
    "raft.one_vote",
    "rpc.expected",
    "rpc.permission",
    "state.digests_equal",
    "stream.cancel",
    "wal.recovery",
];

/// The checks that decide a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// etcd's guarantees and Mettle's additional ones.
    All,
    /// All except the availability checks. Used for other systems in the simulator.
    Safety,
    /// Only the guarantees in etcd's API documentation. Used for real processes of other servers.
    Etcd,
    /// Those guarantees, the WALs, membership and alarms, a faithful restore, and no crash. Used for executables, where the cause of each exit is known.
    Executable,
}

impl Scope {
    pub(crate) fn counts(self, check: &str) -> bool {
        // These checks always count. Otherwise a run in which nothing worked would pass.
        let is_basic = matches!(check, "floor" | "examined" | "converge");
        let is_of_service =
            check.starts_with("service.") || anomaly(check) == Some(Anomaly::Unavailability.name());
        match self {
            _ if is_basic => true,
            Scope::All => true,
            Scope::Safety => !is_of_service,
            Scope::Executable => {
                ["members_stay_up", epochs::DURABLE, epochs::SINGLE].contains(&check)
                    || EXECUTABLE.contains(&checks::id(check))
                    || Scope::Etcd.counts(check)
            }
            Scope::Etcd => {
                ["hashes_agree", access::ALLOWED, access::EXCLUSIVE].contains(&check)
                    || (CHECKERS.contains(&check) && !BEYOND_ETCD.contains(&check))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_check_of_an_executable_exists_and_counts() {
        for id in EXECUTABLE {
            assert!(checks::find(id).is_some(), "{id}");
            assert!(Scope::Executable.counts(&checks::in_verdict(id)), "{id}");
        }
    }

    #[test]
    fn another_system_is_held_only_to_what_it_promises() {
        let counted = |check| [Scope::All, Scope::Safety, Scope::Etcd].map(|it| it.counts(check));
        assert_eq!(counted("linearizability"), [true; 3]);
        assert_eq!(counted("watch.bookmarkable"), [true; 3]);
        assert_eq!(counted("auth.allowed"), [true; 3]);
        assert_eq!(counted("lock.lease_alive"), [true, true, false]);
        assert_eq!(counted("floor"), [true; 3]);
        assert_eq!(counted("observe.one_leader_per_term"), [true, true, false]);
        assert_eq!(counted("members_stay_up"), [true, true, false]);
        assert_eq!(counted("service.pending"), [true, false, false]);
        assert_eq!(counted("observe.a_leader_hears_a_quorum"), [true, false, false]);
    }
}
