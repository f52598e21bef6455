//! Whom a fault keeps from serving, or from being served. The judge of the service excuses nothing else.
//!
//! The *group* is the members at which the fault is aimed, and the *rest* is the other members. Whoever is *slowed*
//! goes on, only worse.

/// What a fault hinders while it holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hinders {
    /// Nothing: the fault excuses no failure.
    Nothing,
    /// The members of the group.
    Group,
    /// The members of the group are slowed.
    GroupSlowed,
    /// The members of the group are slowed one after the other, and a leader among them hands over.
    EachInTurn,
    /// All members.
    Everybody,
    /// All members are slowed.
    EverybodySlowed,
    /// The links between the group and the rest.
    Across,
    /// The links between the group and the rest are slowed.
    AcrossSlowed,
    /// All links between the group and any member. A fault with `between` or a link as its target says which links.
    Links,
    /// Those links are slowed.
    LinksSlowed,
    /// The connections between the group and the rest, and those of its clients unless the target is a link.
    Connections,
    /// The links between the group and its clients.
    Clients,
    /// The watch streams at the group.
    Streams,
    /// The calls at the group.
    Calls,
    /// The calls at all members.
    AllCalls,
}
