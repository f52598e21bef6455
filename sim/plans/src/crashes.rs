//! Enumerates the crash points of a plan.
//!
//! Every run is the scenario's plan with one more fault, `crash_point`. A run that does not reach its operation reports
//! how many there were, which gives the points of the next round.

use std::fmt;

use mettle_scenarios::Plan;
use mettle_scenarios::fault::{Group, ProcessFault, Target};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::settings::{Floor, Keep, TornFiles, Unsynced};
use serde::Serialize;

/// What survives of the unsynced data: the policy's name, the sectors kept, and the chance in 1000 that one is torn.
const POLICIES: [(&str, Keep, u32); 5] = [
    ("none", Keep::None, 0),
    ("all", Keep::All, 0),
    ("prefix", Keep::Prefix, 0),
    ("subset", Keep::Subset, 0),
    ("torn", Keep::Prefix, 600),
];

/// The time until a crashed member restarts.
const DOWN_NS: u64 = 100_000_000;

/// A power loss at one disk operation, and possibly another during the recovery.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Point {
    /// The member that loses power.
    pub member: u32,
    /// The operation of the first crash. 0 means no crash.
    pub operation: u64,
    /// The operation of the second crash, within the recovery. 0 means no crash.
    pub again: u64,
    #[serde(skip)]
    policy: usize,
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Point { member, operation, again, policy } = *self;
        match (operation, again, POLICIES[policy].0) {
            (0, ..) => f.write_str("no crash"),
            (_, 0, policy) => write!(f, "m{member} at operation {operation}, policy {policy}"),
            (.., policy) => write!(
                f,
                "m{member} at operation {operation} and {again} of the recovery, policy {policy}"
            ),
        }
    }
}

impl Point {
    /// Returns `base` with this crash.
    pub fn plan(self, base: &Plan) -> Plan {
        let Point { member, operation, again, policy } = self;
        let (_, keep, torn_permille) = POLICIES[policy];
        let unsynced =
            Unsynced { keep, torn_permille, sector_bytes: 512, torn_files: TornFiles::Any };
        let mut plan = base.clone();
        let fault = PlannedFault {
            id: plan.faults.iter().map(|fault| fault.id).max().unwrap_or(0) + 1000,
            fault: ProcessFault::CrashPoint { operation, again, unsynced, down_ns: DOWN_NS }.into(),
            target: Target::Group(Group::Member(member)),
            at_ns: 0,
            duration_ns: plan.duration_ns,
            name: None,
            start: None,
        };
        if operation > 0 {
            // A crash may keep a short scenario from reaching its minimum activity.
            plan.floor = Floor { not_examined: plan.floor.not_examined, ..Floor::default() };
        }
        plan.faults.push(fault);
        plan.faults.sort_by_key(|fault| (fault.at_ns, fault.id));
        plan
    }

    /// Returns the name of the policy for unsynced data.
    pub fn policy(self) -> &'static str {
        POLICIES[self.policy].0
    }
}

/// Returns a point without a crash for each member. Its run counts the member's operations.
pub fn counting_points(plan: &Plan) -> Vec<Point> {
    (1..=plan.members).map(|member| Point { member, operation: 0, again: 0, policy: 0 }).collect()
}

/// Returns a point for each counted operation under each policy.
pub fn first_points(counted: &[(Point, u64)]) -> Vec<Point> {
    let points = counted.iter().flat_map(|&(point, count)| {
        let policies = move |operation| {
            (0..POLICIES.len()).map(move |policy| Point { operation, policy, ..point })
        };
        (1..=count).flat_map(policies)
    });
    points.collect()
}

/// Returns a point for each counted operation of each recovery.
pub fn second_points(recoveries: &[(Point, u64)]) -> Vec<Point> {
    let again =
        |&(point, count): &(Point, u64)| (1..=count).map(move |again| Point { again, ..point });
    recoveries.iter().flat_map(again).collect()
}

/// Returns `runs` of the points, spread over all operations and policies.
pub fn spread(all: &[Point], runs: usize) -> Vec<Point> {
    // Each run takes one point from its stretch. The policy cycles with the points, and so must not with the start.
    let index = |run: usize| {
        let start = run * all.len() / runs;
        start
            + (run + POLICIES.len() - start % POLICIES.len()) % POLICIES.len() % (all.len() / runs)
    };
    (0..runs).map(|run| all[index(run)]).collect()
}
