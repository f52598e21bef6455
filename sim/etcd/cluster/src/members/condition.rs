//! Queries for the state of each member's process, and for the processes that exited on their own.

use mettle_reports::timeline::Stop;
use mettle_world::member::Member;

use super::{Cluster, MemberProcess};

/// The state of a member's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// Running, possibly paused.
    Up,
    /// Not running, but will be restarted.
    Down,
    /// Not running and not restarted: permanently if the member rejected its own disk, or until the faults end if it
    /// exited too often.
    Gone,
}

impl Cluster {
    /// Returns the boot number of the member's current or most recent process.
    pub fn boot_number(&self, number: Member) -> u64 {
        self.member(number).boot_number
    }

    /// Describes the state of a member's process, such as `up, boot 2`.
    pub fn process(&self, number: Member) -> String {
        let MemberProcess { condition, frozen_by, boot_number, .. } = &*self.member(number);
        let does = match condition {
            Condition::Up if frozen_by.is_empty() => "up",
            Condition::Up => "frozen",
            Condition::Down => "down",
            Condition::Gone => "gone",
        };
        format!("{does}, boot {boot_number}")
    }

    /// Returns the members whose process is running, in ascending order.
    pub fn running(&self) -> Vec<Member> {
        self.select(|member| member.condition == Condition::Up)
    }

    /// Returns the members that the supervisor no longer restarts, in ascending order.
    pub fn gone(&self) -> Vec<Member> {
        self.select(|member| member.condition == Condition::Gone)
    }

    fn select(&self, is_wanted: impl Fn(&MemberProcess) -> bool) -> Vec<Member> {
        self.0.members.keys().copied().filter(|number| is_wanted(&self.member(*number))).collect()
    }

    /// Returns the members that stay down because they rejected their own disk, in ascending order.
    pub fn refused(&self) -> Vec<Member> {
        self.select(|member| member.refused)
    }

    /// Returns the exits that the processes initiated themselves, as opposed to kills and requested stops.
    pub fn exits(&self) -> Vec<Stop> {
        self.0.exits.lock().expect("no holder panics").clone()
    }
}
