//! What each trigger needs: a setting, and a fault that brings it about.

use crate::fault::{Group, MemberState, Trigger};
use crate::settings::{LimitSettings, Traffic};
use crate::time::{Draw, SECOND};

/// The settings of a run that decide which faults can have an effect.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Setup<'a> {
    pub(super) members: u32,
    pub(super) voters: u32,
    pub(super) has_arbiter: bool,
    pub(super) limits: &'a LimitSettings,
    pub(super) traffic: &'a Traffic,
}

impl<'a> Setup<'a> {
    /// Describes a run with `members`, of which some may be replicas or an arbiter.
    pub fn new(
        members: u32,
        cluster: &crate::settings::ClusterSettings,
        limits: &'a LimitSettings,
        traffic: &'a Traffic,
    ) -> Setup<'a> {
        let voters = members.saturating_sub(cluster.replicas as u32).max(1);
        Setup { members, voters, has_arbiter: cluster.arbiter > 0, limits, traffic }
    }
}

/// A fault that makes some triggers occur.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Cause {
    pub(super) name: &'static str,
    /// Any of these kinds will do.
    pub(super) kinds: &'static [&'static str],
    pub(super) target: Group,
    pub(super) lasts: Draw,
    pub(super) voters: u32,
}

const BRIEF: Draw = Draw::between(SECOND / 4, SECOND);
/// Long enough for an election.
const LONG: Draw = Draw::between(5 * SECOND / 2, 4 * SECOND);

const fn cause(
    name: &'static str,
    kinds: &'static [&'static str],
    (target, lasts): (Group, Draw),
    voters: u32,
) -> Cause {
    Cause { name, kinds, target, lasts, voters }
}

const CRASHES: &[&str] = &["kill", "power_loss"];
const RESTART: Option<Cause> = Some(cause("restart", CRASHES, (Group::Leader, BRIEF), 1));
const ELECTION: Option<Cause> = Some(cause("restart", CRASHES, (Group::Leader, BRIEF), 2));
const DIVERGENCE: Option<Cause> =
    Some(cause("divergence", &["partition", "isolate"], (Group::Leader, LONG), 3));
const TRANSFER: Option<Cause> =
    Some(cause("transfer", &["move_leader"], (Group::Leader, BRIEF), 2));
const COMPACTION: Option<Cause> = Some(cause("compaction", &["compact"], (Group::Any, BRIEF), 1));
/// A new member needs a snapshot at once. For an absent one, the leader keeps its log for most of a short run.
const REPLACEMENT: Option<Cause> =
    Some(cause("replacement", &["replace_member", "retire_member"], (Group::Follower, BRIEF), 3));
const REPAIR: Option<Cause> = Some(cause("repair", &["wipe"], (Group::Follower, BRIEF), 3));

/// What a trigger needs. Without a cause, the traffic alone makes it occur.
pub(super) struct Needs {
    pub(super) cause: Option<Cause>,
    pub(super) is_set_up: bool,
    /// The occurrences to count on.
    pub(super) occurrences: u64,
}

/// Returns the needs of a trigger, or `None` if they are unknown, as for the probes of another server.
pub(super) fn needs(trigger: &Trigger, setup: Setup<'_>) -> Option<Needs> {
    use MemberState as State;
    let Setup { limits, traffic, .. } = setup;
    let rolls = limits.wal_segment_bytes <= 64 << 10;
    let (cause, is_set_up, occurrences) = match trigger {
        Trigger::LeaderElected | Trigger::State(State::Starting | State::NewLeader) => {
            (RESTART, true, 1)
        }
        Trigger::State(State::Leaderless | State::Candidate | State::Probing) => {
            (ELECTION, true, 1)
        }
        Trigger::State(State::SendingSnapshot | State::ReplacingState) => (REPLACEMENT, true, 1),
        Trigger::State(_) => (None, true, u64::MAX),
        Trigger::Probe(probe) => match &**probe {
            "wal written, not yet synced" => (None, true, u64::MAX),
            "log cut" => (None, true, 2),
            "wal segment rolled" | "wal segments removed" => (None, rolls, 2),
            "wal segment recycled" => (None, rolls && limits.wal_spare_segments > 0, 1),
            "lease ran out" => (None, traffic.weights.lease > 0, 2),
            "watcher is behind the recent changes" => (None, traffic.watchers > 0, 2),
            "compaction applied" => (COMPACTION, true, 1),
            "compaction takes another step" => (COMPACTION, limits.compaction_step < 100, 1),
            "consensus read held until the term's first commit"
            | "consensus vote given"
            | "consensus append rejected"
            | "proposal handed out again" => (ELECTION, true, 1),
            "consensus conflicting entries cut" | "wal entries overwritten" => {
                (DIVERGENCE, true, 1)
            }
            "consensus leadership handed over" => (TRANSFER, true, 1),
            "snapshot takes another chunk" => (REPLACEMENT, limits.chunk_bytes < 64 << 10, 2),
            "consensus membership changed" => (REPLACEMENT, true, 3),
            "member added"
            | "member removed"
            | "consensus follower needs a snapshot"
            | "snapshot sent"
            | "snapshot written, not yet in place"
            | "snapshot in place" => (REPLACEMENT, true, 1),
            "member taken in anew" | "member takes the state of another" => (REPAIR, true, 1),
            _ => return None,
        },
        Trigger::Revision(_) | Trigger::Fault(_) => return None,
    };
    Some(Needs { cause, is_set_up, occurrences })
}
