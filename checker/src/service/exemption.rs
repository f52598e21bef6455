//! Exemptions from the availability checks.

use std::ops::Range;

/// Suspends the availability checks for one scope, during one interval, for one cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exemption {
    /// The members, links or client traffic that are exempt.
    pub scope: Scope,
    /// The exempt interval (ns). The end is `u64::MAX` if the cause lasts to the end of the run.
    pub interval: Range<u64>,
    /// The reason for the exemption.
    pub cause: Cause,
}

/// What an exemption covers. Members are numbered from 1.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// These members.
    Members(Vec<u64>),
    /// The links from some members to others.
    Links {
        /// The senders.
        from: Vec<u64>,
        /// The receivers.
        to: Vec<u64>,
    },
    /// Client calls to these members.
    Calls(Vec<u64>),
    /// Client watch streams to these members.
    Streams(Vec<u64>),
    /// All client traffic to these members.
    Clients(Vec<u64>),
}

/// The reason for an exemption.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    /// Its description in messages, such as `kill of m2`.
    pub what: String,
    /// Its effect on the scope.
    pub impact: Impact,
    /// The fault's id in the simulation plan, if the cause is an injected fault.
    pub fault: Option<u32>,
}

/// How a cause affects its scope.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Impact {
    /// The affected members, links or client traffic do not work at all.
    Outage,
    /// An outage that starts by resetting peer connections, which both ends notice at once.
    Reset,
    /// Everything still works, but slowly. A slow leader may keep its leadership and slow down the whole cluster.
    Slowdown,
    /// A slowdown in which a leader is asked to transfer its leadership.
    Transfer,
}

impl Exemption {
    /// Creates an exemption for `members` whose cause is not one of the simulation plan's faults.
    pub fn of_members(
        members: Vec<u64>,
        interval: Range<u64>,
        what: String,
        impact: Impact,
    ) -> Exemption {
        Exemption {
            scope: Scope::Members(members),
            interval,
            cause: Cause { what, impact, fault: None },
        }
    }

    /// Whether the scope still works, although slowly.
    pub(super) fn degrades(&self) -> bool {
        matches!(self.cause.impact, Impact::Slowdown | Impact::Transfer)
    }
}

impl Scope {
    /// Returns the scope of the links from `from` to `to` or, if `to` is empty, of the members in `from`.
    pub fn links(from: Vec<u64>, to: Vec<u64>) -> Scope {
        if to.is_empty() { Scope::Members(from) } else { Scope::Links { from, to } }
    }

    /// Whether it covers members or their links, rather than clients.
    pub(super) fn is_of_cluster(&self) -> bool {
        matches!(self, Scope::Members(_) | Scope::Links { .. })
    }

    /// Returns the members in the scope; for links, the senders.
    pub(super) fn members(&self) -> &[u64] {
        let (Scope::Members(members)
        | Scope::Links { from: members, .. }
        | Scope::Calls(members)
        | Scope::Streams(members)
        | Scope::Clients(members)) = self;
        members
    }

    /// Returns the receivers if the scope is a set of links, otherwise nothing.
    pub(super) fn receivers(&self) -> &[u64] {
        if let Scope::Links { to, .. } = self { to } else { &[] }
    }
}
