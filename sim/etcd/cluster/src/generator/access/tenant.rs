//! The operations of the tenant: changes to its own users and roles, and requests by those users.

use mettle_world::stream::Stream;
use serde::{Deserialize, Serialize};

use super::{AccessAction, below, flag};

/// The keys at which ranges begin and end, in order. No key lies between `a` and `a\0`.
pub(crate) const POINTS: [&str; 8] = ["a", "a\0", "b", "c", "c\0", "d", "e", "f"];
/// The number of the role `root`. The tenant's own roles have the lower ones.
pub(crate) const ROOT_ROLE: u8 = 2;

/// A key range: the index of its first point, and its end. Indexes wrap around.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Keys(pub(crate) u8, pub(crate) End);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum End {
    Single,
    Before(u8),
    Unbounded,
}

/// In the order of etcd's permission types.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Mode {
    Read,
    Write,
    Both,
}

/// A change to the operation's user or role. It need not be valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Edit {
    AddUser,
    AddUserWithoutPassword,
    DeleteUser,
    SetPassword(u8),
    /// Sets password 0 by its hash.
    SetHash,
    ClearPassword,
    GrantRole,
    RevokeRole,
    AddRole,
    DeleteRole,
    Grant(Keys, Mode),
    Revoke(Keys),
}

impl Edit {
    pub(crate) fn sets_password(self) -> bool {
        matches!(self, Edit::SetPassword(_) | Edit::SetHash | Edit::ClearPassword)
    }
}

/// A comparison, or an operation on keys. A flag is `prev_kv`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Part {
    Compare(Keys),
    Range(Keys),
    Put(u8, bool),
    Delete(Keys, bool),
}

/// A request whose authorization is predicted. `call` selects one RPC of its group.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Query {
    Plain(Part),
    Serializable(Keys),
    /// Each part has a path: the bits below the highest select a branch at each level of nesting.
    Txn([(Part, u8); 3]),
    /// Uses a lease that has a key at each of two points.
    Lease {
        points: [u8; 2],
        call: u8,
    },
    Election {
        point: u8,
        call: u8,
    },
    /// Reads a user or a role, or makes a call that any user may make.
    Inspect {
        call: u8,
    },
    Admin {
        call: u8,
    },
}

pub(super) fn action(stream: &mut Stream) -> AccessAction {
    let call = below(stream, 240);
    AccessAction::Query(match stream.below(24) {
        0..=4 => return edit(stream),
        5 => return AccessAction::InvalidEdit(call),
        6..=9 => Query::Plain(part(stream)),
        10 => Query::Serializable(keys(stream)),
        11..=14 => Query::Txn([(); 3].map(|()| (part(stream), below(stream, 8)))),
        15 | 16 => Query::Lease { points: [point(stream), point(stream)], call },
        17 | 18 => Query::Election { point: point(stream), call },
        19 | 20 => Query::Inspect { call },
        _ => Query::Admin { call },
    })
}

fn edit(stream: &mut Stream) -> AccessAction {
    let edit = match stream.below(24) {
        0 => Edit::AddUser,
        1 => Edit::AddRole,
        2..=4 => Edit::DeleteUser,
        5 | 6 => Edit::DeleteRole,
        7 | 8 => Edit::SetPassword(below(stream, 3)),
        9 => [Edit::SetHash, Edit::ClearPassword][usize::from(flag(stream))],
        10..=12 => Edit::GrantRole,
        13 | 14 => Edit::RevokeRole,
        15..=17 => Edit::Revoke(keys(stream)),
        _ => grant(stream),
    };
    let may_be_root = matches!(edit, Edit::GrantRole | Edit::RevokeRole);
    let then = match (edit, stream.below(6)) {
        (Edit::DeleteUser, 1) => Some(Edit::AddUserWithoutPassword),
        (Edit::DeleteUser, 2..) => Some(Edit::AddUser),
        (Edit::DeleteRole, 1..) => Some(Edit::AddRole),
        _ => None,
    };
    let role = below(stream, ROOT_ROLE + u8::from(may_be_root));
    AccessAction::Edit { edit, role, then, reuses_range: flag(stream) }
}

pub(crate) fn grant(stream: &mut Stream) -> Edit {
    Edit::Grant(keys(stream), [Mode::Read, Mode::Write, Mode::Both][stream.below(3) as usize])
}

fn part(stream: &mut Stream) -> Part {
    match stream.below(4) {
        0 => Part::Compare(keys(stream)),
        1 => Part::Range(keys(stream)),
        2 => Part::Put(point(stream), flag(stream)),
        _ => Part::Delete(keys(stream), flag(stream)),
    }
}

fn point(stream: &mut Stream) -> u8 {
    below(stream, POINTS.len() as u8)
}

/// Draws any range, including an empty or an inverted one.
pub(crate) fn keys(stream: &mut Stream) -> Keys {
    let (a, b) = (point(stream), point(stream));
    match stream.below(12) {
        0..=2 => Keys(a, End::Single),
        3 | 4 => Keys(a.max(b), End::Unbounded),
        5 => Keys(a, End::Before(b)),
        _ => Keys(a.min(b), End::Before(a.max(b))),
    }
}
