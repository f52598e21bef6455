//! Member numbers, which start at 1 and are displayed as `m1`, `m2` and so on.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A member of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Member(u8);

impl Member {
    /// Returns the member with this number.
    pub const fn new(number: u8) -> Member {
        assert!(number > 0, "member numbers start at 1");
        Member(number)
    }

    /// Returns member 1.
    pub const fn first() -> Member {
        Member::new(1)
    }

    /// Converts a member number from a plan or report.
    pub fn of(number: u32) -> Member {
        let small = u8::try_from(number);
        assert!(small.is_ok(), "member number {number} exceeds the maximum of 255");
        Member::new(small.unwrap_or_default())
    }

    /// Returns the members of a cluster of size `count`, in ascending order.
    pub fn all(count: u32) -> impl Iterator<Item = Member> + Clone {
        (1..=count).map(Member::of)
    }

    /// Returns the member's number, counted from 1.
    pub const fn number(self) -> u8 {
        self.0
    }

    /// Returns the member's zero-based index.
    pub fn index(self) -> usize {
        usize::from(self.0) - 1
    }

    /// Returns the member `steps` positions later in a cluster of size `count`, wrapping around.
    #[must_use]
    pub fn later(self, steps: u64, count: u32) -> Member {
        let place = (u64::from(self.0) - 1 + steps) % u64::from(count);
        Member::of(place as u32 + 1)
    }
}

impl From<Member> for u32 {
    fn from(member: Member) -> u32 {
        member.0.into()
    }
}

impl From<Member> for u64 {
    fn from(member: Member) -> u64 {
        member.0.into()
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "m{}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_numbers_wrap_around() {
        let names: Vec<String> = Member::all(3).map(|member| member.to_string()).collect();
        assert_eq!(names, ["m1", "m2", "m3"]);
        assert_eq!(Member::new(3).later(1, 3), Member::new(1));
        assert_eq!(Member::new(2).later(4, 5), Member::new(1));
        assert_eq!(Member::new(3).index(), 2);
    }

    #[test]
    fn json_has_the_bare_number() {
        assert_eq!(serde_json::to_string(&Some(Member::new(2))).unwrap(), "2");
    }

    #[test]
    #[should_panic(expected = "member number 256 exceeds the maximum of 255")]
    fn a_member_number_above_255_is_rejected() {
        Member::of(256);
    }
}
