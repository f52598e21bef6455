//! The triggers at which a swarm aims its faults, and what each needs: a setting, and a fault that brings it about.

use super::Setup;
use crate::fault::executable::KERNEL_PROBES;
use crate::fault::{Group, MemberState, Trigger};

/// A fault that makes some triggers occur. Times are in election timeouts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cause {
    /// Any of these kinds will do.
    pub(super) kinds: &'static [&'static str],
    pub(super) target: Group,
    /// The longest duration, if the kind has one. The shortest is half as long.
    pub(super) lasts: u64,
    /// The time until the cluster is well again, even if another fault hits it at the trigger.
    pub(super) round: u64,
    pub(super) voters: u32,
}

const RESTART: Cause = Cause {
    kinds: &["kill", "kill", "power_loss"],
    target: Group::Leader,
    lasts: 1,
    round: 4,
    voters: 1,
};
const ELECTION: Cause = Cause { lasts: 3, round: 5, voters: 2, ..RESTART };
const DIVERGENCE: Cause =
    Cause { kinds: &["partition", "isolate"], lasts: 5, round: 6, voters: 3, ..RESTART };
const TRANSFER: Cause = Cause { kinds: &["move_leader"], round: 3, voters: 2, ..RESTART };
const COMPACTION: Cause = Cause { kinds: &["compact"], target: Group::Any, round: 2, ..RESTART };
const DEFRAGMENTATION: Cause = Cause { kinds: &["defragment"], ..COMPACTION };
const REPAIR: Cause =
    Cause { kinds: &["wipe"], target: Group::Follower, round: 6, voters: 3, ..RESTART };
/// A new member needs a snapshot at once. For an absent one, the leader keeps its log for most of a short run.
const REPLACEMENT: Cause = Cause { kinds: &["replace_member", "retire_member"], ..REPAIR };

/// What a trigger needs.
#[derive(Clone, Copy)]
pub(super) struct Needs {
    /// `None` if the traffic alone makes the trigger occur.
    pub(super) cause: Option<Cause>,
    pub(super) is_set_up: fn(Setup<'_>) -> bool,
    /// The occurrences to count on.
    pub(super) occurrences: u64,
}

const TRAFFIC: Needs = Needs { cause: None, is_set_up: |_| true, occurrences: u64::MAX };

const fn after(cause: Cause) -> Needs {
    Needs { cause: Some(cause), occurrences: 1, ..TRAFFIC }
}

const fn traffic_if(is_set_up: fn(Setup<'_>) -> bool) -> Needs {
    Needs { is_set_up, occurrences: 1, ..TRAFFIC }
}

fn rolls(setup: Setup<'_>) -> bool {
    setup.limits.wal_segment_bytes <= 64 << 10
}

macro_rules! probes {
    ($($probe:literal => $needs:expr,)*) => {
        /// Probes inside multi-step operations that many runs reach.
        ///
        /// A crash between two steps tests whether the first is safe without the second. A scenario may name any probe,
        /// but most are rarely reached, and a fault that waits for one of those is wasted.
        pub const CRASH_PROBES: &[&str] = &[$($probe),*];
        const PROBE_NEEDS: &[Needs] = &[$($needs),*];
    };
}

probes! {
    "compaction applied" => after(COMPACTION),
    "compaction takes another step" =>
        Needs { is_set_up: |it| it.limits.compaction_step < 100, ..after(COMPACTION) },
    "consensus append rejected" => after(DIVERGENCE),
    "consensus conflicting entries cut" => after(DIVERGENCE),
    "consensus follower needs a snapshot" => after(REPLACEMENT),
    "consensus leadership handed over" => after(TRANSFER),
    "consensus membership changed" => Needs { occurrences: 3, ..after(REPLACEMENT) },
    "consensus read held until the term's first commit" => after(ELECTION),
    "consensus vote given" => after(ELECTION),
    "lease expired" => traffic_if(|it| it.traffic.weights.lease > 0),
    "log truncated" => traffic_if(|_| true),
    "member added" => after(REPLACEMENT),
    "member removed" => after(REPLACEMENT),
    "member rejoined with a new incarnation" => after(REPAIR),
    "member installs a peer's state" => after(REPAIR),
    "proposal resubmitted" => after(ELECTION),
    "snapshot in place" => after(REPLACEMENT),
    "snapshot sent" => after(REPLACEMENT),
    "snapshot takes another chunk" =>
        Needs { is_set_up: |it| it.limits.chunk_bytes < 64 << 10, ..after(REPLACEMENT) },
    "snapshot written, not yet in place" => after(REPLACEMENT),
    "wal entries overwritten" => after(DIVERGENCE),
    "wal segment recycled" => traffic_if(|it| rolls(it) && it.limits.wal_spare_segments > 0),
    "wal segment rolled" => traffic_if(rolls),
    "wal segments removed" => traffic_if(rolls),
    "wal written, not yet synced" => TRAFFIC,
    "watcher is behind the recent changes" => traffic_if(|it| it.traffic.watchers > 0),
}

/// Returns the needs of a trigger, or `None` if they are unknown, as for the probes of another server.
pub(super) fn needs(trigger: &Trigger) -> Option<Needs> {
    use MemberState as State;
    Some(match trigger {
        Trigger::LeaderElected | Trigger::State(State::Starting | State::NewLeader) => {
            after(RESTART)
        }
        Trigger::State(State::Leaderless | State::Candidate) => after(ELECTION),
        Trigger::State(State::Probing) => after(DIVERGENCE),
        Trigger::State(State::SendingSnapshot | State::ReplacingState) => after(REPLACEMENT),
        Trigger::State(_) => TRAFFIC,
        // Only a swarm of an executable aims at these.
        Trigger::Probe(probe) if probe == "state defragmented" => after(DEFRAGMENTATION),
        Trigger::Probe(probe) if KERNEL_PROBES.contains(&probe.as_str()) => TRAFFIC,
        Trigger::Probe(probe) => PROBE_NEEDS[CRASH_PROBES.iter().position(|it| it == probe)?],
        Trigger::Revision(_) | Trigger::Fault(_) => return None,
    })
}
