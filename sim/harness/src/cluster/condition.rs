//! The cluster tells in which condition each member's process is, and which processes ended by themselves.

use mettle_reports::timeline::Stop;

use super::{Cluster, MemberProcess};
use crate::member::Member;

/// What a member's process is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// It runs (perhaps paused).
    Up,
    /// It does not run, and will be started again.
    Down,
    /// It refused its own disk and stays down, or it ended too often and stays down until the
    /// faults are over.
    Gone,
}

impl Cluster {
    /// Names the present life of a member's process, or the last one.
    pub fn life(&self, number: Member) -> u64 {
        self.members()[&number].life
    }

    /// What a member's process does, in words: `up, life 2`.
    pub fn process(&self, number: Member) -> String {
        let members = self.members();
        let MemberProcess { condition, frozen_by, life, .. } = &members[&number];
        let does = match condition {
            Condition::Up if frozen_by.is_empty() => "up",
            Condition::Up => "frozen",
            Condition::Down => "down",
            Condition::Gone => "gone",
        };
        format!("{does}, life {life}")
    }

    /// Members whose process runs, ascending.
    pub fn running(&self) -> Vec<Member> {
        self.in_condition(Condition::Up)
    }

    /// Members that are down for good, ascending.
    pub fn gone(&self) -> Vec<Member> {
        self.in_condition(Condition::Gone)
    }

    fn in_condition(&self, condition: Condition) -> Vec<Member> {
        let members = self.members();
        members.iter().filter(|(_, m)| m.condition == condition).map(|(n, _)| *n).collect()
    }

    /// Members that refused their own disks, ascending.
    pub fn refused(&self) -> Vec<Member> {
        let members = self.members();
        members.iter().filter(|(_, member)| member.refused).map(|(number, _)| *number).collect()
    }

    /// The ends that no fault caused directly.
    pub fn exits(&self) -> Vec<Stop> {
        self.0.exits.lock().expect("no holder panics").clone()
    }
}
