//! Decides whether a failure is within the scope of an excuse.

use std::fmt;
use std::ops::{Range, RangeInclusive};

/// An entry of the [table](crate::table). No other crate can create one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Excuse {
    /// Its name in verdicts.
    pub name: &'static str,
    /// What its cause is, and why a correct server may then fail.
    pub cause: &'static str,
    pub members: Members,
    pub interval: Interval,
    /// A failure's error must contain one of these, in any letter case. Each is a check's id, or part of a message.
    pub errors: &'static [&'static str],
    /// For a server's known deviation, the releases of etcd that have it. Only a fix ends a range.
    pub releases: Option<&'static [Range<Release>]>,
    /// The file and the name of a test in which a failure just outside the scope is not excused.
    pub test: (&'static str, &'static str),
}

/// The members whose failures a cause excuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Members {
    /// Only the member that has the cause.
    Own,
    /// All members, and the cluster as a whole.
    Any,
}

/// The time in which a cause excuses failures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interval {
    /// While the cause lasts.
    During,
    /// From its beginning to the end of the run.
    FromThenOn,
}

/// A release of etcd: its major, minor and patch numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release(pub u32, pub u32, pub u32);

impl Release {
    /// The end of the range of a bug that has no fix.
    pub const UNFIXED: Release = Release(u32::MAX, 0, 0);

    /// Parses a version such as `3.7`, `v3.7.1` or `3.7.0-rc.1`.
    pub fn parse(version: &str) -> Option<Release> {
        let numbers = version.strip_prefix('v').unwrap_or(version).split(['-', '+']).next()?;
        let numbers: Option<Vec<u32>> = numbers.split('.').map(|it| it.parse().ok()).collect();
        match numbers?[..] {
            [major, minor] => Some(Release(major, minor, 0)),
            [major, minor, patch] => Some(Release(major, minor, patch)),
            _ => None,
        }
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.0, self.1, self.2)
    }
}

/// One occurrence of an excuse's cause. It converts from a member and an interval.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    /// The member that has it, or 0 for the whole cluster.
    pub member: u64,
    /// When it lasted (ns). The end is `u64::MAX` until it is over.
    pub time: Range<u64>,
    /// The release that the member ran, if that is known.
    pub release: Option<Release>,
}

impl Cause {
    /// Returns the cause of a deviation: that a member runs a release.
    pub fn running(member: impl Into<u64>, release: Option<Release>) -> Cause {
        Cause { member: member.into(), time: 0..u64::MAX, release }
    }
}

impl<M: Into<u64>> From<(M, Range<u64>)> for Cause {
    fn from((member, time): (M, Range<u64>)) -> Cause {
        Cause { member: member.into(), time, release: None }
    }
}

/// Something that fails a check, unless it is excused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure<'a> {
    /// The member that failed, or 0 for the whole cluster.
    pub member: u64,
    /// The time in which a cause could have led to it (ns), such as that of a call.
    pub time: RangeInclusive<u64>,
    /// The id of the check, or the server's message.
    pub error: &'a str,
}

impl<'a> Failure<'a> {
    pub fn new(member: impl Into<u64>, time: RangeInclusive<u64>, error: &'a str) -> Failure<'a> {
        Failure { member: member.into(), time, error }
    }

    pub fn at(member: impl Into<u64>, at_ns: u64, error: &'a str) -> Failure<'a> {
        Failure::new(member, at_ns..=at_ns, error)
    }
}

impl Excuse {
    /// Returns whether `cause` excuses `failure`. Use [`Uses::excuse`](crate::Uses::excuse), which also counts it.
    pub fn covers(&self, cause: &Cause, failure: &Failure<'_>) -> bool {
        let end_ns = match self.interval {
            Interval::During => cause.time.end,
            Interval::FromThenOn => u64::MAX,
        };
        let has = |part: &&str| {
            let mut parts = failure.error.as_bytes().windows(part.len());
            parts.any(|it| it.eq_ignore_ascii_case(part.as_bytes()))
        };
        (self.members == Members::Any || cause.member == failure.member)
            && cause.time.start <= *failure.time.end()
            && *failure.time.start() < end_ns
            && self.releases.is_none_or(|ranges| {
                cause
                    .release
                    .is_some_and(|release| ranges.iter().any(|range| range.contains(&release)))
            })
            && self.errors.iter().any(has)
    }
}
